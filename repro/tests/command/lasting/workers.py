"""Two workers that end at their first error, and a lock that is never released after one."""

import queue
import socket
import threading
import time
from collections.abc import Callable


def call(request: str) -> int:
    with socket.create_connection(("store", 7000), 5) as connection:
        connection.sendall(f"{request}\n".encode())
        if reply := connection.recv(100):
            return int(reply)
    raise ConnectionError("no reply")


def ship() -> None:
    call("SET packed")
    call("CLIENT SETNAME")
    call("GET address")


def mail() -> None:
    call("SET mailed")


class Worker:
    def __init__(self, job: Callable[[], None]) -> None:
        self.inbox: queue.Queue[threading.Event] = queue.Queue()
        self.job = job
        threading.Thread(target=self.work, daemon=True).start()

    def work(self) -> None:
        while done := self.inbox.get():
            self.job()
            done.set()
            call("GET backlog")

    def finishes(self) -> bool:
        done = threading.Event()
        self.inbox.put(done)
        time.sleep(10)
        return done.is_set()


def migrate() -> None:
    if call("INCR lock") > 1:
        raise RuntimeError("locked")
    call("DEL lock")


shipper = Worker(ship)
mailer = Worker(mail)
