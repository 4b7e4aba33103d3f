"""Two assertions of one test have a symptom each, and two tests have one in common."""

import unittest

import workers as app


class App(unittest.TestCase):
    def test_order(self) -> None:
        self.assertTrue(app.mailer.finishes())
        self.assertTrue(app.shipper.finishes())

    def test_upgrade(self) -> None:
        app.migrate()

    def test_downgrade(self) -> None:
        app.migrate()
