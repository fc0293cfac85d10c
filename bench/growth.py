"""Time and memory of a backup and a restore, for the large database and at ten times its size: `make bench`.

usage: growth.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import statistics
from collections.abc import Iterator
from datetime import UTC, datetime

import peers_mariadb
import peers_postgresql
from measure import Taken, hasteward, machine, page_of
from peers import Row
from run import table

FACTOR = 10


def rows(
    name: str, on: peers_postgresql.Server | peers_mariadb.Server, megabytes: int, rounds: int
) -> Iterator[Row]:
    """A row for the backup, and one for the restore."""
    sizes, times, memory = [], dict[str, list[float]](), dict[str, list[float]]()
    for size in (megabytes, megabytes * FACTOR):
        sizes.append(on.fill("large", size))
        taken: dict[str, list[Taken]] = {"backup": [], "restore": []}
        for _ in range(rounds):
            on.settle()
            taken["backup"].append(hasteward("backup", *on.where, **on.stored.fresh("ours")))
            on.drop()
            taken["restore"].append(hasteward(*on.ours(), **on.stored.at("ours")))
        for command, runs in taken.items():
            times.setdefault(command, []).append(statistics.median(one.wall for one in runs))
            memory.setdefault(command, []).append(max(one.mib for one in runs))
    for command, (short, long) in times.items():
        peaks = ", ".join(f"{mib:.0f} MiB" for mib in memory[command])
        yield (
            f"{name}, {command}",
            ", ".join(sizes),
            f"{short:.1f} s, {long:.1f} s",
            f"{long / short:.1f}",
            peaks,
        )


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page. MariaDB's size is that of the dump, which has no indexes."""

    def both() -> Iterator[Row]:
        with peers_postgresql.started("host", megabytes) as postgresql:
            yield from rows("PostgreSQL", postgresql, megabytes, rounds)
        with peers_mariadb.started("host", megabytes) as mariadb:
            yield from rows("MariaDB", mariadb, megabytes * 8 // 15, rounds)

    yield f"Measured {datetime.now(UTC).date()} on {machine()}; runs of each size: {rounds}."
    yield from table(("on one host", "sizes", "times", "time ratio", "peak memory"), both())


if __name__ == "__main__":
    page_of(__doc__, __file__, measured, megabytes=420, rounds=1)
