"""The command line. Exits 0 if every setup passes, 1 if one fails, and 3 if a tool is missing."""

import argparse
import re
import shutil
import sys
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from runner.tools import Missing

from . import programs
from .setups import SETUPS, Setup
from .site import Site, make_keys


def run(name: str, setup: Setup, root: Path) -> bool:
    try:
        with Site(root / name, root / "keys") as site:
            print(f"passed  {name}\n{setup(site)}")
        return True
    except Exception:
        print(f"FAILED  {name}\n{traceback.format_exc()}")
        return False


def main() -> int:
    parser = argparse.ArgumentParser(prog="run", epilog="setups: " + ", ".join(SETUPS))
    parser.add_argument("--only", metavar="REGEX", default="", help="run the setups whose names match")
    parser.add_argument("--jobs", type=int, default=4, help="how many setups run at once (default: 4)")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a run that passes")
    options = parser.parse_args()
    names = [name for name in SETUPS if re.search(options.only, name)]
    if not names:
        parser.error(f"no setup matches {options.only}")
    try:
        programs.install()
    except Missing as missing:
        print(missing)
        return 3
    root = Path(tempfile.mkdtemp(prefix="planes-"))
    make_keys(root / "keys")
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda name: run(name, SETUPS[name], root), names))
    if all(results) and not options.keep:
        shutil.rmtree(root)
    else:
        print(f"the logs are in {root}")
    return 0 if all(results) else 1


sys.exit(main())
