"""Time every feature against the plain tools, and print the worst ratios first.

Each row is also printed to standard error as soon as it is known.
"""

from __future__ import annotations

import argparse
import importlib
import shutil
import sys
from datetime import UTC, datetime
from pathlib import Path

import machine
import page
from trial import Size, Trial

#: Each module there has a function `comparisons`, which takes a `Trial`.
SUITES = sorted(file.stem for file in (Path(__file__).parent / "suites").glob("*.py"))
#: the programs of other tools that `make setup` does not install, and their Debian packages
PEERS = {"mydumper": "mydumper", "pt-table-sync": "percona-toolkit"}


def parsed() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--suite", action="append", choices=SUITES, help="only this one; may be repeated")
    parser.add_argument("--size", action="append", type=Size, choices=Size, help="large is ten times usual")
    parser.add_argument("--seed", type=int, default=1, help="draws other shapes of data (%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each tool (%(default)s)")
    parser.add_argument("--busy", action="store_true", help="do not wait until the machine is quiet")
    parser.add_argument("--write", action="store_true", help=f"put the usual size into {page.PAGE.name}")
    options = parser.parse_args()
    options.suite = options.suite or SUITES
    options.size = options.size or ([Size.USUAL] if options.write else list(Size))
    if options.write and (options.size != [Size.USUAL] or options.busy):
        parser.error("--write needs the usual size and a quiet machine")
    if missing := [package for program, package in PEERS.items() if not shutil.which(program)]:
        parser.error(f"other tools are missing: apt-get install {' '.join(missing)}")
    return options


def main() -> None:
    options = parsed()
    rows = []
    for size in options.size:
        trial = Trial(size, options.seed, options.rounds, options.busy)
        for suite in options.suite:
            for compared in importlib.import_module(f"suites.{suite}").comparisons(trial):
                rows.append(page.row(suite, compared))
                print(page.line(rows[-1]), file=sys.stderr)
    flags = f"--rounds {options.rounds} --seed {options.seed}"
    origin = f"`{flags}`: {datetime.now(UTC).date()}, {machine.description()}."
    page.show([*page.table(page.HEADS, page.worst_first(rows)), "", origin])
    if options.write:
        page.write(rows, options.suite, origin)


if __name__ == "__main__":
    main()
