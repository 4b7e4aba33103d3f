"""The test replaces each `WORDS`, and each `words` in a name."""

import time
import unittest

import app


class App(unittest.TestCase):
    def test_charge_words(self) -> None:
        self.assertEqual(app.charge(), 1, "WORDS")

    def test_timeout_words(self) -> None:
        self.assertEqual(app.charge_patiently(), 1, "WORDS")

    def test_none_words(self) -> None:
        self.assertEqual(app.attempt("SET none"), 1, "WORDS")

    def test_take_words(self) -> None:
        app.take()

    def test_wrap_words(self) -> None:
        with self.subTest():
            self.skipTest("WORDS")
        app.wrap()

    def test_hang_words(self) -> None:
        app.hang()

    def test_die_words(self) -> None:
        app.die()

    def test_leak_words(self) -> None:
        app.leak()

    def test_migrate_words(self) -> None:
        app.migrate()

    def test_lease_words(self) -> None:
        app.lease()

    def test_cleanup_words(self) -> None:
        self.assertEqual(app.call("INCR user"), 1, "WORDS")
        app.call("DEL user")

    def test_hasty_words(self) -> None:
        start = time.time()
        app.retry("SET hasty", pause=2)
        self.assertLess(time.time() - start, 1, "WORDS")

    def test_wait_words(self) -> None:
        app.call("GET wait", None)
