# Runs inside a Python process whose run has ended, and prints where its asyncio tasks await.
# It imports only what is loaded already, because the process can open no file any more.
import gc
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# The awaitables that have no attribute for the generator or the coroutine that they drive.
WRAPPERS = ("async_generator_asend", "async_generator_athrow", "coroutine_wrapper", "anext_awaitable")


def first_attribute(owner: object, *names: str) -> "Any":
    return next((getattr(owner, name) for name in names if hasattr(owner, name)), None)


def print_task(task: "Any") -> None:
    frames = []
    awaited = task._coro
    while awaited is not None:
        if type(awaited).__name__ in WRAPPERS:
            awaited = gc.get_referents(awaited)[0]
            continue
        frame = first_attribute(awaited, "cr_frame", "gi_frame", "ag_frame")
        if frame is not None:
            code = frame.f_code
            frames.append(f'  File "{code.co_filename}", line {frame.f_lineno} in {code.co_name}\n')
        awaited = first_attribute(awaited, "cr_await", "gi_yieldfrom", "ag_await")
    name = task.get_name() if hasattr(task, "get_name") else ""
    os.write(2, "".join([f"Task {name}\n", *reversed(frames)]).encode(errors="replace"))


asyncio = sys.modules.get("asyncio")
# `all_tasks` has only those of one loop, and `isinstance` would run the code of proxies.
for candidate in gc.get_objects() if asyncio else []:
    if asyncio and issubclass(type(candidate), asyncio.Task) and not candidate.done():
        print_task(candidate)
