"""The hook of pytest: a plugin that replaces its loop over the tests."""

from __future__ import annotations

import contextlib
import sys
import threading
import traceback
from collections import Counter
from collections.abc import Generator
from typing import Any

import pytest
from seedfast_suite import finish, log, mark, select

# Fixtures of plugins, and those of their servers, which they request only while a test is set up.
SERVER_FIXTURES = {"postgresql": "postgresql_proc", "redisdb": "redis_proc"}

unloaded: dict[str, str] = {}


@pytest.hookimpl(hookwrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None, Any, None]:
    # Coverage would slow every run down, and is never reported.
    early_config.known_args_namespace.cov_source = []
    yield


@pytest.hookimpl(hookwrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, Any, None]:
    vars(config.option).update(numprocesses=0, dist="no", maxfail=0, benchmark_disable=True)
    yield


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_timeout_set_timer() -> bool:
    return True


def pytest_collectreport(report: pytest.CollectReport) -> None:
    if report.failed:
        errors = [line[1:].strip() for line in report.longreprtext.splitlines() if line.startswith("E ")]
        unloaded[report.nodeid or "."] = errors[-1] if errors else report.longreprtext


def set_up_shared_fixtures(session: pytest.Session) -> None:
    """Moves the fixtures of the session that most tests use into the boot. They often create a database."""
    counts: Counter[Any] = Counter()
    first_users: dict[Any, Any] = {}
    shared = []
    for item in session.items:
        definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
        for name in getattr(item, "fixturenames", ()):
            for fixture in definitions.get(name, ())[-1:]:
                if fixture.scope == "session" and fixture.params is None:
                    counts[fixture] += 1
                    first_users.setdefault(fixture, item)
    for fixture, count in counts.items():
        if 2 * count > len(session.items):
            shared.append((first_users[fixture], fixture.argname))
    # pytest-django requests its database only while a test is set up.
    if "django_test_environment" in (name for _, name in shared):
        shared.append((shared[0][0], "django_db_setup"))
    for client, server in SERVER_FIXTURES.items():
        users = [item for item in session.items if client in getattr(item, "fixturenames", ())]
        shared += [(item, server) for item in users[:1]]
    for item, name in shared:
        # A fixture that fails here does so again in its tests, which report it.
        with contextlib.suppress(Exception, pytest.skip.Exception, pytest.fail.Exception):
            session._setupstate.setup(session)  # type: ignore[arg-type]
            item._request.getfixturevalue(name)
        item._initrequest()


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> None:
    items = {item.nodeid: item for item in session.items}
    if not items:
        return
    set_up_shared_fixtures(session)
    name = select([*items, *unloaded])
    if name not in items:
        finish("Raised", RuntimeError(f"cannot be collected: {unloaded[name]}"))
    item: Any = items[name]
    # Formatting a traceback costs more than most tests.
    item.repr_failure = item._repr_failure_py = lambda *_, **__: ""
    # With a next test, the fixtures of wider scopes are not torn down.
    others = [other for other in session.items if other is not item]
    following = max(others, key=lambda other: other.parent is item.parent, default=None)
    item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
    finish("Skipped")


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: Any) -> Generator[None, Any, None]:
    if getattr(fixturedef.func, "__module__", None) != "pytest_redis.factories.client":
        yield
        return
    # This client would use a Unix socket, which gets no faults.
    client = sys.modules["redis"].Redis
    original = client.__init__
    client.__init__ = lambda *values, **options: original(*values, **{**options, "unix_socket_path": None})
    yield
    client.__init__ = original


def errors_of_threads() -> list[str]:
    """Returns a list that receives the errors with which threads end. pytest keeps them for its summary."""
    errors: list[str] = []
    collect = getattr(threading, "excepthook", print)

    def report(error: threading.ExceptHookArgs) -> None:
        errors.append("".join(traceback.format_exception(error.exc_type, error.exc_value, None)))
        collect(error)

    threading.excepthook = report
    return errors


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call() -> Generator[None, Any, None]:
    errors = errors_of_threads()
    mark("begin")
    yield
    mark("end")
    # They are logged only now, so that a dead thread for which the test waits for ever is still a finding.
    for error in errors:
        log(error)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.skipped:
        finish("Skipped")
    if report.failed or report.when == "teardown":
        for _, text in report.sections:
            log(text)
        if report.passed:
            finish("Passed")
        error = call.excinfo.value if call.excinfo else AssertionError(report.longreprtext)
        finish("Failed" if isinstance(error, (AssertionError, pytest.fail.Exception)) else "Raised", error)
