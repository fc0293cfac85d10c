"""Carries out the hook `compare_rows`: loads both sides, compares them, and writes the script."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, filterfalse

from hasteward import (
    ComparedTable,
    CompareOptions,
    EngineContext,
    PhaseStarted,
    RestoreSource,
    RowComparison,
    TableNote,
    counted,
)
from hasteward_sql.comparison import report
from hasteward_sql.comparison.conflicts import Conflicts
from hasteward_sql.comparison.dialect import Dialect, LiveDump, Needs, Script, TableScript
from hasteward_sql.comparison.differences import Differences
from hasteward_sql.comparison.loading import Loader, StoredRows, dump_size, read_snapshot
from hasteward_sql.comparison.pairs import TablePair
from hasteward_sql.comparison.repairs import TableRepair
from hasteward_sql.comparison.review import rows_for_review
from hasteward_sql.comparison.scope import Relations, Scope, resolve
from hasteward_sql.comparison.storage import NoSpace, Storage, open_storage
from hasteward_sql.comparison.tables import Table, TableName

Tables = Mapping[TableName, Table]

#: The live dump leaves out a few large tables that are not needed. Each is an argument of the dump program.
_MOST_SKIPPED = 20
_WORTH_SKIPPING = 1024 * 1024
#: Up to this size, storing the rows of all tables costs less than reading the dump twice.
_SMALL_DUMP = 32 * 1024 * 1024
#: how many times its size a dump's rows may take in the storage, as ``ä`` in UTF-8 or bytes in hexadecimal
_GROWTH = 3


def compare_rows(
    context: EngineContext,
    dialect: Dialect,
    source: RestoreSource,
    options: CompareOptions,
    live_dump: LiveDump,
) -> RowComparison:
    """Compare `source` with the backup `options.against`, or else with what `live_dump` writes.

    The rows of both sides are kept in a temporary file. If `options.script` is set, it receives the SQL that
    puts the snapshot's missing rows back.
    """
    with open_storage() as storage:
        rows = StoredRows(storage)
        context.reporter.emit(PhaseStarted("read", f"reading {_described(source)}"))
        unrelated = Counter[TableName]()
        if options.tables and not _is_cheap_to_store(storage, dump_size(dialect, source)):
            unrelated = _unrelated_tables(context, dialect, source, options)
        loader = Loader(dialect, rows, rows.older, wants_rows=lambda table: table not in unrelated)
        older = read_snapshot(context, dialect, source, loader)
        scope = resolve(dialect, older, options)
        for table in filterfalse(scope.compares, older):
            unrelated[table] += rows.size(table)
            rows.discard(table)

        loader = Loader(dialect, rows, rows.newer, wants_rows=scope.compares)
        if options.against is None:
            context.reporter.emit(PhaseStarted("read", f"reading the live database {options.database}"))
            proof = live_dump(loader, Needs(_tables_to_skip(older, unrelated), only=scope.related))
            newer = loader.finish(proof.catalog)
        else:
            context.reporter.emit(PhaseStarted("read", f"reading {_described(options.against)}"))
            newer = read_snapshot(context, dialect, options.against, loader)

        context.reporter.emit(PhaseStarted("compare", "comparing the rows"))
        comparison = Comparison(dialect, rows, scope, older=older, newer=newer)
        result = comparison.result()
        if options.script is not None:
            tables = comparison.table_scripts()
            script = Script(
                database=options.database,
                comments=(*_comments(context, source, options, result.tables), *_overview(dialect, tables)),
                tables=tables,
                # rows go on changing after a second backup, and comparing again would not help
                checks_whole_rows=options.against is None,
                read_value=storage.read_value,
            )
            for piece in chain(dialect.write_script(script), comparison.rows_for_review()):
                options.script.write(piece)
        return result


class Comparison:
    """Compares the stored `rows`, and decides which of them are put back."""

    def __init__(
        self, dialect: Dialect, rows: StoredRows, scope: Scope, *, older: Tables, newer: Tables
    ) -> None:
        """Run the whole comparison: find the differing rows, then the conflicts, then each table's repair.

        `older` has the table definitions of the snapshot, and `newer` those of the live data or second
        backup.
        """
        self._dialect = dialect
        self._rows = rows
        self._scope = scope
        self._older = older
        self._newer = newer
        self._relations = Relations([*older.values(), *newer.values()])
        shared = [name for name in older if name in newer and scope.compares(name)]
        tables = self._find_differences(shared)
        conflicts = Conflicts(rows.storage, scope, tables, uncompared=shared - tables.keys())
        conflicts.find(self._relations)
        self._repairs = {name: TableRepair(rows.storage, conflicts, table) for name, table in tables.items()}

    def result(self) -> RowComparison:
        """Return the counts and notes of the tables that concern the user."""
        names = sorted(filter(self._is_reported, self._older.keys() | self._newer.keys()))
        # The tables for which --trust-key would let more rows be put back.
        doubted: set[TableName] = set()
        for repair in self._repairs.values():
            doubted.update(cause.table for cause in repair.left_out if cause.is_doubt)
            if repair.reused > repair.reused_and_updated:
                doubted.add(repair.table.name)
        suspect = [name for name, repair in self._repairs.items() if repair.reused or repair.suspects]
        return RowComparison(
            tables=tuple(map(self._report, names)),
            client=self._dialect.client(),
            doubted_keys=tuple(map(self._dialect.shown, sorted(doubted))),
            is_partial=bool(self._rows.given_up),
            suspect_keys=tuple(map(self._dialect.shown, sorted(suspect))),
        )

    def table_scripts(self) -> tuple[TableScript, ...]:
        """Return the inserts and updates of each table that has any, with parent tables before children."""
        names = [name for name, repair in self._repairs.items() if repair.inserts or repair.updates]
        return tuple(self._repairs[name].script() for name in self._relations.parents_first(names))

    def rows_for_review(self) -> Iterator[bytes]:
        """Yield the comments that end the script: the lost rows whose key may belong to another row now."""
        names = self._relations.parents_first(self._repairs)
        repairs = [self._repairs[name] for name in names]
        return rows_for_review(self._dialect, repairs, self._rows.storage.read_value)

    def _find_differences(self, names: Sequence[TableName]) -> dict[TableName, Differences]:
        """Compare the rows of these tables. Skip a table that was not read or runs out of temporary space."""
        rows, tables = self._rows, {}
        # the largest table frees the most space for the others
        for name in sorted(names, key=rows.size, reverse=True):
            if self._why_unread(name):
                continue
            pair = TablePair(self._older[name], self._newer[name], self._dialect.keeps_values)
            table = Differences(rows.storage, pair)
            try:
                table.find(rows.older[name], rows.newer[name], keep_equal_rows=self._passes_doubts_on(pair))
            except NoSpace as error:
                rows.give_up(name, error)
            else:
                tables[name] = table
        return tables

    def _passes_doubts_on(self, pair: TablePair) -> bool:
        """Return whether the table's equal rows must be kept for the search for conflicts.

        If customer 7 may be another customer now, an equal cart 7 may be another cart, and its missing items
        must not be put back. That concerns only tables with both parents and children, whose rows can be
        equal by chance: on diverged branches, or if they consist only of keys.
        """
        is_between = bool(pair.foreign_keys and self._relations.children[pair.newer.name])
        return is_between and (self._scope.is_branch or pair.has_only_keys)

    def _why_unread(self, name: TableName) -> TableNote | None:
        """Return the note that says why a table's rows are not available, or None if they are."""
        for side in (self._older, self._newer):
            if name in side and side[name].unread:
                return side[name].unread
        return self._rows.given_up.get(name)

    def _is_reported(self, name: TableName) -> bool:
        """Return whether the table appears in the result.

        A table that ``--table`` does not name is shown if rows return to it, or should but cannot.
        """
        if self._scope.asks_for(name) or name in self._rows.given_up:
            return True
        repair = self._repairs.get(name)
        if repair and repair.table.is_matched:
            return bool(repair.inserts or repair.updates or repair.left_out or repair.reused)
        # Its rows were not matched by key. It is shown if a cascade from a named table may have deleted some.
        may_lack_rows = repair is None or repair.table.missing > 0
        return may_lack_rows and name in self._scope.descendants

    def _report(self, name: TableName) -> ComparedTable:
        """Return the result for one table, which may be unread, dropped, newly created or compared."""
        shown = self._dialect.shown(name)
        if note := self._why_unread(name):
            return ComparedTable(shown, counts=None, notes=(note,))
        if name not in self._newer:
            return report.dropped_table(shown, self._rows.older[name].rows)
        if name not in self._older:
            return report.created_table(shown, self._rows.newer[name].rows)
        return report.compared_table(self._dialect, self._repairs[name], is_branch=self._scope.is_branch)


