"""Names the sequences that a restore or its undo may raise, for the plan.

The rule decides after the load. Before it, a small dump is read to find the sequences that are behind.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from hasteward import EngineContext, RestoreSource
from hasteward_sql.comparison.tables import SEPARATOR, TableName
from hasteward_sql.counters import CounterPosition, NumberRange, raise_notes, set_back_notes, widened
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.collect.client import Login, query, query_all
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import RaisedSequence
from hasteward_sql.postgresql.facts.table.links import Link
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.facts.table.related_objects import TableObjectKind, WholeTable
from hasteward_sql.postgresql.restore.model import DatabaseRestore

if TYPE_CHECKING:
    from hasteward_sql.postgresql.restore.rows.reader import RowReader

#: How much of a snapshot a plan reads for this, which takes about a second.
_MOST_BYTES = 16 * 1024 * 1024
_NUMBER_TYPES = ("smallint", "integer", "bigint", "numeric")
_SEQUENCE_KINDS = {TableObjectKind.SEQUENCE, TableObjectKind.SERIAL, TableObjectKind.IDENTITY}
_NAMES = """
SELECT to_json(array(SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class
 WHERE oid IN ({})))
"""


@dataclass(slots=True)
class _DumpedNumbers:
    """Reads a dump, and notes the range of each numeric column."""

    database: str
    reader: RowReader = field(init=False)
    ranges: dict[tuple[TableName, str], NumberRange | None] = field(default_factory=dict)

    def __post_init__(self) -> None:
        # It is slow to import, and the plan of a large database reads no rows.
        from hasteward_sql.postgresql.restore.rows.reader import RowReader

        self.reader = RowReader(self.database, self._take_rows, lambda _table: True)

    def _take_rows(self, table: TableName, lines: bytes) -> None:
        relation = self.reader.schema.relations[table]
        rows = [line.split(SEPARATOR) for line in lines[:-1].split(b"\n")]
        for name, values in zip(self.reader.columns_of(table), zip(*rows, strict=False), strict=False):
            if relation.column(name).type.startswith(_NUMBER_TYPES):
                self.ranges[table, name] = widened(self.ranges.get((table, name)), values)

    def range_of(self, table: TableName, column: str) -> NumberRange | None:
        """Return the numbers in a column; for a partition, those of its whole table."""
        return self.ranges.get((self.reader.schema.root_of(table), column))

    def lagging(self) -> set[str]:
        """Return the dump's sequences that are behind a column which they fill, or a foreign key into it."""
        schema = self.reader.schema
        lagging = set()
        for relation in schema.relations.values():
            fed = [(name, schema.column(relation, name)) for name in relation.columns]
            for key in relation.foreign_keys:
                if parent := schema.relations.get(key.parent):
                    referenced = [schema.column(parent, name) for name in key.parent_columns]
                    fed += zip(key.columns, referenced, strict=True)
            for name, column in fed:
                if column.counter and column.counter.may_be_behind(self.range_of(relation.name, name)):
                    lagging.add(column.counter.name)
        return lagging


def _read_numbers(source: RestoreSource, databases: Sequence[str]) -> dict[str, _DumpedNumbers]:
    """Read the dumps of as many `databases` as `_MOST_BYTES` allows.

    A standby's dump is left out, because the true values of its sequences are in another section.
    """
    manifest = source.manifest
    numbers = {}
    bytes_left = _MOST_BYTES
    for name in databases:
        section = manifest.section(f"database:{name}")
        if section and section.length <= bytes_left and not manifest.section(f"sequences:{name}"):
            bytes_left -= section.length
            numbers[name] = _DumpedNumbers(name)
    if numbers:
        for section, chunks in source.read([f"database:{name}" for name in numbers]):
            reader = numbers[section.name].reader
            reader.begin(section.kind, section.name)
            for chunk in chunks:
                reader.write(chunk)
    return numbers


def database_notes(source: RestoreSource, items: Sequence[DatabaseRestore]) -> list[str]:
    """Return the plan's note on the sequences that the restore of whole databases may raise."""
    counted = [item.dumped_as for item in items if (item.entry["counts"] or {}).get("sequences")]
    numbers = _read_numbers(source, counted)
    names = []
    for item in items:
        if item.dumped_as in numbers:
            names += [f"{name} of {item.name}" for name in numbers[item.dumped_as].lagging()]
        elif item.dumped_as in counted:
            names.append(f"any sequence of {item.name} that the backup has behind a key")
    return raise_notes(names)


