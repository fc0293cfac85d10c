"""Play one history, and print the answers of hasteward and its faults."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path

from .histories import play
from .life import Life
from .moves import Move, Variant
from .real_postgresql import PROGRAMS
from .real_site import real_site
from .simulated_site import simulated_site

_TOOLS = Path(__file__).parents[2] / ".tools" / "bin"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.lives", description=__doc__)
    parser.add_argument("--real", action="store_true", help="play it on real servers")
    parser.add_argument("--postgresql", type=int, choices=list(PROGRAMS), default=15, help="the real version")
    parser.add_argument("variant", type=Variant, choices=list(Variant))
    parser.add_argument("moves", type=Move, choices=list(Move), nargs="+", metavar="move")
    arguments = parser.parse_args()
    if arguments.real:
        os.environ["PATH"] = f"{_TOOLS}{os.pathsep}{os.environ['PATH']}"
        with real_site(arguments.variant, arguments.postgresql) as site:
            return _show(play(site, arguments.moves))
    return _show(play(simulated_site(arguments.variant), arguments.moves))


def _show(life: Life) -> int:
    for question, answer in life.answers:
        print(f"{question}: {answer}")
    for fault in life.faults:
        print(f"FAULT: {fault}")
    return 1 if life.faults else 0


if __name__ == "__main__":
    sys.exit(main())
