"""Checks differences against `corrections.toml`."""

import json
import tomllib
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from .compare import Difference
from .history import HISTORIES

FILE = Path(__file__).parent.parent / "corrections.toml"


@dataclass(frozen=True)
class Corrections:
    """The allowed differences from one release, by history."""

    release: str
    listed: dict[str, list[Difference]]

    @staticmethod
    def load(release: str) -> "Corrections":
        listed: dict[str, list[Difference]] = {}
        for entry in tomllib.loads(FILE.read_text()).get("correction", []):
            if entry["history"] not in HISTORIES or not entry["reason"]:
                raise ValueError(f"{FILE}: the entry for {entry['history']} needs an existing history and a reason")
            if entry["release"] == release:
                listed.setdefault(entry["history"], []).extend(Difference(*row) for row in entry["differences"])
        return Corrections(release, listed)

    def check(self, history: str, found: list[Difference]) -> list[str]:
        """Returns the lines that describe what is wrong, in the format of the file."""
        listed = self.listed.get(history, [])
        unlisted = [it for it in found if not any(matches(row, it) for row in listed)]
        stale = [row for row in listed if not any(matches(row, it) for it in found)]
        lines = [f"# {history}: listed, but not found: {json.dumps(row)}" for row in stale]
        if unlisted:
            lines += ["[[correction]]", f'release = "{self.release}"', f'history = "{history}"', 'reason = ""']
            lines += ["differences = [", *(f"    {json.dumps(it)}," for it in unlisted), "]"]
        return lines


def matches(row: Difference, found: Difference) -> bool:
    return fnmatchcase(found.observation, row.observation) and found.old == row.old and found.new == row.new