def _is_cheap_to_store(storage: Storage, size: int) -> bool:
    """Return whether a dump of `size` bytes is so small that the rows of unneeded tables do no harm."""
    try:
        storage.require_space(_GROWTH * size)
    except NoSpace:
        return False
    return size <= _SMALL_DUMP


@dataclass(frozen=True, slots=True)
class _Measurer:
    """The `ValueKeeper` that only adds the long values of a `table` to its size."""

    sizes: Counter[TableName]
    table: TableName

    def keep(self, piece: bytes) -> None:
        self.sizes[self.table] += len(piece)

    def name(self, stand_in: bytes) -> None:
        """Do nothing: the value is not needed again."""


def _unrelated_tables(
    context: EngineContext, dialect: Dialect, source: RestoreSource, options: CompareOptions
) -> Counter[TableName]:
    """Return the tables that no foreign key makes relevant to ``--table``, with the bytes of their rows.

    Their rows need not be stored. Finding them takes an extra pass over the snapshot, because a dump may
    define its foreign keys after all rows.
    """
    sizes = Counter[TableName]()

    def measure(table: TableName, lines: bytes) -> None:
        sizes[table] += len(lines)

    reader = dialect.reader(measure, lambda _table: True, partial(_Measurer, sizes))
    tables = read_snapshot(context, dialect, source, reader)
    for table in resolve(dialect, tables, options).related:
        del sizes[table]
    return sizes


