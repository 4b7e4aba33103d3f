"""The messages between a runner in Python and the driver of its suite, and the hook of unittest."""

from __future__ import annotations

import copy
import errno
import functools
import gc
import json
import linecache
import opcode
import os
import socket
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
MAX_FRAMES = 200
MAX_CAUSES = 10
# The responses of frameworks whose test clients use no socket.
RESPONSES = {
    "django.http.response": "HttpResponseBase",
    "starlette.responses": "Response",
    "werkzeug.test": "TestResponse",
}
RUNNER = getpid()
GATE = os.open(os.environ["SEEDFAST_SUITE"] + "/8", os.O_RDONLY)
DRIVER = os.open(os.environ["SEEDFAST_SUITE"] + "/9", os.O_WRONLY)
encode = json.JSONEncoder(ensure_ascii=False).encode
# The seconds before the next run of the test, once this one has its verdict.
next_pause: float | None = None
statuses: list[int] = []


def log(text: str) -> None:
    # A child that a test has forked may return into the runner.
    if getpid() == RUNNER:
        data = f"\n{text}\n".encode(errors="replace")
        while data:
            data = data[write(DRIVER, data) :]


def send(word: str, value: Any = None) -> None:
    log(f"[suite] {word} {encode(value)}")


def receive() -> Any:
    line = b""
    while not line.endswith(b"\n"):
        line += read(GATE, 4096)
    return json.loads(line)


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


def record_statuses(response: Any) -> None:
    original = response.__init__

    @functools.wraps(original)
    def initialise(self: Any, *values: Any, **options: Any) -> None:
        original(self, *values, **options)
        statuses.append(getattr(self, "status_code", None) or 0)

    response.__init__ = initialise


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
    for module, name in RESPONSES.items():
        if response := getattr(sys.modules.get(module), name, None):
            record_statuses(response)
    by_listed_name = {name.encode(errors="backslashreplace").decode(): name for name in names}
    for name in by_listed_name:
        send("test", {"name": name})
    # A collection would otherwise touch, and so copy, every page of the checkpoint.
    gc.collect()
    gc.freeze()
    send("ready")
    selected = receive()
    if selected is None:
        os._exit(0)
    return by_listed_name[selected]


def class_of(error: BaseException) -> str:
    kind = type(error)
    return kind.__name__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__name__}"


def describe(error: BaseException) -> str:
    name = class_of(error)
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


def frames_of(error: BaseException) -> list[tuple[str, str, int]]:
    """Returns the function, the path and the line of each frame, the innermost first."""
    frames = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    return [(code.co_name, code.co_filename, line or 0) for code, line in frames[::-1][:MAX_FRAMES]]


def is_of_cython(path: str) -> bool:
    return path.endswith((".pyx", ".pxd", ".pxi")) and not path.startswith("/")


def is_from_raise(error: BaseException) -> bool:
    """Whether an error comes from a statement `raise`, and not out of a call."""
    last = error.__traceback__
    while last and last.tb_next:
        last = last.tb_next
    raising = bytes([opcode.opmap["RAISE_VARARGS"]])
    return not last or last.tb_frame.f_code.co_code[last.tb_lasti :][:1] == raising


def compiled_frames(error: BaseException) -> list[tuple[str, str, int]]:
    """Returns a frame for the installed package whose compiled code has raised an error, because C leaves none."""
    package = sys.modules.get(type(error).__module__.split(".")[0])
    home = getattr(package, "__file__", None) or ""
    is_in_project = any(is_own(path) and not is_of_cython(path) for _, path, _ in frames_of(error)[:1])
    return [("", home, 0)] if is_in_project and "-packages/" in home and not is_from_raise(error) else []


def chain_of(error: BaseException) -> list[BaseException]:
    """Returns an error and its causes. What the project raises in a handler has none, unless it says `from`."""
    chain = [error]
    for link in chain:
        # The outermost frame of an error is the one that has caught it.
        handlers = frames_of(link)[:1] + frames_of(link.__context__ or link)[-1:]
        keeps_context = not any(is_own(path) and not is_of_cython(path) for _, path, _ in handlers)
        # A compiled driver may fail again in the rollback after its first error.
        keeps_context |= [] != compiled_frames(link) == compiled_frames(link.__context__ or link)
        members = getattr(link, "exceptions", ())
        cause = link.__cause__ or (link.__context__ if keeps_context else None)
        causes = [cause, *(members if isinstance(members, tuple) else ())]
        chain += [one for one in causes if isinstance(one, BaseException)][: MAX_CAUSES - len(chain)]
    return chain


def is_of_socket(error: BaseException) -> bool:
    if isinstance(error, (ConnectionError, socket.gaierror)):
        return True
    if not isinstance(error, OSError):
        return False
    if error.errno in (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.ETIMEDOUT):
        return True
    # A deadline of the test has the class of a socket's timeout, but comes from a statement `raise`.
    return isinstance(error, socket.timeout) and not is_from_raise(error)


def report(ending: str, error: BaseException | None = None) -> None:
    """Sends the first verdict of a run. It returns only if the test is to run again."""
    global next_pause
    if getpid() != RUNNER:
        os._exit(1)
    if next_pause is not None:
        return
    verdict: dict[str, Any] = {"ending": ending}
    if error is not None:
        log_chain(error, set())
        chain = chain_of(error)
        verdict["error"] = describe(error)[:LONGEST_ERROR]
        verdict["chain"] = [(class_of(link), compiled_frames(link) + frames_of(link)) for link in chain]
        if ending == "Raised" and any(map(is_of_socket, chain)):
            verdict["origin"] = "Network"
        else:
            verdict["origin"] = "ServerError" if max(statuses, default=0) >= 500 else "Code"
        for _, path, line in reversed(frames_of(error)):
            if is_own(path):
                verdict.update(line=f"{path}:{line}", statement=linecache.getline(path, line))
    send("verdict", verdict)
    next_pause = receive()


def pause(is_clean: bool) -> None:
    """Waits for the next run of the test. `is_clean` is false if a fixture of the last one has failed."""
    global next_pause
    # The frames of an error keep connections and locks, which a program would have released.
    gc.collect()
    send("pause", is_clean)
    sleep(next_pause or 0)
    next_pause = None
    statuses.clear()


class FirstVerdict(unittest.TestResult):
    """Reports the first result at once, because the fixtures may hang after it."""

    # A suite tears down the fixtures of classes and modules only if it is the outermost one.
    _testRunEntered = True
    is_clean = True

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        functions = [function for function, _, _ in frames_of(err[1])]
        self.is_clean &= getattr(test, "_testMethodName", None) in functions
        self.addSubTest(test, test, err)

    addFailure = addError

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: Any) -> None:
        if err:
            report("Failed" if isinstance(err[1], AssertionError) else "Raised", err[1])

    def addSkip(self, test: unittest.TestCase, *_: Any) -> None:
        # A subtest has the test that it is part of.
        if not isinstance(getattr(test, "test_case", None), unittest.TestCase):
            report("Skipped")

    addExpectedFailure = addUnexpectedSuccess = addSkip  # type: ignore[assignment]

    def addSuccess(self, test: unittest.TestCase) -> None:
        report("Passed")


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
    test = tests[select(tests)]
    result = FirstVerdict()
    while True:
        unittest.TestSuite([copy.copy(test)]).run(result)
        report("Passed")
        is_clean = result.is_clean
        if not is_clean:
            # The fixtures of its class and its module may be broken too.
            result._testRunEntered = False
            unittest.TestSuite().run(result)
            result = FirstVerdict()
        pause(is_clean)
