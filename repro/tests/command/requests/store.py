"""A server of counters, with a protocol that Seedfast has no decoder for."""

import contextlib
import socket

counters: dict[bytes, int] = {}
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection, contextlib.suppress(OSError, ValueError):
        verb, key = connection.makefile("rb").readline().split()
        if verb != b"GET":
            counters[key] = {b"SET": 1, b"DEL": 0}.get(verb, counters.get(key, 0) + 1)
        connection.sendall(b"%d\n" % counters.get(key, 0))
