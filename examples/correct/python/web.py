"""Serves the requests of c/client.c, with a thread for each."""

import json
import signal
import sys
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Refused(Exception):
    """The request has had no effect."""


def serve(routes: dict[str, Callable[[Any], object]], transient: type[Exception] = OSError) -> None:
    """Serves until SIGTERM, and then finishes the open requests."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 5

        def do_POST(self) -> None:
            function = self.path.split("/")[1]
            length = int(self.headers.get("Content-Length", 0))
            body = self.rfile.read(length)
            if not body or len(body) < length:
                return
            try:
                status, result = 200, None if function == "setup" else routes[function](json.loads(body))
            except Refused as error:
                status, result = 409, str(error)
            except (OSError, transient) as error:
                print(f"{function} failed: {error}", file=sys.stderr)
                status, result = 503, str(error)
            reply = f"{json.dumps(result)}\n".encode()
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(reply)))
            self.end_headers()
            self.wfile.write(reply)

    with ThreadingHTTPServer(("", 8000), Handler) as server:
        server.daemon_threads = False
        signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
        server.serve_forever()
