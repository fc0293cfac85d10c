"""Lists, as comments at the end of the script, the lost rows that a reused key keeps from being put back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import counted
from hasteward_sql.comparison.dialect import Dialect
from hasteward_sql.comparison.repairs import TableRepair
from hasteward_sql.long_values import ReadValue

_OPENING = (
    "The rows below are NOT put back: their key, or that of their parent, may belong to another row now.",
    "To get one back, insert it under a new key, and give its children that key. Time stamps are in UTC.",
)


def rows_for_review(
    dialect: Dialect, repairs: Sequence[TableRepair], read_value: ReadValue
) -> Iterator[bytes]:
    """Yield comment lines with the snapshot's values of these rows, one row on each line."""
    repairs = [repair for repair in repairs if repair.for_review]
    if not repairs:
        return
    yield b"\n"
    yield from map(_comment, _OPENING)
    for repair in repairs:
        pair = repair.table.pair
        yield b"--\n"
        yield _comment(f"{counted(repair.for_review, 'lost row')} of {dialect.shown(repair.table.name)}")
        yield _comment(f"Columns: {', '.join(pair.names)}")
        for row in repair.rows_for_review():
            yield b"-- ("
            yield from dialect.literals(pair.newer.name, pair.names, row, read_value)
            yield b"),\n"


def _comment(text: str) -> bytes:
    """Return `text` as an SQL comment that a line break in a name cannot end."""
    visible = "".join(character if character.isprintable() else "?" for character in text)
    return f"-- {visible}\n".encode()
