"""A server of locks with the protocol of Redis, and a runner of one test that writes JUnit XML."""

import _socket
import mmap
import os
import sys


def serve(name: str) -> None:
    with open("/proc/self/comm", "w") as comm:
        comm.write(name)
    listener = _socket.socket()
    listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    listener.bind(("", 6379))
    listener.listen()
    is_locked = False
    while True:
        peer = listener._accept()[0]  # type: ignore[attr-defined]
        try:
            request = os.read(peer, 99)
            reply = b":0\r\n" if is_locked else b":1\r\n"
            is_locked = b"SETNX" in request or (is_locked and b"DEL" not in request)
            os.write(peer, reply)
        except OSError:
            continue
        finally:
            os.close(peer)


def call(verb: bytes) -> bool:
    peer = _socket.socket()
    peer.connect(("store", 6379))
    peer.send(b"*2\r\n$%d\r\n%s\r\n$1\r\na\r\n" % (len(verb), verb))
    return peer.recv(9) == b":1\r\n"


def lock() -> None:
    assert call(b"SETNX")
    call(b"DEL")


def file() -> None:
    call(b"GET")
    os.mkdir("lock")
    call(b"GET")
    os.rmdir("lock")


def mapping() -> None:
    with open("data", "w+b", buffering=0) as data:
        data.write(b"a")
        with mmap.mmap(data.fileno(), 1, mmap.MAP_PRIVATE) as private:
            private[0] = 7
            try:
                call(b"GET")
            finally:
                print(private[0])
        data.truncate(0)
    call(b"GET")


if sys.argv[1].endswith("server"):
    serve(sys.argv[1])
try:
    globals()[sys.argv[1]]()
    failure = ""
except (OSError, AssertionError):
    failure = "<error/>"
with open("r.xml", "w") as report:
    report.write(f'<testcase name="a">{failure}</testcase>')
