"""Compares the behaviour of two sides. Exit: 0 passed, 1 failed, 2 usage, 3 a tool or a commit is missing."""

import argparse
import re
import shutil
import sys
import tempfile
import time
from pathlib import Path

from . import histories, tools  # noqa: F401 (importing the histories registers them)
from .compare import differences
from .corrections import Corrections
from .history import HISTORIES
from .play import Play, play


def main() -> int:
    parser = argparse.ArgumentParser("checks/differential/run", description=__doc__)
    sides = "a commit, `tree`, or NAME=FILE for programs that are already built"
    parser.add_argument("old", nargs="?", default=tools.last_release(), help=f"{sides} (default: %(default)s)")
    parser.add_argument("new", nargs="?", default=tools.TREE, help="the same (default: %(default)s)")
    parser.add_argument("--only", metavar="REGEX", default="", help="play the histories whose names match")
    parser.add_argument("--once", action="store_true", help="do not play a failed history again")
    parser.add_argument("--keep", action="store_true", help="keep the logs and observations even if all pass")
    arguments = parser.parse_args()

    tools.check_machine()
    old = tools.build(arguments.old)
    new = tools.build(arguments.new)
    corrections = Corrections.load(old.name) if new.name == tools.TREE else Corrections(old.name, {})
    names = [name for name in HISTORIES if re.search(arguments.only, name)]
    if not names:
        parser.error(f"no history matches {arguments.only}")

    folder = Path(tempfile.mkdtemp(prefix="differential-"))
    failed = compare(names, old, new, corrections, folder / "first", slowdown=1)
    if failed or arguments.keep:
        print(f"# The logs and observations are in {folder}")
    else:
        shutil.rmtree(folder)
    if failed and not arguments.once:
        # No condition shows that nothing more will happen, so a stalled machine can cause an early snapshot.
        print("# Playing the failed histories again, with longer waits. This result counts.")
        failed = compare(failed, old, new, corrections, folder / "second", slowdown=2)
    return 1 if failed else 0


def compare(
    names: list[str], old: tools.Side, new: tools.Side, corrections: Corrections, folder: Path, slowdown: int
) -> list[str]:
    """Prints the problems of each history, and returns the names of those that have any."""
    started = time.monotonic()
    failed = []
    for name, pair in play(names, old, new, folder, slowdown).items():
        if lines := problems(name, *pair, corrections):
            print(*lines, "", sep="\n")
            failed.append(name)
    counts = f"{len(names) - len(failed)} histories passed, {len(failed)} failed"
    print(f"# {old.name} against {new.name}, {time.monotonic() - started:.0f} s: {counts}", *failed, sep="\n#   ")
    return failed


def problems(name: str, old: Play, new: Play, corrections: Corrections) -> list[str]:
    failures = [f"# {name} on {it.site.side.name}: {line}" for it in [old, new] for line in it.failure.splitlines()]
    violations = [f"# {name}: {line}" for line in old.site.violations + new.site.violations]
    found = list(differences(old.site.observations, new.site.observations))
    return violations + (failures or corrections.check(name, found))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except tools.Missing as error:
        print(error)
        sys.exit(3)
