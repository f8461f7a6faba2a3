"""Plays histories on both sides at once, on a new cluster."""

import json
import signal
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from .cluster import Cluster
from .history import HISTORIES, History
from .site import Site, Stage
from .tools import Side

# Installing takes CPU time, while a history mostly waits.
PARALLEL_INSTALLS = 6
PARALLEL_HISTORIES = 64
# On a slow machine, that many overload the server until the operators lose their Leases. A repeat must not fail alike.
PARALLEL_REPEATS = 16


@dataclass
class Play:
    history: History
    site: Site
    folder: Path
    # Why the history has not reached its end.
    failure: str = ""

    def install(self) -> None:
        self.folder.mkdir(parents=True)
        self._attempt(self.site.install)

    def run(self) -> None:
        if not self.failure:
            self._attempt(self._steps)
        (self.folder / "observations.json").write_text(json.dumps(self.site.observations, indent=1))

    def _steps(self) -> None:
        self.site.operator.start(self.site.first_side)
        self.history.steps(self.site)
        self.site.record("exit", self.site.operator.stop())

    def _attempt(self, action: Callable[[], None]) -> None:
        try:
            action()
        except Exception:
            self.failure = traceback.format_exc()
        finally:
            self.site.operator.stop(signal.SIGKILL)


def play(names: list[str], old: Side, new: Side, folder: Path, slowdown: int) -> dict[str, tuple[Play, Play]]:
    """Returns the old and the new side's play of each history. Their logs and observations go to `folder`."""
    with TemporaryDirectory() as data, closing(Cluster(Path(data))) as cluster:
        stage = Stage(cluster, old, slowdown)
        plays: list[Play] = []

        def add(name: str, side: Side, role: str) -> Play:
            site = Site(stage, f"site{len(plays):03}", HISTORIES[name].setup, side, folder / name / role)
            plays.append(Play(HISTORIES[name], site, folder / name / role))
            return plays[-1]

        pairs = {name: (add(name, old, "old"), add(name, new, "new")) for name in names}
        with ThreadPoolExecutor(PARALLEL_INSTALLS) as pool:
            list(pool.map(Play.install, plays))
        cluster.start_controllers()
        with ThreadPoolExecutor(PARALLEL_HISTORIES if slowdown == 1 else PARALLEL_REPEATS) as pool:
            list(pool.map(Play.run, plays))
        return pairs
