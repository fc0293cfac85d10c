"""Compare rows of the toy database. They have no key, and its script is the missing rows themselves."""

from __future__ import annotations

from collections import Counter

from hasteward.domain.errors import InvalidInput
from hasteward_commands.diff.port import ComparedTable, CompareOptions, RowComparison, RowCounts
from hasteward_testing.toy.tables import require_known, tables_of


class MemorySink:
    """A `DumpSink` that keeps its `data`."""

    def __init__(self) -> None:
        self.data = b""

    @property
    def position(self) -> int:
        """Bytes written so far."""
        return len(self.data)

    def write(self, data: bytes | memoryview) -> None:
        """Append bytes."""
        self.data += bytes(data)


def compare_dumps(source: bytes, other: bytes, options: CompareOptions) -> RowComparison:
    """Count, for each table, the rows that only one of two dumps has.

    The rows of `source` that `other` lacks are also written to `options.script`, if there is one.
    """
    require_known([options.database])
    source_tables = tables_of(source)
    other_tables = tables_of(other)
    names = sorted(source_tables.keys() | other_tables.keys())
    tables = []
    for name in options.tables or names:
        if name not in names:
            raise InvalidInput(f"there is no table {name}")
        source_rows = Counter(source_tables.get(name))
        other_rows = Counter(other_tables.get(name))
        missing = source_rows - other_rows
        new = other_rows - source_rows
        if options.script is not None:
            for values in missing.elements():
                options.script.write(f"{name} ".encode() + values + b"\n")
        counts = RowCounts(missing.total(), changed=None, new=new.total(), inserts=missing.total())
        tables.append(ComparedTable(name, counts))
    return RowComparison(tuple(tables), client=("toyinsert",))
