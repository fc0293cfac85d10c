"""What a prune keeps after generated losses.

Run with a release and its own `tests/support`, this prints that release's `kept_after_losses.json`, or with
the argument ``alerts`` its `alerts_after_losses.json`.
"""

from __future__ import annotations

import json
import random
import sys
from typing import NamedTuple

from nightly_site import Site

SEEDS = 60
#: fewer than a pin lasts
NIGHTS = 14
_ROW_BYTES = 50


class Outcome(NamedTuple):
    """The numbers of the backups that stay, and for each backup its sizes and what its gaps name."""

    kept: list[int]
    sizes: list[dict[str, int]]
    alerts: list[list[str]]


def play(seed: int, *, prunes_nightly: bool = True) -> Outcome:
    """Change some tables or files at random every night, back up, and prune all but the last backup."""
    chance = random.Random(seed)  # noqa: S311  the same history for the same seed
    site = Site()
    # Every table gets other ids each night, by which all would be queues.
    site.server.has_keys = False
    are_files = seed % 2
    names = ["/a/x", "/a/y", "/a/z", "/b/x", "/b/y"] if are_files else ["a.x", "a.y", "a.z", "b.x", "b.y"]
    parts = {name: chance.choice([50, 3000, 20_000]) for name in names}
    made, sizes, alerts = [], [], []
    for night in range(NIGHTS):
        for name in chance.sample(names, chance.choice([0, 1, 1, 2, 4])):
            size = parts.pop(name, 0)
            size = chance.choice([0, 0, size * 7 // 10, size * 4 // 10, 50, 3000, 20_000, 90_000])
            parts.update({name: size} if size else {})
        if are_files:
            site.server.files = {"/a/keep": 100, "/b/keep": 100, **parts}
        else:
            _set_tables(site, parts, night)
        gaps = site.night().gaps
        # The gaps of 0.2.1 have no `losses`.
        named = [loss for gap in gaps for loss in getattr(gap, "losses", ())]
        alerts.append(sorted(f"{loss.container} {loss.name}" for loss in named))
        made.append(site.entries()[0].snapshot.time)
        sizes.append(dict(parts))
        if prunes_nightly or night == NIGHTS - 1:
            site.prune()
    return Outcome(sorted(made.index(entry.snapshot.time) for entry in site.entries()), sizes, alerts)


def _set_tables(site: Site, parts: dict[str, int], night: int) -> None:
    """Give the server these tables. A release that measures no tables gets only the databases' sizes."""
    tables: dict[str, dict[str, range]] = {"a": {}, "b": {}}
    for name, size in parts.items():
        database, table = name.split(".")
        first = ord(table) * 10**6 + night * 10**4
        tables[database][table] = range(first, first + size // _ROW_BYTES)
    site.server.databases = {name: 500 * (1 + len(own)) for name, own in tables.items()}
    if hasattr(site.server, "tables"):
        site.server.tables = tables
        return
    for name, own in tables.items():
        site.server.databases[name] += _ROW_BYTES * sum(map(len, own.values()))


if __name__ == "__main__":
    outcomes = [play(seed, prunes_nightly=False) for seed in range(SEEDS)]
    recorded = [outcome.alerts if "alerts" in sys.argv else outcome.kept for outcome in outcomes]
    json.dump(recorded, sys.stdout, separators=(",", ":"))
