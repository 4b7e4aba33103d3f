"""Three bugs in the handling of errors, and an error that is rightly returned as a value."""

import time
import unittest

import shop


class Handlers(unittest.TestCase):
    def test_deadline(self) -> None:
        shop.succeeds("ADD job")
        if not shop.call("GET job"):
            raise TimeoutError("the job never ran")

    def test_poll(self) -> None:
        shop.succeeds("PUT job")
        while not shop.call("GET job"):
            time.sleep(30)

    def test_cleanup(self) -> None:
        shop.take()

    def test_value(self) -> None:
        self.assertTrue(shop.succeeds("SAVE job"))
