"""What the three workloads share."""

import time
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPResponse


def call(method: str, path: str, body: str | None = None) -> tuple[HTTPResponse, str]:
    """Sends a request to the web process until it responds without a server error."""
    while True:
        try:
            with closing(HTTPConnection("web", 8000, timeout=5)) as connection:
                connection.request(method, path, body)
                response = connection.getresponse()
                text = response.read().decode()
            if response.status < 500:
                return response, text
        except (OSError, HTTPException):
            pass
        time.sleep(1)


def soon(condition: Callable[[], bool]) -> bool:
    """Returns whether a condition becomes true within ten polls."""
    for _ in range(10):
        time.sleep(1)
        if condition():
            return True
    return False
