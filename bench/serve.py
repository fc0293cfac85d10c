"""What `hasteward serve` takes for 100, 1,000 and 10,000 databases whose runs end at once.

CPU time and requests are for an hour. Each database is backed up hourly, and triaged every 15 minutes.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator
from operator import itemgetter

from page import Row, show, table

from hasteward_lab.crowd.cost import Cost, cost

CROWDS = (100, 1_000, 10_000)
COLUMNS = (
    "databases",
    "ready after",
    "memory",
    "CPU time",
    "requests for each database",
    "other requests",
    "99 % of the backups begin within",
    "processes that wait for a core",
)
#: the operator asks for these however many databases there are
_OWN = ("watch ", "list back", "list database", "list boxes", "list jobs")


def row(found: Cost) -> Row:
    """A line of the table. On a machine that is busy with something else, everything begins later."""
    own = sum(count for name, count in found.calls.items() if name.startswith(_OWN) or "leases" in name)
    return (
        f"{found.clusters:,}",
        f"{found.ready:.0f} s",
        f"{found.mib:.0f} MiB",
        f"{found.processor:.0f} s",
        f"{(sum(found.calls.values()) - own) / found.clusters:.1f}",
        f"{own:,.0f}",
        f"{found.later_than(0.99):.1f} s" if found.late else "-",
        f"{max(0.0, os.getloadavg()[1] - (os.cpu_count() or 1)):.0f}",
    )


def request_rows(found: Cost) -> Iterator[Row]:
    for name, count in sorted(found.calls.items(), key=itemgetter(1), reverse=True):
        if count >= found.clusters / 100:
            yield name, f"{count / found.clusters:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=240, help="how long each is watched (%(default)s)")
    seconds = parser.parse_args().seconds
    costs = [cost(clusters, seconds) for clusters in CROWDS]
    show(table(COLUMNS, map(row, costs)))
    print()
    show(table(("request", f"for each of {CROWDS[-1]:,} databases"), request_rows(costs[-1])))


if __name__ == "__main__":
    main()
