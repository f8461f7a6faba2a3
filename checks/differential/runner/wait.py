"""Waits for a condition."""

import time
from collections.abc import Callable

Predicate = Callable[[], object]

# In seconds. No wait of a passing run comes near the timeout, even on an overloaded machine.
TIMEOUT = 240
POLL_INTERVAL = 0.5


def eventually(what: str, is_true: Predicate) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(POLL_INTERVAL)
