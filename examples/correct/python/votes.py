"""Counts votes with asyncio. One task commits the waiting requests to SQLite as a batch."""

import asyncio
import json
import re
import sqlite3
import sys

from storage import open_database

db = open_database("CREATE TABLE IF NOT EXISTS votes (amount INTEGER)")
waiting: asyncio.Queue[tuple[int, asyncio.Future[int | None]]] = asyncio.Queue()


def commit(amount: int) -> int | None:
    """Returns the new total, or None if the commit is in doubt."""
    try:
        if amount:
            db.execute("INSERT INTO votes VALUES (?)", [amount])
        return int(db.execute("SELECT total(amount) FROM votes").fetchall()[0][0])
    except sqlite3.OperationalError as error:
        print(f"cannot commit: {error}", file=sys.stderr)
        return None


async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        async with asyncio.timeout(5):
            head = await reader.readuntil(b"\r\n\r\n")
            length = re.search(rb"(?i)content-length: *(\d+)", head)
            amount = json.loads(await reader.readexactly(int(length[1]))) if length else 0
        committed: asyncio.Future[int | None] = asyncio.Future()
        waiting.put_nowait((amount or 0, committed))
        total = await committed
        writer.write(f"HTTP/1.0 {503 if total is None else 200} \r\n\r\n{json.dumps(total)}\n".encode())
        await writer.drain()
    except (OSError, EOFError) as error:
        print(f"a client is gone: {error}", file=sys.stderr)
    finally:
        writer.close()


async def main() -> None:
    async with await asyncio.start_server(handle, "0.0.0.0", 8000):
        while True:
            batch = [await waiting.get()]
            batch += [waiting.get_nowait() for _ in range(waiting.qsize())]
            total = await asyncio.to_thread(commit, sum(amount for amount, _ in batch))
            for _, committed in batch:
                committed.set_result(total)


asyncio.run(main())
