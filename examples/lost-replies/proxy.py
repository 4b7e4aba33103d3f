"""A Redis server behind a proxy on loopback, which resets one connection at one request."""

import re
import select
import socket
import struct
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress


class Proxy:
    def __init__(self, server: str) -> None:
        self.server = server
        self.pattern: bytes | None = None
        self.delivers = False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def lose_request(self, pattern: bytes) -> None:
        """Resets the connection before the next matching request arrives."""
        self.pattern, self.delivers = pattern, False

    def lose_reply(self, pattern: bytes) -> None:
        """Resets the connection after the next matching request has taken effect."""
        self.pattern, self.delivers = pattern, True

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            threading.Thread(target=self.forward, args=[client], daemon=True).start()

    def forward(self, client: socket.socket) -> None:
        with client, socket.socket(socket.AF_UNIX) as server, suppress(OSError):
            server.connect(self.server)
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(1 << 20)
                if not data:
                    return
                if (
                    source is client
                    and self.pattern
                    and re.search(self.pattern, data, re.DOTALL | re.IGNORECASE)
                ):
                    self.pattern = None
                    if self.delivers:
                        server.sendall(data)
                        server.recv(1 << 20)
                    # Without lingering, closing sends a reset.
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return
                (server if source is client else client).sendall(data)


@contextmanager
def proxied_redis() -> Iterator[Proxy]:
    """Starts an empty server. The fault that the caller sets has to be injected."""
    with tempfile.TemporaryDirectory() as directory:
        path = f"{directory}/socket"
        command = ["redis-server", "--port", "0", "--unixsocket", path, "--dir", directory]
        server = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        try:
            with socket.socket(socket.AF_UNIX) as probe:
                while probe.connect_ex(path) and server.poll() is None:
                    time.sleep(0.01)
            proxy = Proxy(path)
            yield proxy
            assert proxy.pattern is None, "no request has matched"
        finally:
            server.kill()
            server.wait()
