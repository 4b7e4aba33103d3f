"""Stores documents as files, which a pool of threads compresses with gzip."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from storage import replace_file
from web import serve

pool = ThreadPoolExecutor(2)


def gzip(option: str, data: bytes) -> bytes:
    return pool.submit(subprocess.check_output, ["gzip", option], input=data, timeout=5).result()


def store(document: dict[str, str]) -> None:
    replace_file(Path(f"/data/{int(document['id'])}.gz"), gzip("-9", document["text"].encode()))


def load(number: int) -> str | None:
    try:
        return gzip("-d", Path(f"/data/{int(number)}.gz").read_bytes()).decode()
    except FileNotFoundError:
        return None


for leftover in Path("/data").glob("tmp*"):
    leftover.unlink()
serve({"store": store, "load": load}, subprocess.TimeoutExpired)
