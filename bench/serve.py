"""What `hasteward serve` takes for 100, 1,000 and 10,000 databases whose runs end at once: `make bench`.

usage: serve.py [--seconds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator
from datetime import UTC, datetime

from measure import keep, machine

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


def row(found: Cost) -> str:
    """A line of the table. On a machine that is busy with something else, everything begins later."""
    own = sum(count for name, count in found.calls.items() if name.startswith(_OWN) or "leases" in name)
    cells = (
        f"{found.clusters:,}",
        f"{found.ready:.0f} s",
        f"{found.mib:.0f} MiB",
        f"{found.processor:.0f} s",
        f"{(sum(found.calls.values()) - own) / found.clusters:.1f}",
        f"{own:,.0f}",
        f"{found.later_than(0.99):.1f} s" if found.late else "-",
        f"{max(0.0, os.getloadavg()[1] - (os.cpu_count() or 1)):.0f}",
    )
    return f"| {' | '.join(cells)} |"


def names(found: Cost) -> Iterator[str]:
    """Which requests they are."""
    yield ""
    yield f"The requests of an hour with {found.clusters:,} databases:"
    yield ""
    yield "| request | for each database |"
    yield "| --- | --- |"
    for name, count in sorted(found.calls.items(), key=lambda one: -one[1]):
        if count >= found.clusters / 100:
            yield f"| {name} | {count / found.clusters:.2f} |"


def main() -> None:
    """Print the page as it comes."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=240, help="how long each is watched (default: 240)")
    parser.add_argument("--write", action="store_true", help="update the tables in performance.md")
    chosen = parser.parse_args()
    lines: list[str] = []

    def tell(line: str) -> None:
        lines.append(line)
        print(line, flush=True)

    tell(f"Measured {datetime.now(UTC).date()} on {machine()}, for {chosen.seconds / 60:g} minutes each.\n")
    tell(f"| {' | '.join(COLUMNS)} |")
    tell("| --- " * len(COLUMNS) + "|")
    costs = []
    for clusters in CROWDS:
        costs.append(cost(clusters, chosen.seconds))
        tell(row(costs[-1]))
    for line in names(costs[-1]):
        print(line)
    if chosen.write:
        keep(__file__, lines)


if __name__ == "__main__":
    main()
