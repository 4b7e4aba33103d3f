# Suites, and the results of faults at requests.
. ./common

cat >store.py <<'END'
import contextlib, socket
listener, total = socket.create_server(("", 7000)), 0
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as connection:
        total += len(connection.recv(1))
        connection.sendall(b"%d" % total)
END
cat >test_store.py <<'END'
import socket, unittest
def add():
    connection = socket.create_connection(("store", 7000), timeout=1)
    connection.sendall(b"+")
    return connection.recv(9)
class Store(unittest.TestCase):
    def test_add(self):
        add()
    def test_other(self):
        add()
END
cat >one.toml <<'END'
server.store = { command = "python3 -S store.py", files = ["store.py"], ready.port = 7000 }
suite.tests = { command = "python3 -m unittest", files = ["test_store.py"], runner = "unittest", hang_after = "1m" }
END
exits 0 seedfast explore one.toml --test test_add --jobs 1 --rerun 0 --no-regressions --json
prints '"requests":\{' '"tests":1' '"requests":1' '"shapes":' '"left_out":' '"verdicts":' '"groups":'

cat >runner.sh <<'END'
echo '<testsuite><testcase classname="Shop" name="pays"/></testsuite>' >report.xml
END
cat >one.toml <<'END'
faults = []
suite.tests = { command = "sh runner.sh", files = ["runner.sh"], junit = "report.xml", select = "{class} {test} {method}" }
END
holds
