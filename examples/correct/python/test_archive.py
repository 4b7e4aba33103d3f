"""Tests archive.py. Both requests are idempotent, so they are retried."""

import http.client
import json
import time
import unittest
from contextlib import closing

DOCUMENTS = {number: f"document {number}\n" * 100 * number for number in range(1, 11)}


def call(function: str, value: object) -> object:
    delay = 0.05
    while True:
        try:
            with closing(http.client.HTTPConnection("api", 8000, timeout=2)) as connection:
                connection.request("POST", f"/{function}", json.dumps(value))
                response = connection.getresponse()
                body = response.read()
                if response.status == 200 and body.endswith(b"\n"):
                    return json.loads(body)
        except (OSError, http.client.HTTPException) as error:
            print(f"{function} is retried: {error}")
        time.sleep(delay)
        delay = min(2 * delay, 1)


class ArchiveTest(unittest.TestCase):
    def test_documents_are_kept(self) -> None:
        for number, text in DOCUMENTS.items():
            call("store", {"id": number, "text": text})
            time.sleep(1)
        self.assertEqual({number: call("load", number) for number in DOCUMENTS}, DOCUMENTS)


unittest.main()
