"""Charges each order once: its idempotency key and its charge are in one transaction of PostgreSQL."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg2.pool  # type: ignore[import-untyped]
from web import serve

IS_IDEMPOTENT = os.environ["IDEMPOTENT"] == "true"
TIMEOUTS = "connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1"
pool = psycopg2.pool.ThreadedConnectionPool(0, 4, f"host=postgres dbname=postgres sslmode=disable {TIMEOUTS}")
# The pool keeps this many connections. Its constructor would open them at once, and fail without the database.
pool.minconn = 2


@contextmanager
def transaction() -> Iterator[Any]:
    connection = pool.getconn()
    try:
        with connection, connection.cursor() as cursor:
            yield cursor
    finally:
        pool.putconn(connection)


def submit(order: int) -> None:
    with transaction() as sql:
        sql.execute("INSERT INTO requests VALUES (%s) ON CONFLICT DO NOTHING", [f"order-{order}"])
        if sql.rowcount or not IS_IDEMPOTENT:
            sql.execute("INSERT INTO charges VALUES (%s)", [order])


def report(_: None) -> list[int]:
    with transaction() as sql:
        sql.execute("SELECT order_id FROM charges")
        return [order for (order,) in sql]


serve({"submit": submit, "report": report}, psycopg2.Error)
