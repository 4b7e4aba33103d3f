"""Durable state on the local disk."""

import os
import sqlite3
import tempfile
from pathlib import Path


def open_database(schema: str) -> sqlite3.Connection:
    db = sqlite3.connect("/data/service.db", isolation_level=None, check_same_thread=False)
    # The checkpoint makes durable what an earlier process has written and not synced.
    db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_checkpoint(TRUNCATE)")
    db.executescript(schema)
    return db


def replace_file(path: Path, data: bytes) -> None:
    with tempfile.NamedTemporaryFile(dir=path.parent, delete=False) as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
    os.replace(file.name, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
