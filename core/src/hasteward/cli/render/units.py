"""Format times and tables, and wrap long lines."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime

from hasteward.cli.paint import width, without_colours
from hasteward.domain.suggestion import CommandHint, Hint, commands_in
from hasteward.domain.units import duration, size

_RFC_3339 = re.compile(r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)\b")
#: the label of a line that holds a command to paste
COMMAND_LABEL = re.compile(r"\s*(?:next|Get it back|Look at it|Undo it|the way back): ")
_GAP = re.compile(r"\S {2,}(?=\S)")
_WORD = re.compile(r"\s*\S+")
#: the same format as in plans
seconds = duration


class Verbatim(str):
    """A line of an answer with names in it, which no wrapping or formatting of times may change."""

    __slots__ = ()


def signed(count: int) -> str:
    """Format a change in size: ``+1.4 GiB``, ``-12 B``."""
    return f"{'-' if count < 0 else '+'}{size(abs(count))}"


def moment(when: datetime) -> str:
    """Format a time as ``2026-11-21 11:39:15 UTC``. Always UTC, so that all logs can be compared."""
    return when.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def readable(text: str) -> str:
    """Rewrite the RFC 3339 times in a text in the format of `moment`. Its commands stay as they are."""
    if commands_in(text):
        return Hint(*(part if isinstance(part, CommandHint) else readable(part) for part in Hint(text).parts))
    return _RFC_3339.sub(lambda match: _reformat_timestamp(match[0]), text)


def _reformat_timestamp(stamp: str) -> str:
    try:
        return moment(datetime.fromisoformat(stamp))
    except ValueError, OverflowError:
        return stamp  # not a valid time


def wrapped(line: str, columns: int) -> list[str]:
    """Wrap a line between words, for a terminal that is `columns` wide. Commands to paste are not wrapped.

    A table row continues below its last cell that starts in the left 70 % of the terminal. Any other line
    continues with two more spaces of indentation.
    """
    if isinstance(line, Verbatim) or width(line) <= columns or commands_in(line) or COMMAND_LABEL.match(line):
        return [line]
    column_starts = [gap.end() for gap in _GAP.finditer(without_colours(line))]
    starts_with_room = [start for start in column_starts if start <= columns * 0.7]
    hanging_indent = len(line) - len(line.lstrip()) + 2
    indent = " " * max([*starts_with_room, hanging_indent])
    pieces = [""]
    for word in _WORD.findall(line):
        if pieces[-1].strip() and width(pieces[-1] + word) > columns:
            pieces.append(indent + word.lstrip())
        else:
            pieces[-1] += word
    return pieces


def table(header: Sequence[str], rows: Sequence[Sequence[str]], right: Sequence[str] = ()) -> list[str]:
    """Format a table with columns two spaces apart. The columns named in `right` are aligned to the right."""
    lines = [header, *rows]
    columns = []
    for index, title in enumerate(header):
        cells = [line[index] for line in lines]
        columns.append(_aligned(cells, str.rjust if title in right else str.ljust))
    return ["  ".join(cells).rstrip() for cells in zip(*columns, strict=True)]


def _aligned(cells: Sequence[str], justify: Callable[[str, int], str]) -> Iterator[str]:
    """Pad the cells of a column to the same width on a terminal."""
    widths = list(map(width, cells))
    widest = max(widths)
    return (justify(cell, len(cell) + widest - own) for cell, own in zip(cells, widths, strict=True))
