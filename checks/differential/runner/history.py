"""The registry of histories."""

from collections.abc import Callable
from dataclasses import dataclass

from .site import Setup, Site

Steps = Callable[[Site], None]


@dataclass(frozen=True)
class History:
    steps: Steps
    setup: Setup


HISTORIES: dict[str, History] = {}


def history(setup: Setup) -> Callable[[Steps], Steps]:
    """Registers a function under its name. The operator is running when the function is called."""

    def register(steps: Steps) -> Steps:
        HISTORIES[steps.__name__] = History(steps, setup)
        return steps

    return register
