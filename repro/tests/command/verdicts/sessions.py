"""A counter with a journal, whose connections carry several requests, and its clients."""

import contextlib
import functools
import select
import socket
import threading
import time
from collections.abc import Callable

lock = threading.Lock()


def insist(verb: str) -> int:
    """Sends a request again on the same connection after each timeout, and returns the last reply."""
    with socket.create_connection(("store", 7000)) as peer:
        copies = 0
        while not copies or not select.select([peer], [], [], 20)[0]:
            peer.sendall(f"{verb} a\n".encode())
            copies += 1
        replies = peer.recv(copies, socket.MSG_WAITALL)
    if not replies:
        raise ConnectionError
    return int(replies[-1:])


def persist(verb: str) -> int:
    """Sends a request again on a new connection after each error."""
    while True:
        try:
            return insist(verb)
        except OSError:
            time.sleep(0.05)


@functools.cache
def load_script() -> None:
    insist("LOAD")


def run_script() -> int:
    load_script()
    return insist("RUN")


def read() -> str:
    try:
        insist("GET")
    except ConnectionError as error:
        return "reset" if error.errno else "closed"
    return "reply"


def read_locked(callback: Callable[[str], None]) -> None:
    lock.acquire()
    callback(read())
    lock.release()


def serve() -> None:
    listener = socket.create_server(("", 7000))
    has_script = False
    with open("JOURNAL", "a+b", buffering=0) as journal:
        journal.seek(0)
        count = len(journal.read())
        while True:
            with listener.accept()[0] as peer, contextlib.suppress(OSError):
                for line in peer.makefile("rb"):
                    verb = line.split()[0]
                    has_script |= verb in (b"LOAD", b"SUBSCRIBE")
                    if verb == b"INCR":
                        count += journal.write(b"+")
                    replies = {b"INCR": count % 10, b"RUN": has_script, b"PUBSUB": has_script}
                    peer.sendall(b"%d" % replies.get(verb, 1))


if __name__ == "__main__":
    serve()
