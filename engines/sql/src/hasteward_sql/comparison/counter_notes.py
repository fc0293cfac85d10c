"""Names the counters that the script may raise, because they are behind the rows that it puts back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import TableNote
from hasteward_sql.comparison.dialect import TableScript
from hasteward_sql.counters import NumberRange, raise_notes, widened


def counter_notes(script: TableScript) -> Iterator[TableNote]:
    """Yield the note on the counters of a table. The script decides when it is applied, by the rows then."""
    counters = {column.name: column.counter for column in script.columns if column.counter}
    ranges: dict[str, NumberRange | None] = dict.fromkeys(counters)
    if counters:
        for names, values in _written_rows(script):
            for name in counters.keys() & names:
                ranges[name] = widened(ranges[name], [values[names.index(name)]])
    behind = [counter.name for name, counter in counters.items() if counter.may_be_behind(ranges[name])]
    for text in raise_notes(behind):
        #: A counter may be behind the rows that come back. The SQL file raises it where necessary.
        yield TableNote("rows.counter", text)


def _written_rows(script: TableScript) -> Iterator[tuple[Sequence[str], Sequence[bytes]]]:
    """Yield the written columns of each row that is inserted or updated, and their values."""
    names = [column.name for column in script.columns]
    if script.insert_count:
        for insert in script.inserts():
            yield names, insert.values
    for group in script.updates:
        for update in group.rows():
            yield group.columns, update.restored
