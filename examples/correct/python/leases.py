"""A lease in SQLite that expires by the wall clock, and a resource that checks its fencing token."""

import os
import sqlite3
import threading
import time

from storage import open_database
from web import Refused, serve

LEASE_SECONDS = 1
IS_FENCED = os.environ["FENCED"] == "true"
mutex = threading.Lock()
db = open_database("CREATE TABLE IF NOT EXISTS lease AS SELECT 0 AS token, 0 AS expires, 0 AS last_writer")


def update(sql: str, *parameters: float) -> int:
    with mutex:
        rows = db.execute(f"UPDATE lease SET {sql} RETURNING token", parameters).fetchall()
    if not rows:
        raise Refused("the lease has another holder")
    return int(rows[0][0])


def acquire(_: None) -> int:
    now = time.time()
    return update("token = token + 1, expires = ? WHERE expires < ?", now + LEASE_SECONDS, now)


def write(token: int) -> None:
    update("last_writer = ? WHERE last_writer <= ? OR NOT ?", token, token, IS_FENCED)


def release(token: int) -> None:
    update("expires = 0 WHERE token = ?", token)


serve({"acquire": acquire, "write": write, "release": release}, sqlite3.OperationalError)
