"""Runs the tests of a module of CPython that the file `ended` does not list, with a line around each."""

import importlib
import os
import re
import socket
import sys
import unittest
from collections.abc import Iterator
from pathlib import Path

# A network namespace does not confine all of these families, so the tests must not even probe for them.
for family in ("VSOCK", "CAN", "RDS", "TIPC", "QIPCRTR", "BLUETOOTH", "ALG"):
    vars(socket).pop(f"AF_{family}", None)
    vars(socket).pop(f"PF_{family}", None)
vars(socket).pop("IOCTL_VM_SOCKETS_GET_LOCAL_CID", None)


class Reporter(unittest.TestResult):
    def __init__(self) -> None:
        super().__init__()
        # Tests redirect the standard output, and their children may return into the runner.
        self.output = os.dup(1)
        self.process = os.getpid()

    def report(self, text: str) -> None:
        if os.getpid() == self.process:
            line = re.sub(r"[^!-~]+", " ", text)
            os.write(self.output, f"\n@@ {line}\n".encode())

    def startTest(self, test: unittest.TestCase) -> None:
        for outcomes in (self.errors, self.failures, self.skipped):
            outcomes.clear()
        self.report(f"began {test.id()}")

    def stopTest(self, test: unittest.TestCase) -> None:
        if wrong := self.errors + self.failures:
            self.report(f"failed {test.id()} {wrong[0][1][-400:]}")
        elif self.skipped:
            self.report(f"skipped {test.id()} {self.skipped[0][1]}")
        else:
            self.report(f"passed {test.id()}")


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from flatten(test)
        else:
            yield test


def main(group: str, pattern: str) -> None:
    # Without resources, the tests that need the internet or much time are skipped.
    vars(importlib.import_module("test.support")).update(use_resources=[], verbose=0)
    module, _, part = group.partition(":")
    ended = set(Path("ended").read_text().splitlines())
    suite = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{module}"))
    selected = [test for test in flatten(suite) if part in test.id() and re.search(pattern, test.id())]
    reporter = Reporter()
    unittest.TestSuite(test for test in selected if test.id() not in ended).run(reporter)
    reporter.report("done")


if __name__ == "__main__":
    main(*sys.argv[1:])
