"""Reads what is needed to judge the keys of a restored table, and those of its parents."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any

from hasteward import EngineContext, RestoreSource, RunFailed, download
from hasteward_sql.comparison.replaced_keys import (
    KeyDoubts,
    ReadRows,
    Referrer,
    RowSetFacts,
    TakeLines,
    find_key_doubts,
    find_parent_doubts,
    not_checked,
)
from hasteward_sql.comparison.tables import Column, Table, TableName
from hasteward_sql.postgresql.collect.client import (
    Login,
    psql,
    query,
    query_all,
    read_only_session,
    without_prompt,
)
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, printable
from hasteward_sql.postgresql.facts.long_rows import RowAbridger
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.facts.table.related_objects import WholeTable
from hasteward_sql.postgresql.restore.rows.reader import RowReader
from hasteward_sql.postgresql.restore.rows.values import fold_of
from hasteward_sql.postgresql.restore.table.existing_table import FAMILY, ExistingTable, read_existing

#: the comment on a table of kept rows that tells an undo what the restore has found
_REUSED = "Keys of these rows may stand for other rows in the live table."
_KEYS = """
SELECT json_build_object(
 'unique', array(SELECT json_agg(json_build_array(attname, attnotnull) ORDER BY place)
   FROM pg_index, unnest(indkey[0:indnkeyatts - 1]) WITH ORDINALITY k(number, place), pg_attribute
   WHERE indrelid = {oid} AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
     AND (attrelid, attnum) = (indrelid, number)
   GROUP BY indexrelid, indisprimary ORDER BY NOT indisprimary, indexrelid),
 'sequences', (SELECT coalesce(json_object_agg(attname, seqrelid::regclass::text), '{{}}')
   FROM pg_attribute, pg_sequence WHERE attrelid = {oid} AND has_table_privilege(seqrelid, 'SELECT')
     AND seqrelid IN (
       SELECT objid FROM pg_depend WHERE deptype = 'i' AND classid = 'pg_class'::regclass
         AND (refclassid, refobjid, refobjsubid) = (classid, attrelid, attnum)
       UNION SELECT refobjid FROM pg_depend JOIN pg_attrdef d ON (d.tableoid, d.oid) = (classid, objid)
         WHERE (adrelid, adnum, refclassid) = (attrelid, attnum, 'pg_class'::regclass))))
