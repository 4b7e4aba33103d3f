"""One test for each verdict."""

import time
import unittest

import shop


class Shop(unittest.TestCase):
    def test_charge(self) -> None:
        self.assertEqual(shop.charge(), 1)

    def test_charge_total(self) -> None:
        shop.charge()
        self.assertLess(shop.retry("GET charges"), 2)

    def test_unasserted(self) -> None:
        shop.retry("RPUSH mails")

    def test_raising(self) -> None:
        shop.call("SET price")

    def test_status(self) -> None:
        self.assertTrue(shop.succeeds("SET stock") and shop.succeeds("GET stock"))

    def test_lease(self) -> None:
        if not shop.succeeds("LEASE cart"):
            time.sleep(120)

    def test_lock(self) -> None:
        if not shop.succeeds("LOCK cart"):
            time.sleep(100_000)

    def test_wrong(self) -> None:
        self.assertEqual(shop.call("GET price"), 7)
