#!/usr/bin/python3 -S
"""Writes and reads registers of the etcd members in its arguments, and prints the history."""

import base64
import json
import os
import random
import socket
import sys
import time
from typing import Any


def call(method: str, **fields: str) -> dict[str, Any] | None:
    """Returns the response of any member, or None if the outcome is unknown."""
    body = {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}
    text = json.dumps(body)
    request = f"POST /v3/kv/{method} HTTP/1.0\r\nContent-Length: {len(text)}\r\n\r\n{text}"
    # Importing `http.client` would take longer than all requests of a seed.
    try:
        with socket.create_connection((random.choice(sys.argv[1:]), 2379), timeout=1) as connection:
            connection.sendall(request.encode())
            head, _, response = connection.makefile("rb").read().partition(b"\r\n\r\n")
        return json.loads(response) if head.startswith(b"HTTP/1.0 200") else None
    except (OSError, json.JSONDecodeError):
        return None


def write(operation: int, key: str, value: int) -> None:
    print(f"[history] w{operation} write {value} {key}")
    if call("put", key=key, value=str(value)) is not None:
        print(f"[history] w{operation} ok")


def read(operation: int, key: str) -> None:
    """Retries until it succeeds, so that the run also fails if etcd does not recover."""
    print(f"[history] r{operation} read - {key}")
    while (response := call("range", key=key)) is None:
        time.sleep(0.2)
    values = [base64.b64decode(pair["value"]).decode() for pair in response.get("kvs", [])]
    print(f"[history] r{operation} ok", *values)


def main() -> None:
    first_value = 1000 * int(os.environ["SEEDFAST_INSTANCE"])
    for operation in range(int(os.environ["WRITES"])):
        key = random.choice("xy")
        write(operation, key, first_value + operation)
        time.sleep(random.uniform(0, 0.3))
        read(operation, key)


if __name__ == "__main__":
    main()
