"""Imports the libraries of a program before it runs. The simulator appends the call of `main`.

This is `sitecustomize` in a template. Each cached start returns from the last fork, as its child.
"""

from __future__ import annotations

import gc
import os
import site
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    import signal
    from collections.abc import Callable
    from types import FrameType, ModuleType
else:
    import _signal as signal

    ModuleType = type(sys)

HOOKS = os.path.dirname(__file__)
STANDARD = os.path.dirname(os.__file__)
# The functions whose results differ from start to start. Locks and hash tables make the same system calls.
CLOCKS = {"time", "monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime"}
DATES = {"now", "utcnow", "today", "localtime", "gmtime", "ctime", "asctime", "strftime"}
SOURCES = {"getpid", "get_native_id", "urandom", "getrandom", "seed", "RAND_bytes", "generate_time_safe"}
VARYING = CLOCKS | {name + "_ns" for name in CLOCKS} | DATES | SOURCES
# The modules whose readings stay valid in a fork.
HARMLESS = (
    # These make keys that have to be unique within the process.
    "opentelemetry.context",
    "opentelemetry.baggage",
    "opentelemetry.trace",
    "fastapi.telemetry",
    # The key that a process shares with its children, and the masks of WebSocket frames.
    "billiard.process",
    "aiohttp._websocket",
    "aiohttp.http_websocket",
    # It needs the century.
    "dateutil.parser",
)
# What libraries import when they are first used, by the modules that have to be present.
COMPANIONS = {
    "socket": "encodings.idna",
    "asyncio": "concurrent.futures.thread",
    "starlette.concurrency": "anyio._backends._asyncio",
    "celery.bin.worker": "celery.apps.worker celery.concurrency.prefork celery.worker.consumer",
    "celery.app.base": "celery.app.task celery.app.amqp celery.backends.base",
    "celery.app.base redis": "kombu.transport.redis",
}


def stop(reason: str) -> None:
    """Ends the build. The simulator never returns from a write."""
    os.write(2, reason.encode(errors="replace"))


def is_standard(path: str) -> bool:
    return path.startswith((STANDARD, "<frozen ", HOOKS)) and "-packages/" not in path


def varying_calls(frame: FrameType) -> set[str]:
    """Returns the functions of `VARYING` that the current line of a frame names, directly or by an alias."""
    code = frame.f_code
    variables = frame.f_locals
    found = {}
    for name in code.co_names + code.co_varnames + code.co_freevars:
        value = variables.get(name, frame.f_globals.get(name))
        function = getattr(value, "__name__", name) if type(value) is type(len) else name
        if function in VARYING:
            found[name] = function
    if not found or not os.path.isfile(code.co_filename):
        return set(found.values())
    with open(code.co_filename, "rb") as source:
        line = b"".join(source.readlines()[frame.f_lineno - 1 : frame.f_lineno]).decode(errors="replace")
    words = "".join(letter if letter.isalnum() or letter == "_" else " " for letter in line).split()
    return {found[word] for word in words if word in found}


def check_reading(_: int, frame: FrameType | None) -> None:
    """Ends the build if a module may keep a value that each start has to get anew."""
    if frame is None or frame.f_code.co_filename.startswith(("<frozen importlib", HOOKS)):
        return
    module = frame
    while module.f_back and module.f_code.co_name != "<module>":
        module = module.f_back
    path = module.f_code.co_filename
    if not is_standard(path) and not module.f_globals.get("__name__", "").startswith(HARMLESS):
        for function in varying_calls(frame):
            stop(f"{path}:{module.f_lineno} calls `{function}`")


class UnstartedMain(ModuleType):
    """The class of `__main__` in a template, where it lacks its file and all that the script defines."""

    def __getattribute__(self, name: str) -> object:
        if name not in ("__class__", "__name__"):
            stop(f"{sys._getframe(1).f_code.co_filename} reads `__main__.{name}`")
        return super().__getattribute__(name)


