# Runs inside a Python process whose run has ended, and prints where its asyncio tasks await.
# It imports only what is loaded already, because the process can open no file any more.
import gc
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def print_task(task: "Any") -> None:
    frames = []
    awaited = task._coro
    while awaited is not None:
        frame = getattr(awaited, "cr_frame", None) or getattr(awaited, "gi_frame", None)
        if frame is not None:
            code = frame.f_code
            frames.append(f'  File "{code.co_filename}", line {frame.f_lineno} in {code.co_name}\n')
        awaited = getattr(awaited, "cr_await", None) or getattr(awaited, "gi_yieldfrom", None)
    name = task.get_name() if hasattr(task, "get_name") else ""
    os.write(2, "".join([f"Task {name}\n", *reversed(frames)]).encode(errors="replace"))


asyncio = sys.modules.get("asyncio")
# `all_tasks` has only those of one loop, and `isinstance` would run the code of proxies.
for candidate in gc.get_objects() if asyncio else []:
    if asyncio and issubclass(type(candidate), asyncio.Task) and not candidate.done():
        print_task(candidate)
