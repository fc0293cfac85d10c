"""Follows, through a replay, the tables that may end up with other rows than they had. Pure.

Logged rows carry their values, so they spread no doubt. A logged statement computes its values again: if it
reads a table in doubt, all that it writes is in doubt.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from hasteward_sql.mysql.facts.manifest import LackingEntry
from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.recovery.parsing.defaults import VolatileDefaults
from hasteward_sql.mysql.recovery.parsing.programs import StoredPrograms
from hasteward_sql.mysql.recovery.parsing.session_variables import may_depend_on_session, session_dependency
from hasteward_sql.mysql.recovery.parsing.table_access import SERVER_SCHEMAS, ObjectName, TableAccess
from hasteward_sql.mysql.recovery.parsing.table_changes import (
    IF_EXISTS,
    TableChange,
    is_write,
    normalised,
    read_change,
)
from hasteward_sql.mysql.recovery.parsing.volatility import may_be_volatile
from hasteward_sql.mysql.recovery.scope import ReplayScope

_DROP = re.compile(
    rb"(?i)\bDROP\s+(?:PRIMARY\s+KEY\b|(?P<kind>INDEX|KEY|FOREIGN\s+KEY|CONSTRAINT|CHECK)\b"
    rb"\s*%b?(?P<name>%b)(?P<on_table>\s*ON\b)?)" % (IF_EXISTS, ANY_NAME)
)
_OF_KEYS = re.compile(rb"(?i)\b(?:INDEX|KEY|UNIQUE|REFERENCES)\b")
#: a clause of ALTER TABLE that changes nothing
_IDLE_CLAUSE = b"LOCK = DEFAULT "


@dataclass(frozen=True, slots=True)
class TableDoubt:
    """Why a recovered table may differ from the original. `reason` never quotes row data."""

    reason: str
    #: whether the backup is the cause, so that an older backup may avoid the doubt
    is_of_base: bool = False
    #: the columns that were filled anew; empty if any column may differ
    columns: frozenset[str] = frozenset()
    #: the indexes and constraints that are missing
    lacking: tuple[LackingEntry, ...] = ()
    #: whether the cause lies in a key of the table, which TRUNCATE does not change
    outlasts_rows: bool = False
    #: the table's name in the backup, if the backup has left out its rows
    lacks_rows_of: ObjectName | None = None

    def joined(self, later: TableDoubt) -> TableDoubt:
        """Merge a later doubt about the same table into this one.

        The later reason is added only if it names further missing keys (`lacking`). Empty `columns` mean that
        any column may differ, so the result has none unless both doubts name theirs.
        """
        also_lacking = [entry for entry in later.lacking if entry not in self.lacking]
        are_columns_known = self.columns and later.columns
        return replace(
            self,
            reason=f"{self.reason}; {later.reason}" if also_lacking else self.reason,
            columns=self.columns | later.columns if are_columns_known else frozenset(),
            lacking=(*self.lacking, *also_lacking),
            outlasts_rows=self.outlasts_rows or later.outlasts_rows,
            lacks_rows_of=self.lacks_rows_of or later.lacks_rows_of,
        )


@dataclass(slots=True)
class DoubtTracker:
    """Tracks which tables a replay may leave with wrong rows. It is fed the logged changes in order."""

    programs: StoredPrograms = field(default_factory=StoredPrograms)
    lower_case: bool = False
    defaults: VolatileDefaults = field(default_factory=VolatileDefaults)
    #: replaced, never changed, so that a caller can hold on to the doubts as of a commit
    doubts: Mapping[ObjectName, TableDoubt] = field(default_factory=dict)
    #: the names that tables have had, other than temporary tables
    permanent: set[ObjectName] = field(default_factory=set)
    #: the names that tables have had while they were in doubt
    ever_doubted: set[ObjectName] = field(default_factory=set)
    #: the tables that the log has named since the server's last start; None if it has not started again
    used_since_restart: set[ObjectName] | None = None
    #: whether a write was logged as a statement, so that `programs` matter
    has_statements: bool = False
    #: child and parent of the foreign keys that the log has created
    references: set[tuple[ObjectName, ObjectName]] = field(default_factory=set)
    #: old and new name of the tables that the log has renamed
    renames: set[tuple[ObjectName, ObjectName]] = field(default_factory=set)
    #: the tables whose indexes or foreign keys the log may have altered
    with_changed_keys: set[ObjectName] = field(default_factory=set)
    #: the tables of statements with `TableAccess.spares_parents`
    spared: set[ObjectName] = field(default_factory=set)
    #: the `doubted_relatives` that were in doubt all along; their inserts replay without foreign key checks
    relatives: set[ObjectName] = field(default_factory=set)
    #: by transaction, the statements that are replayed without the DROP of a missing key
    shortened_alters: dict[str, bytes] = field(default_factory=dict)
    #: whether the replay leaves out a change of the time zone tables
    lacks_time_zones: bool = False
    _temporary: set[ObjectName] = field(default_factory=set)
    _empty: set[ObjectName] = field(default_factory=set)

    def name(self, schema: str, table: str) -> ObjectName:
        """Return a table's name as the server compares it: in lower case if the server ignores case."""
        name = ObjectName(schema, table)
        return name.lower() if self.lower_case else name

    def schema_name(self, schema: str) -> str:
        """Return a schema's name as the server compares it."""
        return self.name(schema, "").schema

    def is_temporary(self, table: ObjectName) -> bool:
        """Return whether only temporary tables have had this name."""
        return table in self._temporary and table not in self.permanent

    def add(self, table: ObjectName, doubt: TableDoubt) -> None:
        """Record that a table's rows may be wrong, merging with any earlier doubt about it."""
        if earlier := self.doubts.get(table):
            doubt = earlier.joined(doubt)
        self.doubts = {**self.doubts, table: doubt}
        self.ever_doubted.add(table)

    def take_rows(self, schema: str, table: str) -> None:
        """Record a write in row format: the table is in use and no longer known to be empty.

        Logged rows carry their values, so they put no table in doubt.
        """
        name = self.name(schema, table)
        self._empty.discard(name)
        self._mark_used([name])

    def take_statement(self, selected: bytes, text: bytes, transaction: str) -> None:
        """Update the doubts for one logged statement.

        `selected` is its default schema, and `transaction` the id that the reasons quote.
        """
        if text in {b"BEGIN", b"COMMIT"}:
            return
        # Such a write is not parsed, to save time. It may have filled any table.
        if is_write(text) and not self._may_matter(selected, text):
            self.has_statements = True
            self._empty.clear()
            return
        change = self.read(selected, text)
        self.defaults.take(change)
        if change.verb == "ALTER":
            self._drop_lacking(change.tables[0], text, transaction)
            self._track_alter(change, transaction)
            if _OF_KEYS.search(text):
                self.with_changed_keys.add(change.tables[0])
        elif change.verb != "WRITE":
            self._create_or_remove(change)
        if change.verb == "WRITE" or change.access.writes:
            self._track_write(change, transaction)
        self._copy_definition(change)
        self._track_foreign_keys(change)
        self._mark_used(change.tables)
        for old, new in change.renames:
            self._rename(old, new)

    def take_failure(self, selected: bytes, text: bytes, reason: str) -> bool:
        """Put in doubt the tables of a logged write that failed halfway, which the replay leaves out.

        `selected` is the statement's default schema. Return False if it is no write, or its tables are
        unknown.
        """
        change = self.read(selected, text)
        if change.verb != "WRITE" or not change.access.writes:
            return False
        for table in self.programs.reach(change.access).written:
            self.add(table, TableDoubt(f"{reason}, and is left out"))
        return True

    def take_difference(self, selected: bytes, text: bytes, reason: str) -> None:
        """Put in doubt the tables of the statement just taken, which a newer release runs differently."""
        change = self.parse(selected, text)
        new_names = dict(change.renames)
        for table in self.programs.reach(change.access).written.union(change.tables):
            self.add(new_names.get(table, table), TableDoubt(reason, outlasts_rows=table in change.tables))

    def take_left_out(self, access: TableAccess, transaction: str, scope: ReplayScope) -> None:
        """Put in doubt the held tables that a statement outside of `scope` writes through functions."""
        for table in filter(scope.holds, self.programs.reach(access).written):
            reason = f"{transaction} wrote it together with a table that the backup lacks, and is left out"
            self.add(table, TableDoubt(reason))

    def read(self, selected: bytes, text: bytes) -> TableChange:
        """Return what a statement does to tables, without changing a doubt. `selected` is its default schema.

        If it defines a trigger, view or routine, record which tables that uses. If it writes rows, set
        `has_statements`.
        """
        schema = self.schema_name(selected.decode(errors="replace"))
        statement = normalised(text, lower_case=self.lower_case)
        change = read_change(schema, statement)
        self.has_statements |= change.verb == "WRITE" or bool(change.access.writes)
        if not change.verb:
            self.programs.define(schema, statement, session_dependency(text))
        elif change.verb == "WRITE" or change.access.writes:
            change.access.volatile = change.access.volatile or session_dependency(text)
        return change

    def parse(self, selected: bytes, text: bytes) -> TableChange:
        """Return what a statement does to tables, and record nothing. `selected` is its default schema."""
        schema = self.schema_name(selected.decode(errors="replace"))
        return read_change(schema, normalised(text, lower_case=self.lower_case))

    def _may_matter(self, selected: bytes, write: bytes) -> bool:
        """Return whether a write could affect the tracked state, so that it is worth the cost of parsing."""
        # older servers log the loss of a MEMORY table's rows as a DELETE
        may_be_loss = self.used_since_restart is not None and write.startswith(b"DELETE FROM `")
        any_may_matter = bool(self.doubts) or self.programs.has_volatile or self.lacks_time_zones
        if any_may_matter or may_be_loss or self.defaults.columns:
            return True
        is_in_server_schema = selected.decode(errors="replace").lower() in SERVER_SCHEMAS
        return is_in_server_schema or may_be_volatile(write) or may_depend_on_session(write)

    def _track_write(self, change: TableChange, transaction: str) -> None:
        """Put the written tables in doubt if the statement is not deterministic or reads a table in doubt.

        A replay computes the statement's values again, and may then get other values.
        """
        access = self.programs.reach(change.access)
        self._empty.clear()
        self._mark_used(access.written)
        # UPDATE IGNORE and DELETE IGNORE skip rows that have children, so a missing child changes them.
        if access.spares_parents:
            self.spared |= access.written
        if cause := access.volatile or self.defaults.used_by(change):
            doubt = TableDoubt(f"{transaction} wrote it by a statement with {cause}")
        elif self.lacks_time_zones and any(call.name == "convert_tz" for call in access.calls):
            doubt = TableDoubt(f"{transaction} wrote it with CONVERT_TZ() after time zones were changed")
        elif sources := access.reads & self.doubts.keys():
            source = min(sources)
            reason = f"{transaction} wrote it by a statement that uses {source}, which was in doubt"
            doubt = TableDoubt(reason, self.doubts[source].is_of_base)
        else:
            return
        for table in access.written:
            self.add(table, doubt)

    def _drop_lacking(self, table: ObjectName, statement: bytes, transaction: str) -> None:
        """Handle an ALTER that drops a key which could not be created from the backup.

        The statement is recorded without that DROP, which would fail in the replay. The key no longer counts
        as missing, but the rows stay in doubt: they were written without it.
        """
        doubt = self.doubts.get(table)
        if doubt is None:
            return
        still_lacking = []
        for key in doubt.lacking:
            shortened = without_drop(statement, key)
            if shortened == statement:
                still_lacking.append(key)
            else:
                statement = self.shortened_alters[transaction] = shortened
        self.doubts = {**self.doubts, table: replace(doubt, lacking=tuple(still_lacking))}

    def _track_alter(self, change: TableChange, transaction: str) -> None:
        """Put a table in doubt if an ALTER fills a new column with values that the log does not hold.

        After a column rename or a partition exchange, an existing doubt covers all columns of all tables
        involved.
        """
        table = change.tables[0]
        if table not in self._empty:
            for column, cause in change.filled.items():
                reason = f"{transaction} (ALTER TABLE) filled {column or 'a new column'} by {cause}"
                self.add(table, TableDoubt(reason, columns=frozenset([column] if column else [])))
        if change.renames_columns or len(change.tables) > 1:
            self._empty.difference_update(change.tables)
            for source in self.doubts.keys() & change.tables:
                for partner in change.tables:
                    self.add(partner, replace(self.doubts[source], columns=frozenset()))

    def _create_or_remove(self, change: TableChange) -> None:
        """Clear the doubts of tables that are created, truncated or dropped: they are known to be empty."""
        tables = set(change.tables)
        if change.is_temporary:
            self._temporary |= tables
            return
        if change.verb == "CREATE":
            self.permanent |= tables
            if change.is_repeatable:  # the table may have existed
                return
        elif change.verb == "TRUNCATE":
            # It may have hit a temporary table of the same name. And it does not cure a doubt about a key.
            tables -= self._temporary
            tables -= {table for table, doubt in self.doubts.items() if doubt.outlasts_rows}
        elif change.verb == "DROP SCHEMA":
            schema = change.tables[0].schema
            tables = {table for table in self.permanent.union(self.doubts) if table.schema == schema}
        for table in tables:
            self._clear_doubt(table)
            self._empty.add(table)
            if change.verb != "TRUNCATE":
                self.programs.drop(table)

    def _copy_definition(self, change: TableChange) -> None:
        """Pass a doubt on through CREATE TABLE ... LIKE if the template lacks keys, as the copy does too."""
        doubt = self.doubts.get(change.template) if change.template else None
        if doubt and doubt.lacking:
            self.add(change.tables[0], doubt)

    def _track_foreign_keys(self, change: TableChange) -> None:
        """Record new foreign keys, and put the child in doubt if the referenced columns are in doubt.

        With different parent values, cascades reach different child rows, and the log does not record
        cascades.
        """
        for parent, columns in change.references:
            self.references.add((change.tables[0], parent))
            doubt = self.doubts.get(parent)
            if doubt is None or (columns and doubt.columns and columns.isdisjoint(doubt.columns)):
                continue
            reason = f"it has a foreign key to values of {parent} that were in doubt"
            self.add(change.tables[0], TableDoubt(reason, doubt.is_of_base, outlasts_rows=True))

    def _rename(self, old: ObjectName, new: ObjectName) -> None:
        """Move the doubt, the triggers and all other state of a renamed table to its new name."""
        self.renames.add((old, new))
        doubt = self.doubts.get(old)
        self._clear_doubt(old)
        if doubt:
            self.add(new, doubt)
        self._empty -= {old, new}
        self.permanent.add(new)
        self.programs.rename(old, new)
        if old in (self.used_since_restart or ()):
            self._mark_used([new])

    def _clear_doubt(self, table: ObjectName) -> None:
        """Remove a table's doubt. The mapping is replaced, because callers keep earlier versions of it."""
        self.relatives.discard(table)
        if table in self.doubts:
            self.doubts = {name: doubt for name, doubt in self.doubts.items() if name != table}

    def _mark_used(self, tables: Iterable[ObjectName]) -> None:
        """Record that the log names these tables after the server's last restart, if there was one.

        A restart empties MEMORY tables, but logs that only at their next use. So the recovery itself must
        empty the MEMORY tables that are not recorded here.
        """
        if self.used_since_restart is not None:
            self.used_since_restart.update(tables)


def without_drop(statement: bytes, key: LackingEntry) -> bytes:
    """Return an ALTER TABLE or DROP INDEX in which the DROP of `key`, if any, is replaced by a no-op.

    The scratch server lacks that key, so dropping it would fail the replay.
    """
    for drop in _DROP.finditer(statement):
        if _drops(drop, key):
            # DROP INDEX ... ON table is a whole statement, and not a clause.
            if drop["on_table"]:
                return b"COMMIT"  # DDL ends its transaction, and MySQL insists on that
            return statement[: drop.start()] + _IDLE_CLAUSE + statement[drop.end() :]
    return statement


def _drops(drop: re.Match[bytes], key: LackingEntry) -> bool:
    """Return whether this DROP clause refers to `key`, by both name and kind."""
    name = unquoted(drop["name"] or b"PRIMARY")
    if f"{key['table']}.{name}".lower() != key["name"].lower():
        return False
    # a foreign key often has the name of its index
    kind = (drop["kind"] or b"KEY").upper()
    return kind == b"CONSTRAINT" or kind.startswith(b"FOREIGN") == ("FOREIGN KEY" in key["sql"])
