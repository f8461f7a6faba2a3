"""A second URL of the API server, which a program takes for another cluster."""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from .api import Api, Refused


@contextmanager
def slow_member(api: Api, delay: float) -> Iterator[str]:
    """Yields the URL. No request gets a response until `delay` seconds after the first one."""
    arrivals: list[float] = []

    class Forwarder(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            arrivals.append(time.monotonic())
            time.sleep(max(0, arrivals[0] + delay - time.monotonic()))
            with suppress(OSError, HTTPException, Refused), api.open("GET", self.path, None) as response:
                self.send_response_only(response.status)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                for line in response:
                    self.wfile.write(line)

    with ThreadingHTTPServer(("127.0.0.1", 0), Forwarder) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
