"""What the shortest commands cost hasteward's own process. Triage reads a cluster of three in the lab."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator
from functools import partial

import postgresql_server
from measure import hasteward, run
from page import Row, parsed, parser_for, report, table
from peers import Way, in_turn


def rows(options: argparse.Namespace) -> Iterator[Row]:
    starts = {
        "`python -c pass`": Way(partial(run, [sys.executable, "-c", "pass"])),
        "`hasteward --help`": Way(partial(run, ["hasteward", "--help"])),
    }
    for command, taken in in_turn(starts, options).items():
        yield command, f"{taken.wall:.2f}", f"{taken.cpu:.2f}"
    with postgresql_server.started("lab") as server:
        triage = partial(hasteward, "triage", *server.where, **server.stored.at("none"), **server.variables)
        for command, taken in in_turn({"`hasteward triage`, three members": Way(triage)}, options).items():
            yield command, f"{taken.wall:.2f}", f"{taken.own_cpu:.2f}"


if __name__ == "__main__":
    options = parsed(parser_for(__doc__))
    report(table(("", "seconds", "CPU seconds of that process"), rows(options)), options)
