"""The hook of pytest: a plugin that replaces its loop over the tests."""

from __future__ import annotations

import contextlib
import sys
from collections import Counter
from collections.abc import Generator
from typing import Any

import pytest
from seedfast_suite import log, mark, pause, report, select

# Fixtures of plugins, and those of their servers, which they request only while a test is set up.
SERVER_FIXTURES = {"postgresql": "postgresql_proc", "redisdb": "redis_proc"}

unloaded: dict[str, str] = {}
# The phases of the current run that have failed.
failed_phases: set[str] = set()
is_in_call = False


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
        report("Raised", RuntimeError(f"cannot be collected: {unloaded[name]}"))
    item: Any = items[name]
    # Formatting a traceback costs more than most tests.
    item.repr_failure = item._repr_failure_py = lambda *_, **__: ""
    # With a next test, the fixtures of wider scopes are not torn down.
    siblings = (other for other in session.items if other is not item and other.parent is item.parent)
    following = next(siblings, item.parent)
    while True:
        item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
        report("Skipped")
        is_clean = failed_phases <= {"call"}
        if not is_clean:
            # The fixtures of its class and its module may be broken too.
            with contextlib.suppress(Exception):
                session._setupstate.teardown_exact(session)  # type: ignore[arg-type]
        failed_phases.clear()
        item._report_sections.clear()
        vars(sys).update(last_exc=None, last_value=None, last_traceback=None)
        pause(is_clean)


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


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call() -> Generator[None, Any, None]:
    global is_in_call
    mark("begin")
    is_in_call = True
    yield
    is_in_call = False
    mark("end")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    result = (yield).get_result()
    # The results within the call are those of subtests.
    if result.skipped and not is_in_call:
        report("Skipped")
    if result.failed or result.when == "teardown":
        for _, text in result.sections:
            log(text)
    if result.failed:
        failed_phases.add(result.when)
        error = call.excinfo.value if call.excinfo else AssertionError(result.longreprtext)
        report("Failed" if isinstance(error, (AssertionError, pytest.fail.Exception)) else "Raised", error)
    elif result.when == "teardown":
        report("Passed")
