"""A client of the store. Each function handles a broken connection in another way."""

import os
import socket
import time


def call(request: str) -> int:
    with socket.create_connection(("store", 7000)) as connection:
        connection.sendall(f"{request}\n".encode())
        if reply := connection.recv(100):
            return int(reply)
    raise ConnectionError("no reply")


def retry(request: str) -> int:
    while True:
        try:
            return call(request)
        except ConnectionError as error:
            print("retrying after", repr(error))
            time.sleep(0.5)


def charge() -> int:
    return retry("SET charges" if os.environ["FIX"] == "1" else "INCR charges")


def succeeds(request: str) -> bool:
    try:
        return call(request) >= 0
    except ConnectionError:
        return False


def take() -> None:
    try:
        ticket = call("TAKE ticket")
    finally:
        print(ticket)


if __name__ == "__main__":
    print("charged", charge())