"""
#: Spells values as pg_dump does. Planning a query would call the functions in a table's indexes, which a
#: superuser must not run; COPY does not. A locked table is not waited for, because this only makes a note.
_COPY = f"""
SET statement_timeout = 0; SET lock_timeout = '2s'; SET row_security = off;
SET extra_float_digits = 3; SET bytea_output = hex;
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT format('COPY %s (%s) TO STDOUT', oid::regclass, {{columns}}) FROM pg_class
WHERE oid IN ({FAMILY}) AND relkind = 'r' \\gexec
COMMIT;
"""


def doubts_of_restore(
    context: EngineContext, login: Login, table: ExistingTable, source: RestoreSource
) -> KeyDoubts:
    """Return the doubts about the keys of `table`, if it gets the rows that it has in `source`."""
    sides = _Sides(context, login, table)
    return sides.doubts(partial(sides.read_backup, source))


def doubts_of_parents(
    context: EngineContext, login: Login, database: str, whole: WholeTable | None, source: RestoreSource
) -> KeyDoubts:
    """Return the doubts about the parents of a table: the other tables to which its foreign keys refer.

    The restore takes the rows of the table `whole` from `source`, but leaves its parents as they are. If a
    parent's key stands for another row by now, the restored rows get the wrong parent.

    `whole` is None if the table is restored as a copy, which has no foreign keys.
    """
    if whole is None:
        return KeyDoubts()
    doubts = []
    for parent_name, foreign_keys in _keys_by_parent(whole, source, database).items():
        try:
            live_parent = read_existing(context, login, database, parent_name)
        except RunFailed as error:
            doubts.append(not_checked(str(parent_name), error))
            continue
        if live_parent:
            parent_sides = _Sides(context, login, live_parent)
            parent_doubts = find_parent_doubts(
                str(parent_name),
                parent_sides.describe,
                dumped=partial(parent_sides.read_backup, source),
                live=parent_sides.read_live,
                children=foreign_keys,
            )
            doubts.append(parent_doubts)
    notes = KeyDoubts().including(doubts).notes
    return KeyDoubts(tuple(printable(notes)))


def _keys_by_parent(
    whole: WholeTable, source: RestoreSource, database: str
) -> dict[QualifiedName, list[Referrer]]:
    """Return the foreign keys from a restored table and its partitions into other tables, by their parent."""
    keys_by_parent: dict[QualifiedName, list[Referrer]] = defaultdict(list)
    for link in whole.links:
        child, parent = link.table, link.other
        is_foreign_key = bool(link.columns)
        leads_outside = child in whole.objects and parent not in whole.objects
        if is_foreign_key and leads_outside:
            child_columns, parent_columns = zip(*link.columns, strict=True)
            read_child = partial(_read_dumped, source, database, tuple(child))
            keys_by_parent[parent].append(Referrer(str(child), child_columns, parent_columns, read_child))
    return keys_by_parent


def doubts_of_undo(
    context: EngineContext, login: Login, table: ExistingTable, kept: QualifiedName
) -> KeyDoubts:
    """Return the doubts about the keys of `table`, if it gets the rows of the table `kept` back."""
    sides = _Sides(context, login, table)
    is_marked = (
        f"SELECT to_json(obj_description({kept.oid}, 'pg_class') IS NOT DISTINCT FROM {literal(_REUSED)})"
    )
    was_reused = query(context, login, is_marked, database=table.database)
    return sides.doubts(partial(sides.read_kept, kept), was_reused=was_reused)


def record_sql(doubts: KeyDoubts, kept: QualifiedName) -> str:
    """Return the SQL that marks the table `kept` for `doubts_of_undo`, if keys were reused."""
    return f"COMMENT ON TABLE {kept.sql} IS {literal(_REUSED)};\n" if doubts.is_reused else ""


def _read_dumped(
    source: RestoreSource, database: str, name: TableName, take: TakeLines
) -> Mapping[TableName, Table]:
    """Pass on the rows that the table `name` has in the backup, and return all tables of its database."""

    def take_rows(table: TableName, lines: bytes) -> None:
        take(reader.columns_of(table), lines)

    reader = RowReader(database, take_rows, lambda table: table == name, standalone=name)
    for section, chunks in source.read([f"database:{database}"]):
        reader.begin(section.kind, section.name)
        for chunk in chunks:
            reader.write(chunk)
    tables = reader.finish(catalog_of(source.manifest))
    if name not in tables or tables[name].unread:
        raise RunFailed("the backup lacks its rows, or they cannot be told from those of other tables")
    return tables


@dataclass(frozen=True)
class _Sides:
    """Reads the live rows of `table`, and those that replace them."""

    context: EngineContext
    login: Login
    table: ExistingTable

    def doubts(self, incoming: ReadRows, *, was_reused: bool = False) -> KeyDoubts:
        """Compare the `incoming` rows with the live rows. The names in the notes are valid UTF-8."""
        name = str(self.table.name)
        doubts = find_key_doubts(
            name, self.describe, incoming=incoming, live=self.read_live, was_reused=was_reused
        )
        return replace(doubts, notes=tuple(printable(doubts.notes)))

    def describe(self) -> Table:
        """Return the live table's stored columns and its unique keys on these."""
        columns = [
            Column(column.name, column.type, fold=fold_of(column.type, ignores_case=False))
            for column in self.table.columns
            if not column.is_generated
        ]
        keys = []
        nullable_keys = []
        for index in self._catalog["unique"]:
            key = tuple(name for name, _ in index)
            if not set(key) <= set(self._stored_columns):
                continue
            if all(is_not_null for _, is_not_null in index):
                keys.append(key)
            else:
                nullable_keys.append(key)
        return Table(tuple(self.table.name), tuple(columns), tuple(keys), tuple(nullable_keys))

    def read_live(self, take: TakeLines) -> RowSetFacts:
        """Pass on the live rows, and return the table's counters and the foreign keys into it."""
        self._copy(self.table.name, self._stored_columns, take)
        sequences = self._catalog["sequences"]
        queries = [f"SELECT last_value::numeric + is_called::int FROM {name}" for name in sequences.values()]
        numbers = (
            query_all(self.context, self.login, queries, database=self.table.database) if queries else []
        )
        referrers = []
        for link in self.table.links:
            if link.table != self.table.name:
                own, referred = zip(*link.columns, strict=True)
                referrers.append(self._referrer(link.table, own, referred))
        return RowSetFacts(dict(zip(sequences, numbers, strict=True)), referrers)

    def read_kept(self, kept: QualifiedName, take: TakeLines) -> RowSetFacts:
        """Pass on the rows that an earlier run has replaced."""
        self._copy(kept, self._stored_columns, take)
        return RowSetFacts()

    def read_backup(self, source: RestoreSource, take: TakeLines) -> RowSetFacts:
        """Pass on the table's rows in the backup, and return the counters and foreign keys that it had."""
        name: TableName = tuple(self.table.name)
        tables = _read_dumped(source, self.table.database, name, take)
        referrers = []
        for child in tables.values():
            for key in child.foreign_keys:
                if key.parent == name and child.name != name:
                    child_name = QualifiedName(*child.name)
                    referrers.append(self._referrer(child_name, key.columns, key.parent_columns))
        return RowSetFacts({column.name: column.next_number for column in tables[name].columns}, referrers)

    @cached_property
    def _catalog(self) -> Mapping[str, Any]:
        """The table's `unique` indexes, and by column the `sequences` that the login may read."""
        sql = _KEYS.format(oid=self.table.oid)
        facts: Mapping[str, Any] = query(self.context, self.login, sql, database=self.table.database)
        return facts

    @property
    def _stored_columns(self) -> list[str]:
        return [column.name for column in self.table.columns if not column.is_generated]

    def _referrer(
        self, child: QualifiedName, columns: tuple[str, ...], referred: tuple[str, ...]
    ) -> Referrer:
        return Referrer(str(child), columns, referred, partial(self._copy, child, columns))

    def _copy(self, name: QualifiedName, columns: Sequence[str], take: TakeLines) -> None:
        """Pass on these columns of a table and its partitions. A table that does not exist has no rows."""
        login = self.login
        listed = literal(", ".join(map(identifier, columns)))
        script = read_only_session(login, 0) + ANY_BYTES + _COPY.format(oid=name.oid, columns=listed)
        abridger = RowAbridger()

        def write(data: bytes | memoryview) -> None:
            if rows := abridger.feed(bytes(data)):
                take(columns, rows)

        argv = psql(self.context, login, self.table.database)
        what = f"the rows of {name}"
        try:
            download(
                self.context,
                login.place,
                argv,
                write,
                what=what,
                algorithm=login.algorithm,
                feed=login.feed + script,
            )
        except RunFailed as error:
            raise without_prompt(error) from error
