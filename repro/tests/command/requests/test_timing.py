"""A correct client whose test measures time, and a benchmark."""

import time
import unittest

import shop


class Timing(unittest.TestCase):
    def test_hasty(self) -> None:
        start = time.monotonic()
        while not shop.succeeds("SET job"):
            time.sleep(0.5)
        self.assertLess(time.monotonic() - start, 0.2)
        shop.retry("GET job")

    def test_benchmark(self) -> None:
        for _ in range(10_000):
            time.sleep(0.0001)
