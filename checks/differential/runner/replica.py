"""One process of an operator, with its probes and metrics."""

import re
import socket
import subprocess
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from .wait import TIMEOUT

# Each is 0 on a leader that has nothing to do.
ACTIVITY = re.compile(r"^(?:controller_runtime_active_workers|workqueue_depth|informer_controller_paused)\{.* (\S+)$", re.M)


class Replica:
    def __init__(self, binary: Path, environment: dict[str, str], log: Path) -> None:
        # Linux gives no other program a port that is bound here, but lets the operator listen on it.
        self._reservation = socket.socket()
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reservation.bind(("127.0.0.1", 0))
        self._address = f"127.0.0.1:{self._reservation.getsockname()[1]}"
        with log.open("a") as file:
            command = [str(binary), "--listen", self._address]
            self._process = subprocess.Popen(command, env=environment, stdout=file, stderr=file)

    def exit_code(self) -> int | None:
        return self._process.poll()

    def probe(self, path: str) -> int | None:
        """The status code, or None without a response."""
        return self._get(path)[0]

    def is_idle(self) -> bool:
        """True if it has exited, or leads and has no reconcile that is running or due."""
        if self.exit_code() is not None:
            return True
        return {float(value) for value in ACTIVITY.findall(self._get("/metrics")[1])} == {0}

    def stop(self, signal: int) -> int:
        """Returns the exit code."""
        self._process.send_signal(signal)
        code = self._process.wait(TIMEOUT)
        self._reservation.close()
        return code

    def _get(self, path: str) -> tuple[int | None, str]:
        try:
            with closing(HTTPConnection(self._address, timeout=TIMEOUT)) as connection:
                connection.request("GET", path)
                response = connection.getresponse()
                return response.status, response.read().decode()
        except (OSError, HTTPException):
            return None, ""
