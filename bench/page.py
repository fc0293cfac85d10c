"""Print tables, and put the benchmark's on the performance page."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator
from itertools import chain
from pathlib import Path

from trial import Comparison

PAGE = Path(__file__).parents[1] / "docs" / "reference" / "performance.md"
BEGIN, END = "<!-- bench/run.py -->\n", "<!-- end -->\n"
#: In a cell with two figures, the other tool's comes first.
HEADS = ("suite", "work", "against", "seconds", "speed", "after start", "CPU seconds", "processes", "MiB")
Row = tuple[str, ...]


def line(cells: Row) -> str:
    return f"| {' | '.join(cells)} |"


def table(heads: Row, rows: Iterable[Row]) -> Iterator[str]:
    """Yield the lines of a table in Markdown, each as soon as it is known."""
    return map(line, chain((heads, ("---",) * len(heads)), rows))


def show(lines: Iterable[str]) -> None:
    """Print the lines as they come."""
    for text in lines:
        print(text, flush=True)


def row(suite: str, compared: Comparison) -> Row:
    theirs, ours, after_start = compared.theirs, compared.ours, compared.speed_after_start
    return (
        suite,
        compared.work,
        compared.peer,
        f"{theirs.wall:.1f} / {ours.wall:.1f}",
        f"{compared.speed:.2f}",
        "" if after_start is None else f"{after_start:.2f}",
        f"{theirs.cpu:.1f} / {ours.cpu:.1f}" if ours.cpu else "",
        f"{theirs.processes:,.0f} / {ours.processes:,.0f}" if ours.processes else "",
        f"{ours.mib:.0f}" if ours.mib else "",
    )


def worst_first(rows: Iterable[Row]) -> list[Row]:
    """Runs that end within the time for a start come last."""

    def rank(cells: Row) -> tuple[float, float]:
        named = dict(zip(HEADS, cells, strict=True))
        return float(named["after start"] or math.inf), float(named["speed"])

    return sorted(rows, key=rank)


def write(rows: Iterable[Row], suites: Collection[str], origin: str) -> None:
    """Replace the rows of these suites on the page. Those without a figure after the start stay off it."""
    head, rest = PAGE.read_text(encoding="utf-8").split(BEGIN)
    old_table, tail = rest.split(END)
    old_lines = [text for text in old_table.splitlines() if text.startswith("|")][2:]
    old_rows = (tuple(cell.strip() for cell in text.split("|")[1:-1]) for text in old_lines)
    kept = [cells for cells in old_rows if cells[0] not in suites]
    measured = [cells for cells in rows if cells[HEADS.index("after start")]]
    lines = [*table(HEADS, worst_first(kept + measured)), "", origin]
    PAGE.write_text(head + BEGIN + "\n".join(lines) + "\n" + END + tail, encoding="utf-8")
