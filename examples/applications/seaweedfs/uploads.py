"""Every acknowledged file can be read, and the worker copies a new one."""

import time
from pathlib import Path

from web_client import call, soon

names: list[str] = []


def upload() -> None:
    name = f"file-{len(names)}"
    response, text = call("PUT", f"/files/{name}?fsync=true", f"text of {name}")
    assert response.status == 201, f"{name} is refused: {text}"
    names.append(name)


def is_copied(name: str) -> bool:
    copy = Path("/backup", name)
    return copy.exists() and copy.read_text() == f"text of {name}"


for _ in range(4):
    upload()
    time.sleep(0.5)
# The filer buffers its log of changes in memory, so a crash can hide a file from the worker.
while not soon(lambda: is_copied(names[-1])):
    upload()
for name in names:
    text = call("GET", f"/files/{name}")[1]
    assert text == f"text of {name}", f"{name} is lost"
