"""Print tables, and put them on the performance page."""

from __future__ import annotations

import argparse
import shlex
import sys
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path

import machine

PAGE = Path(__file__).parents[1] / "docs" / "reference" / "performance.md"
#: Fewer runs are good enough for tuning, but not for the page.
PAGE_ROUNDS = 3
Row = tuple[str, ...]


def table(heads: Row, rows: Iterable[Row]) -> Iterator[str]:
    """Yield the lines of a table in Markdown, each as soon as it is known."""
    for cells in chain((heads, ("---",) * len(heads)), rows):
        yield f"| {' | '.join(cells)} |"


def parser_for(
    description: str | None, *, megabytes: int | None = None, has_table: bool = True
) -> argparse.ArgumentParser:
    """A parser with the options of every script that compares runs. `has_table` means on the page."""
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    if megabytes:
        parser.add_argument("--megabytes", type=int, default=megabytes, help="size of the data (%(default)s)")
    parser.add_argument("--rounds", type=int, default=PAGE_ROUNDS, help="runs of each tool (%(default)s)")
    parser.add_argument("--busy", action="store_true", help="do not wait until the machine is quiet")
    parser.set_defaults(write=False)
    if has_table:
        parser.add_argument("--write", action="store_true", help=f"update this script's table in {PAGE.name}")
    return parser


def parsed(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parse the command line. Figures that cannot be trusted are not written to the page."""
    options = parser.parse_args()
    if options.write and (options.busy or options.rounds < PAGE_ROUNDS):
        parser.error(f"--write needs a quiet machine and at least {PAGE_ROUNDS} rounds")
    return options


def show(lines: Iterable[str]) -> list[str]:
    """Print the lines as they come, and return them."""
    shown = []
    for line in lines:
        print(line, flush=True)
        shown.append(line)
    return shown


def report(lines: Iterable[str], options: argparse.Namespace, *, part: str = "") -> None:
    """Print the lines. With ``--write``, they replace the script's table, or the one marked with `part`."""
    shown = show(lines)
    if options.write:
        script = f"bench/{Path(sys.argv[0]).name}"
        arguments = [argument for argument in sys.argv[1:] if argument != "--write"]
        command = shlex.join(["python", script, *arguments])
        origin = f"`{command}`: {datetime.now(UTC).date()}, {machine.description()}."
        _replace(f"{script} {part}".strip(), [*shown, "", origin])


def _replace(mark: str, lines: Sequence[str]) -> None:
    begin, end = f"<!-- {mark} -->\n", "<!-- end -->\n"
    head, found, rest = PAGE.read_text(encoding="utf-8").partition(begin)
    if not found:
        sys.exit(f"{PAGE} has no table with the mark {begin}")
    _, tail = rest.split(end, 1)
    PAGE.write_text(head + begin + "\n".join(lines) + "\n" + end + tail, encoding="utf-8")
