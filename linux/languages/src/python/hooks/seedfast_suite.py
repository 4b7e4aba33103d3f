"""The messages between a runner in Python and the driver of its suite, and the hook of unittest."""

from __future__ import annotations

import gc
import json
import linecache
import os
import sys
import traceback
import unittest
from collections.abc import Callable, Iterable, Iterator
from os import getpid, read, write  # Tests may mock the attributes of `os`.
from time import sleep
from typing import Any

HOOKS = os.path.dirname(__file__)
LIBRARY = os.path.dirname(os.__file__)
LONGEST_ERROR = 4000
RUNNER = getpid()
GATE = os.open(os.environ["SEEDFAST_SUITE"] + "/8", os.O_RDONLY)
DRIVER = os.open(os.environ["SEEDFAST_SUITE"] + "/9", os.O_WRONLY)
encode = json.JSONEncoder(ensure_ascii=False).encode


def log(text: str) -> None:
    # A child that a test has forked may return into the runner.
    if getpid() == RUNNER:
        data = f"\n{text}\n".encode(errors="replace")
        while data:
            data = data[write(DRIVER, data) :]


def send(word: str, value: Any = None) -> None:
    log(f"[suite] {word} {encode(value)}")


def mark(word: str) -> None:
    """Reports that a test begins or ends. Requests within a node take no time, so a pause sets them apart."""
    sleep(1e-5)
    send(word)


def marked(method: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps the call of a test's method, to distinguish its time from that of `setUp` and `tearDown`."""

    def call(*arguments: Any) -> Any:
        mark("begin")
        try:
            return method(*arguments)
        finally:
            mark("end")

    return call


def uninstall() -> None:
    """Hides the hooks from the tests, which may start runners of their own."""
    del os.environ["SEEDFAST_SUITE"]
    for name, separator, own in (("PYTHONPATH", ":", HOOKS), ("PYTEST_PLUGINS", ",", "seedfast_pytest")):
        rest = [part for part in os.environ.pop(name, own).split(separator) if part != own]
        if rest:
            os.environ[name] = separator.join(rest)


def select(names: Iterable[str]) -> str:
    """Lists the tests, and returns the one that a run selects. All runs share what precedes that."""
    import encodings.idna  # noqa: F401 (the first connection would import it in each run)

    uninstall()
    for case in (unittest.TestCase, getattr(unittest, "IsolatedAsyncioTestCase", None)):
        if case and hasattr(case, "_callTestMethod"):
            case._callTestMethod = marked(case._callTestMethod)
    by_listed_name = {name.encode(errors="backslashreplace").decode(): name for name in names}
    for name in by_listed_name:
        send("test", {"name": name})
    # A collection would otherwise touch, and so copy, every page of the checkpoint.
    gc.collect()
    gc.freeze()
    send("ready")
    line = b""
    while not line.endswith(b"\n"):
        line += read(GATE, 4096)
    return by_listed_name[json.loads(line)]


def describe(error: BaseException) -> str:
    kind = type(error)
    name = kind.__name__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__name__}"
    try:
        return f"{name}: {error}" if str(error) else name
    except Exception:  # noqa: BLE001 (a test defines `__str__`)
        return name


def log_chain(error: BaseException | None, seen: set[int]) -> None:
    if error is not None and id(error) not in seen:
        seen.add(id(error))
        members = getattr(error, "exceptions", ())
        for cause in (error.__context__, error.__cause__, *(members if isinstance(members, tuple) else ())):
            log_chain(cause, seen)
        log(describe(error))


def is_own(path: str) -> bool:
    return not path.startswith((LIBRARY, "<")) and "-packages/" not in path


def finish(ending: str, error: BaseException | None = None) -> None:
    """Reports the verdict, and never returns."""
    verdict = {"ending": ending}
    if error is not None:
        log_chain(error, set())
        verdict["error"] = describe(error)[:LONGEST_ERROR]
        for frame, line in traceback.walk_tb(error.__traceback__):
            path = frame.f_code.co_filename
            if is_own(path):
                verdict.update(line=f"{path}:{line}", statement=linecache.getline(path, line))
    if getpid() != RUNNER:
        os._exit(1)
    send("verdict", verdict)
    while True:
        read(GATE, 1)


class FirstVerdict(unittest.TestResult):
    """Ends the run at the first result, before the fixtures of its class and module are torn down."""

    def addSuccess(self, test: unittest.TestCase) -> None:
        finish("Passed")

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        finish("Failed" if isinstance(err[1], AssertionError) else "Raised", err[1])

    addFailure = addError

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, error: Any) -> None:
        if error:
            self.addError(test, error)


def cases(suite: Any) -> Iterator[unittest.TestCase]:
    if isinstance(suite, unittest.BaseTestSuite):
        for part in suite:
            yield from cases(part)
    else:
        yield suite


def run_unittest(suite: unittest.BaseTestSuite, *arguments: Any) -> Any:
    """Takes the place of the outermost suite's run. Django has created its databases by then."""
    tests = {test.id(): test for test in cases(suite)}
    if "seedfast_pytest" in sys.modules or all(name.startswith("unittest.loader.") for name in tests):
        # If nothing could be loaded, the runner prints why.
        return suite(*arguments)
    unittest.TestSuite([tests[select(tests)]]).run(FirstVerdict())
    finish("Skipped")