class ProgramGuard:
    """Ends the build when a library looks for the program, of which a template has nothing.

    The program's files are reached through an import, through `sys.path`, or through `__main__`.
    """

    def __init__(self, modules: list[str], directories: list[str], has_metadata: int) -> None:
        self.modules = modules
        self.directories = directories
        self.has_metadata = has_metadata
        # The attributes that are removed from `sys`, so that reading them calls `read_hidden`.
        self.hidden: dict[str, list[str]] = {}
        self.real_register = os.register_at_fork
        self.is_started = False

    def hide_program(self) -> None:
        # Python replaces "-m" with the path of the module that it runs.
        names = ["path", "argv"] if getattr(sys, "argv", [""])[0] == "-m" else ["path"]
        self.hidden = {name: vars(sys).pop(name) for name in names}
        vars(sys)["__getattr__"] = self.read_hidden
        sys.modules["__main__"].__class__ = UnstartedMain

    def start_program(self) -> None:
        self.is_started = True
        vars(os)["register_at_fork"] = self.real_register
        vars(sys).update(self.hidden)
        del vars(sys)["__getattr__"]
        sys.modules["__main__"].__class__ = ModuleType
        sys.meta_path.remove(self)

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        is_own = name in self.modules
        if name in self.directories and name not in sys.builtin_module_names:
            # A directory without `__init__.py` counts unless a regular package has its name.
            spec = sys.modules["_frozen_importlib_external"].PathFinder.find_spec(name)
            is_own = is_own or spec is None or spec.origin is None
        if is_own:
            stop(f"a library imports the program's `{name}`")

    def read_hidden(self, name: str) -> list[str]:
        if name not in self.hidden:
            raise AttributeError(f"module 'sys' has no attribute {name!r}")
        reader = sys._getframe(1).f_code.co_filename
        # Many libraries look up their version or their plugins, which only the metadata of a package could change.
        is_unaffected = not self.has_metadata and (
            "/importlib/metadata" in reader or "/importlib_metadata/" in reader
        )
        if not is_unaffected and not reader.startswith("<frozen importlib"):
            stop(f"{reader} reads `sys.{name}`")
        return self.hidden[name]

    def register_at_fork(self, **handlers: Callable[[], object]) -> None:
        """Keeps the forks of the template from libraries. The standard library needs them to renew its state."""

        def deferred(handler: Callable[[], object]) -> Callable[[], object]:
            return lambda: self.is_started and handler()

        if not is_standard(sys._getframe(1).f_code.co_filename):
            handlers = {moment: deferred(handler) for moment, handler in handlers.items()}
        self.real_register(**handlers)


def run_hidden_customization() -> None:
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError as error:
        if error.name != __name__:
            raise
        sys.modules[__name__] = own
    if site.ENABLE_USER_SITE:
        site.execusercustomize()
    if sys.warnoptions:
        __import__("warnings")


def load(module: str, names: list[str]) -> None:
    if names == ["-m"]:
        from importlib.util import find_spec

        # Only a package is imported before it runs.
        spec = find_spec(module)
        if spec and spec.submodule_search_locations:
            __import__(module)
    else:
        __import__(module, fromlist=names)


def is_start() -> bool:
    """Offers the process as the template. Returns true in each start that continues from here."""
    # A collection would touch, and so copy, every page of the template.
    gc.freeze()
    os.access(HOOKS, os.F_OK)
    return os.fork() == 0


def preload(imports: list[tuple[str, list[str]]]) -> None:
    """Returns only in a start."""
    offered = 0
    follows_library = False
    # This is evaluated only after the imports.
    due = (names for users, names in COMPANIONS.items() if sys.modules.keys() >= set(users.split()))
    companions = (name for names in due for name in names.split())
    no_names: list[str] = []
    for group in imports, ((module, no_names) for module in companions):
        for module, names in group:
            is_library = module.partition(".")[0] not in getattr(sys, "stdlib_module_names", ())
            if (is_library or follows_library) and offered != len(sys.modules):
                if is_start():
                    return
                offered = len(sys.modules)
            follows_library = is_library
            if not is_library:
                load(module, names)
                continue
            import random

            state = random.getstate()
            load(module, names)
            if random.getstate() != state:
                stop(f"importing {module} uses `random`")
            if "path" in vars(sys):
                stop(f"importing {module} changes `sys.path`")
    if not is_start():
        stop("all leading imports")


def main(
    guard: ProgramGuard, reading: int, imports: list[tuple[str, list[str]]], variable: list[str]
) -> None:
    """`reading` is the signal after each varying system call, and `variable` has any PYTHONPATH."""
    thresholds = gc.get_threshold()
    try:
        sys.path.remove(HOOKS)
        del sys.path_importer_cache[HOOKS], os.environ["PYTHONPATH"]
        os.environ.update(("PYTHONPATH", value) for value in variable)
        signal.signal(reading, check_reading)
        sys.meta_path.insert(0, guard)
        gc.set_threshold(0)
        vars(os)["register_at_fork"] = guard.register_at_fork
        run_hidden_customization()
        guard.hide_program()
        preload(imports)
    except BaseException as error:  # noqa: BLE001 (the program will raise it again, with its own traceback)
        stop(f"an import raises {error!r}")
    if gc.get_threshold()[0] == 0:
        gc.set_threshold(*thresholds)
    signal.signal(reading, signal.SIG_DFL)
    guard.start_program()
    first = [os.path.abspath(path) for value in variable if value for path in value.split(":")]
    sys.path[:] = dict.fromkeys(first + sys.path)
    if "logging" in sys.modules:
        logging = vars(sys.modules["logging"])
        logging["_startTime"] = time.time_ns() if isinstance(logging["_startTime"], int) else time.time()