@dataclass(frozen=True, slots=True)
class TableForecast:
    """The plan's notes on the sequences of one table of the live `database`."""

    context: EngineContext
    login: Login
    database: str

    def replacement_notes(self, source: RestoreSource, table: QualifiedName) -> list[str]:
        """Name the live sequences that are behind the rows which `table` has in the snapshot."""
        (feeding,) = self._feeding([table])
        numbers = self._numbers(source) if feeding else None
        return raise_notes(
            counter.name for column, counter in feeding if _lags(counter, numbers, table, column)
        )

    def unread_notes(self, table: QualifiedName) -> list[str]:
        """Name all live sequences of a `table` whose incoming rows are not known yet."""
        (feeding,) = self._feeding([table])
        return raise_notes(counter.name for _, counter in feeding)

    def dropped_notes(
        self, source: RestoreSource, whole: WholeTable, surviving: Sequence[QualifiedName]
    ) -> list[str]:
        """Name the sequences that may be behind a dropped table: its own, `surviving`, or its parents'."""
        table = whole.table.qualified
        own = [f"sequence {name}" for name, kind in whole.objects.items() if kind in _SEQUENCE_KINDS]
        keys = [link for link in whole.links if link.key]
        outgoing = [link for link in keys if link.table in whole.objects]
        parents = list(self._parents(outgoing))
        numbers = self._numbers(source) if own or parents else None
        # Live rows may refer to numbers that were given out after the backup.
        has_children = len(keys) > len(outgoing)
        if numbers and not has_children:
            own = sorted(numbers.lagging().intersection(own))
        behind = [counter.name for column, counter in parents if _lags(counter, numbers, table, column)]
        return raise_notes([*own, *behind, *(f"sequence {name}" for name in surviving)])

    def undo_notes(
        self, returning: QualifiedName | None, links: Sequence[Link], raised: Sequence[RaisedSequence]
    ) -> list[str]:
        """Name the sequences of the table whose kept rows return, if any, and those that were `raised`.

        `links` are the foreign keys that return with it.
        """
        names = []
        if returning:
            (feeding,) = self._feeding([returning])
            outgoing = [link for link in links if link.key]
            names = [counter.name for _, counter in (*feeding, *self._parents(outgoing))]
        set_back = []
        if raised:
            sql = _NAMES.format(", ".join(str(int(sequence.oid)) for sequence in raised))
            found = query(self.context, self.login, sql, database=self.database)
            set_back = [f"sequence {name}" for name in printable(found)]
        return raise_notes(set(names) - set(set_back)) + set_back_notes(set_back)

    def _numbers(self, source: RestoreSource) -> _DumpedNumbers | None:
        return _read_numbers(source, [self.database]).get(self.database)

    def _feeding(self, tables: Sequence[QualifiedName]) -> list[list[tuple[str, CounterPosition]]]:
        """For each live table, return the columns that hold a sequence's numbers, each with that sequence."""
        queries = [sequences.feeding_query(table.oid) for table in tables]
        answers = query_all(self.context, self.login, queries, database=self.database) if tables else []
        return [
            [
                (column, CounterPosition(f"sequence {printable(name)}", upcoming, step))
                for column, name, upcoming, step in rows
            ]
            for rows in answers
        ]

    def _parents(self, keys: Sequence[Link]) -> Iterator[tuple[str, CounterPosition]]:
        """Yield each column of these foreign keys that refers to the numbers of a live sequence."""
        for link, feeding in zip(keys, self._feeding([link.other for link in keys]), strict=True):
            own_columns = {referred: own for own, referred in link.columns}
            for referred, counter in feeding:
                if referred in own_columns:
                    yield own_columns[referred], counter


def _lags(
    counter: CounterPosition, numbers: _DumpedNumbers | None, table: QualifiedName, column: str
) -> bool:
    """Return whether a live sequence may be behind a dumped column. Without `numbers`, it may."""
    return numbers is None or counter.may_be_behind(numbers.range_of(tuple(table), column))
