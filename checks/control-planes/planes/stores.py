"""kine on SQLite, and a relay that makes its progress notifications late."""

import socket
import sqlite3
from contextlib import closing, suppress
from threading import Thread

from . import programs
from .site import Site, await_listener, free_port

# A gRPC message that requests a watch's progress, and one of the same length that the store ignores.
PROGRESS_REQUEST = bytes.fromhex("00 00000002 1a00")
UNKNOWN_REQUEST = bytes.fromhex("00 00000002 7a00")


class Kine:
    def __init__(self, site: Site, *flags: str) -> None:
        self.port = free_port()
        self._site = site
        self._flags = flags
        self._start()

    def back_up(self) -> None:
        with closing(sqlite3.connect(self._site.folder / "state.db")) as database:
            database.execute("VACUUM INTO ?", [str(self._site.folder / "backup.db")])

    def restore(self) -> None:
        self._process.kill()
        self._process.wait()
        for file in self._site.folder.glob("state.db*"):
            file.unlink()
        (self._site.folder / "backup.db").rename(self._site.folder / "state.db")
        self._start()

    def _start(self) -> None:
        endpoint = f"--endpoint=sqlite://{self._site.folder}/state.db?_journal=WAL&_busy_timeout=30000&_txlock=immediate"
        addresses = [f"--listen-address=127.0.0.1:{self.port}", "--metrics-bind-address=0"]
        self._process = self._site.spawn("kine", programs.KINE, *addresses, endpoint, *self._flags)
        await_listener(self.port)


class Relay:
    """Copies TCP to a store."""

    def __init__(self, site: Site, store: int) -> None:
        self.drops_progress_requests = False
        listener = site.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.port: int = listener.getsockname()[1]
        Thread(target=self._accept, args=[listener, store], daemon=True).start()

    def _accept(self, listener: socket.socket, store: int) -> None:
        with suppress(OSError):
            while True:
                client, _ = listener.accept()
                upstream = socket.create_connection(("127.0.0.1", store))
                for ends in [(client, upstream), (upstream, client)]:
                    Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                sink.sendall(data.replace(PROGRESS_REQUEST, UNKNOWN_REQUEST) if self.drops_progress_requests else data)
            sink.shutdown(socket.SHUT_WR)
