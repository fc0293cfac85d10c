"""What the comparisons with the databases' own tools share: shapes of data, turns, and the critical path."""

from __future__ import annotations

import argparse
import heapq
import os
import statistics
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from measure import RATIO, hasteward, keep, machine, run

#: one large table with five indexes, a few middling ones, foreign keys; then the others, as they are named
SHAPES = ("large", "50 databases", "2,000 tables", "3 MB")
#: the shapes that are measured in each place by default; run.py, galera.py and small.py have the others
PLACES = {"host": ("large", "50 databases", "2,000 tables"), "lab": ("50 databases",)}
OURS = "hasteward"
CORES = (4, 16)
HEADS = ("", "against", "its time", OURS, RATIO)
Row = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Asked:
    """What the command line has asked for. `megabytes` is the size of the large shape."""

    megabytes: int
    rounds: int
    #: by place
    shapes: Mapping[str, Sequence[str]]
    #: for MariaDB: only the restore against myloader with a buffer pool of 1 GiB
    only_large_pool: bool = False


@dataclass(frozen=True, slots=True)
class Repositories:
    """A folder for the repositories of one comparison."""

    folder: Path

    def at(self, name: str) -> dict[str, str]:
        """The environment for the repository `name`, for restic and for us."""
        location = str(self.folder / name)
        return {
            "RESTIC_PASSWORD": "correct horse",
            "RESTIC_REPOSITORY": location,
            "HASTEWARD_BACKUPS_PATH": location,
            "XDG_STATE_HOME": str(self.folder),
            "RESTIC_CACHE_DIR": f"{self.folder}/cache",
        }

    def fresh(self, name: str) -> dict[str, str]:
        """The same, after it was made anew. All have one key, because restic adapts a new one to the load,
        and one earlier backup of a small file.
        """
        first, small = self.folder / "first", self.folder / "small"
        if not first.exists():
            small.mkdir()
            (small / "file").write_text("small")
            run(["restic", "init", "-q"], **self.at(name))
            where = ("-e", "standalone", "-c", "small", "--db-type", "files", "--via", "env")
            hasteward("backup", *where, f"--path={small}", **self.at(name))
            (self.folder / name).rename(first)
        run(["rm", "-rf", str(self.folder / name), f"{self.folder}/cache"])
        run(["cp", "-a", str(first), str(self.folder / name)])
        return self.at(name)


@contextmanager
def repositories() -> Iterator[Repositories]:
    """They are removed at the end."""
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as folder:
        yield Repositories(Path(folder))


def in_turn(
    what: str, ways: Mapping[str, Callable[[], float]], rounds: int, before: Callable[[], object]
) -> Iterator[Row]:
    """A row for each way but ours, from the medians. Each round starts with another way; `before` each run
    is not measured.
    """
    names = list(ways)
    taken: dict[str, list[float]] = {name: [] for name in names}
    for turn in range(rounds):
        first = turn % len(names)
        for name in names[first:] + names[:first]:
            before()
            taken[name].append(ways[name]())
    ours = statistics.median(taken.pop(OURS))
    for name, times in taken.items():
        theirs = statistics.median(times)
        yield what, name, f"{theirs:.2f} s", f"{ours:.2f} s", f"{theirs / ours:.2f}"


def side_by_side(seconds: Iterable[float], cores: int) -> float:
    """How long independent pieces take on so many cores, longest first."""
    ends = [0.0] * cores
    for piece in sorted(seconds, reverse=True):
        heapq.heapreplace(ends, ends[0] + piece)
    return max(ends)


def main(what: str, script: str, measured: Callable[[Asked], Iterable[str]], *, megabytes: int) -> None:
    """Measure as the command line asks, and with ``--write`` keep the lines as the script's part."""
    parser = argparse.ArgumentParser(description=what)
    parser.add_argument("--megabytes", type=int, default=megabytes, help="size of the large shape")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each way")
    parser.add_argument("--shape", action="append", choices=SHAPES, help="only this one; may be repeated")
    parser.add_argument("--place", action="append", choices=PLACES, help="only there")
    parser.add_argument(
        "--large-pool",
        action="store_true",
        help="MariaDB: only against myloader, with a buffer pool of 1 GiB",
    )
    parser.add_argument("--write", action="store_true", help="update the page of performance")
    chosen = parser.parse_args()
    shapes = {place: chosen.shape or PLACES[place] for place in chosen.place or PLACES}
    asked = Asked(chosen.megabytes, chosen.rounds, shapes, chosen.large_pool)
    head = (
        f"Measured {datetime.now(UTC).date()} on {machine()}; runs per tool: {asked.rounds};"
        f" restic compression: {os.environ.get('RESTIC_COMPRESSION', 'auto')};"
        f" load average at the start: {os.getloadavg()[0]:.1f}."
    )
    print(head, flush=True)
    lines = [head, *measured(asked)]
    if chosen.write:
        keep(script, lines)