def _tables_to_skip(older: Tables, unrelated: Counter[TableName]) -> list[TableName]:
    """Return the tables whose rows the live dump can omit: unread ones, then the largest unrelated ones.

    `unread` tables have no usable rows in the snapshot. `unrelated` has the bytes of the tables that
    ``--table`` does not need. The list is capped, because each table is an argument of the dump program.
    """
    unread = [name for name, table in older.items() if table.unread]
    large = [name for name, size in unrelated.most_common() if size >= _WORTH_SKIPPING]
    return (unread + large)[:_MOST_SKIPPED]


def _described(source: RestoreSource) -> str:
    """Return the snapshot's name for messages: its short ID and, where that is meaningful, its time."""
    if source.manifest.type == "diverged":
        # the manifest has the time at which captured files were dumped, which may be days later
        return f"diverged snapshot {source.snapshot_id[:8]}"
    return f"snapshot {source.snapshot_id[:8]} of {source.manifest.dated}"


def _comments(
    context: EngineContext, source: RestoreSource, options: CompareOptions, tables: Sequence[ComparedTable]
) -> Iterator[str]:
    """Yield the opening comments of the script: what was compared, and the notes of each table."""
    live = f"the live data of {context.run.started:%Y-%m-%dT%H:%M:%SZ}"
    yield f"Puts rows of {_described(source)} back into database {options.database}."
    yield f"The snapshot was compared with {_described(options.against) if options.against else live}."
    yield "Rows that were removed on purpose in between come back too, unless you strike them out."
    for table in tables:
        for note in table.notes:
            yield f"{table.name}: {note.text}"


def _overview(dialect: Dialect, tables: Sequence[TableScript]) -> Iterator[str]:
    """Yield the comments that tell a reviewer what the script does to each table."""
    if tables:
        yield ""
    for table in tables:
        name = dialect.shown(table.table.name)
        if table.insert_count:
            yield f"{name}: inserts {counted(table.insert_count, 'row')}"
        for group in table.updates:
            yield f"{name}: updates {', '.join(group.columns)} in {counted(group.count, 'row')}"
