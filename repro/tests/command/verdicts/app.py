"""One function for each row of the judge's table. The test replaces each `WORDS`."""

import os
import queue
import socket
import threading
import time

pool = threading.Semaphore()
leases: list[float] = []


def call(request: str, timeout: float | None = 5) -> int:
    with socket.create_connection(("store", 7000), timeout) as connection:
        connection.sendall(f"{request}\n".encode())
        if reply := connection.recv(100):
            return int(reply)
    raise ConnectionError("WORDS")


def retry(request: str, after: type[OSError] = ConnectionResetError, pause: float = 0) -> int:
    try:
        return call(request)
    except after:
        print("WORDS")
    time.sleep(pause)
    return call(request)


def attempt(request: str) -> int | None:
    try:
        return call(request)
    except OSError:
        print("WORDS")
        return None


def charge() -> int:
    return retry("SELECT charge")


def charge_patiently() -> int:
    return retry("INCR late", TimeoutError)


def take() -> int:
    try:
        return call("POP inbox")
    except OSError:
        raise queue.Empty("WORDS") from None


def wrap() -> int:
    try:
        return call("SET wrapped")
    except OSError as error:
        raise RuntimeError("WORDS") from error


def hang() -> None:
    if attempt("SET hang") is None:
        threading.Event().wait()


def die() -> None:
    if attempt("SET die") is None:
        os._exit(0)


def leak() -> None:
    pool.acquire()
    call("GET leak")
    pool.release()


def migrate() -> None:
    if call("INCR lock") > 1:
        raise RuntimeError("WORDS")
    call("DEL lock")


def lease() -> None:
    if leases and time.time() < leases[-1]:
        raise RuntimeError("WORDS")
    leases.append(time.time() + 60)
    call("GET lease")
    leases.clear()
