"""Leaves the changes of what the backup does not hold out of a replay. Pure.

Providers and tools write heartbeats and statistics into the schemas ``mysql`` and ``sys``, or into a schema
that the backup lacks. The scratch server does not have these tables, or has other rows in them. A change that
also names something that the backup holds is never left out.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from hasteward import Selection
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.recovery.binlog.log_events import (
    GTID,
    LOAD,
    QUERY,
    ROWS,
    STATEMENT_END,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.row_counts import mapped_table
from hasteward_sql.mysql.recovery.parsing.statements import COMMENTS
from hasteward_sql.mysql.recovery.parsing.table_access import QUALIFIED, ObjectName, object_name
from hasteward_sql.mysql.recovery.parsing.table_changes import (
    IF_EXISTS,
    TableChange,
    normalised,
    read_change,
)


def _in_mysql(names: str) -> frozenset[ObjectName]:
    return frozenset(ObjectName("mysql", name) for name in names.split())


ACCOUNT_TABLES = _in_mysql(
    "columns_priv db default_roles global_grants global_priv password_history procs_priv proxies_priv"
    " role_edges roles_mapping tables_priv user"
)
#: a backup holds the content of these system tables as statements
_DUMPED_TABLES = ACCOUNT_TABLES | _in_mysql("event proc servers")
TIME_ZONE_TABLES = _in_mysql(
    "time_zone time_zone_leap_second time_zone_name time_zone_transition time_zone_transition_type"
)
#: the event with the first AUTO_INCREMENT value of the next statement
_INSERT_ID = 5
#: MySQL's event with the text of a statement that is logged as rows
_ROWS_QUERY = 29
_FIRST_WRITTEN = re.compile(
    rb"(?is)%b(?:INSERT|REPLACE|UPDATE|DELETE|SELECT)\b(?:\s*\b(?:INTO|FROM|IGNORE)\b)*+\s*(%b)"
    % (COMMENTS, QUALIFIED)
)
_OF_SCHEMA = re.compile(
    rb"(?i)(CREATE|ALTER|DROP)\s+(?:OR\s+REPLACE\s+)?(?:DATABASE|SCHEMA)\b\s*(%b)?(%b)"
    % (IF_EXISTS, ANY_NAME)
)
#: these follow ALTER DATABASE if it names no schema
_SCHEMA_OPTIONS = {
    b"CHAR",
    b"CHARACTER",
    b"CHARSET",
    b"COLLATE",
    b"COMMENT",
    b"DEFAULT",
    b"ENCRYPTION",
    b"READ",
}
_OF_PROGRAM = re.compile(
    rb"(?i)(CREATE|ALTER|DROP)\b(?:[\s=@?]|(?!(?:USER|ROLE|SERVER)\b)%b)*?"
    rb"(TRIGGER|VIEW|EVENT|SEQUENCE|FUNCTION|PROCEDURE)\b\s*(%b)?(%b)(\s*,)?"
    % (ANY_NAME, IF_EXISTS, QUALIFIED)
)
#: this rotates keys and reloads certificates, which a scratch server does not have
_ALTER_INSTANCE = re.compile(rb"(?i)ALTER\s+INSTANCE\b")
_ASKS_FOR_SCHEMA = re.compile(rb"(?i)\b(?:DATABASE|SCHEMA)\s*\(")


@dataclass(slots=True)
class ReplayScope:
    """What the scratch server holds. It is fed the logged statements in order, and follows their DDL.

    Names are kept in lower case: of two that differ only in case, both count as held, and errors show.
    """

    schemas: set[str]
    #: Tables outside of `schemas` whose changes are replayed: what the log has created in a system schema,
    #: and time zones that the log has loaded from the start.
    tables: set[ObjectName] = field(default_factory=set)
    #: The schemas that a held table has a foreign key to. Their cascades are not logged, so a replay must
    #: fail at their changes.
    parents: set[str] = field(default_factory=set)
    #: the tables of `schemas` that the backup could not even define, spelled exactly
    unread: set[ObjectName] = field(default_factory=set)
    #: that of the backup
    selection: Selection = field(default_factory=Selection)
    #: file and end of further statements that are left out
    skipped: set[tuple[str, int]] = field(default_factory=set)
    #: the routines that the log has created in a system schema
    _routines: set[tuple[bytes, ObjectName]] = field(default_factory=set)

    def holds_schema(self, schema: str) -> bool:
        """Return whether all changes in a schema are replayed.

        A name that is not ASCII counts as held, because a statement may spell it in another character set.
        """
        name = schema.lower()
        return name in self.schemas or name in self.parents or is_ours(name) or not (name and name.isascii())

    def holds(self, table: ObjectName) -> bool:
        """Return whether the changes of a table are replayed."""
        if self.holds_schema(table.schema):
            return table not in self.unread
        return table.lower() in self.tables or table.lower() in _DUMPED_TABLES

    def leaves_out(self, selected: bytes, text: bytes) -> bool:
        """Take the next logged statement, and return whether it changes only what is not held.

        `selected` is its default schema.
        """
        if text in {b"BEGIN", b"COMMIT"}:
            return False
        schema = selected.decode(errors="replace")
        # This spares the application's writes the parsing.
        first = _FIRST_WRITTEN.match(text)
        if first and self.holds(object_name(schema, first[1])):
            return False
        statement = normalised(text, lower_case=False)
        if of_schema := _OF_SCHEMA.match(statement):
            return self._leaves_out_schema(schema, of_schema)
        change = read_change(schema, statement)
        if change.verb == "WRITE":
            # A SELECT is logged for a function that writes, and begins with its name.
            written = change.access.written or ({object_name(schema, first[1])} if first else set())
            return self._holds_none(written)
        if change.verb:
            return self._leaves_out_ddl(change)
        if of_program := _OF_PROGRAM.match(statement):
            return self._leaves_out_program(schema, of_program)
        return bool(_ALTER_INSTANCE.match(statement))

    def _holds_none(self, tables: Iterable[ObjectName]) -> bool:
        """Return whether there are `tables`, and none of them is held."""
        are_held = [self.holds(table) for table in tables]
        return bool(are_held) and not any(are_held)

    def _leaves_out_schema(self, selected: str, statement: re.Match[bytes]) -> bool:
        """Take a CREATE, ALTER or DROP of a schema. A dropped schema stays held: only a CREATE can follow."""
        verb, if_exists, word = statement[1].upper(), statement[2], statement[3]
        is_unnamed = verb == b"ALTER" and word.upper() in _SCHEMA_OPTIONS
        name = selected if is_unnamed else unquoted(word)
        # IF NOT EXISTS is also logged for a schema that exists, with tables that the backup has left out.
        may_lack_tables = if_exists and (name in SYSTEM or not self.selection.holds(name))
        if verb == b"CREATE" and not may_lack_tables:
            self.schemas.add(name.lower())
        if verb == b"DROP" or (verb == b"CREATE" and not if_exists):
            self.unread = {table for table in self.unread if table.schema != name}
        return not self.holds_schema(name)

    def _leaves_out_ddl(self, change: TableChange) -> bool:
        """Take the DDL of tables. A table that it makes in a system schema is held from then on."""
        is_replaced = change.verb == "DROP" or (change.verb == "CREATE" and not change.is_repeatable)
        if is_replaced and not change.is_temporary:
            self.unread.difference_update(change.tables)
        subjects = [*change.tables, *(name for pair in change.renames for name in pair)]
        if self._holds_none(subjects) and not self._starts_system_table(change):
            return True
        made = [new for _, new in change.renames]
        if change.verb in {"CREATE", "TRUNCATE"}:
            made += change.tables
        self.tables.update(table.lower() for table in made if table.schema.lower() in SYSTEM)
        self.parents.update(parent.schema.lower() for parent, _ in change.references)
        return False

    def _starts_system_table(self, change: TableChange) -> bool:
        """Return whether DDL leaves a table of a system schema in a state that the log knows completely."""
        if not change.tables or change.tables[0].schema.lower() not in SYSTEM:
            return False
        if change.verb == "TRUNCATE":
            return change.tables[0].lower() in TIME_ZONE_TABLES
        if change.verb == "CREATE":
            may_exist = change.is_repeatable and not change.is_temporary
            sources = {*change.access.reads, *filter(None, [change.template])}
            return not may_exist and all(map(self.holds, sources))
        # The scratch server may have a table of that name, which a CREATE is about to replace.
        return change.verb == "DROP"

    def _leaves_out_program(self, selected: str, statement: re.Match[bytes]) -> bool:
        """Take the DDL of a routine, trigger, view, event or sequence."""
        verb, kind, if_exists, name, has_more_names = statement.groups()
        program = object_name(selected, name).lower()
        if self.holds_schema(program.schema) or has_more_names:
            return False
        if program.schema not in SYSTEM or kind.upper() not in {b"FUNCTION", b"PROCEDURE"}:
            return True
        # Later statements may call a routine that the log creates.
        routine = (kind.upper(), program)
        if verb.upper() == b"CREATE":
            self._routines.add(routine)
        return routine not in self._routines and not if_exists


def schemas_changed_by(selected: bytes, text: bytes) -> set[str]:
    """Return the schemas in which a logged statement writes or defines something. A dropped one has neither.

    `selected` is its default schema.
    """
    schema = selected.decode(errors="replace")
    statement = normalised(text, lower_case=False)
    if of_schema := _OF_SCHEMA.match(statement):
        verb, if_exists, word = of_schema[1].upper(), of_schema[2], of_schema[3]
        if verb == b"DROP" or if_exists:
            return set()
        return {schema if verb == b"ALTER" and word.upper() in _SCHEMA_OPTIONS else unquoted(word)}
    change = read_change(schema, statement)
    if change.is_temporary:
        return set()
    names = [*change.access.written, *change.tables, *(name for pair in change.renames for name in pair)]
    if first := _FIRST_WRITTEN.match(text):
        names = names or [object_name(schema, first[1])]
    elif not change.verb and (of_program := _OF_PROGRAM.match(statement)):
        names.append(object_name(schema, of_program[4]))
    return {name.schema for name in names}


def within_scope(events: Iterable[LogEvent], scope: ReplayScope) -> Iterator[LogEvent]:
    """Yield the events without the changes that `scope` leaves out. Every transaction remains."""
    standalone = False
    insert_ids: list[LogEvent] = []
    for event in _held_rows(events, scope):
        if event.kind == GTID:
            standalone = event.standalone
        if event.kind == _INSERT_ID:
            # Without its statement, the value would go to the next row that needs one.
            insert_ids.append(event)
        elif event.kind in STATEMENTS:
            _, selected, text = event.statement()
            if scope.leaves_out(selected, text) or (event.file, event.end) in scope.skipped:
                yield event.no_op(standalone=standalone)
            else:
                yield from insert_ids
                yield _with_existing_default_schema(event, scope)
            insert_ids = []
        elif event.kind != _ROWS_QUERY:
            yield event


def _with_existing_default_schema(event: LogEvent, scope: ReplayScope) -> LogEvent:
    """Replace a default schema that the scratch server lacks by one in which no table of a user is found."""
    _, selected, text = event.statement()
    schema = selected.decode(errors="replace")
    if scope.holds_schema(schema) or schema.lower() in SYSTEM:
        return event
    if event.kind == LOAD or _ASKS_FOR_SCHEMA.search(text):
        return event
    head = event.query_head(event.variables, b"information_schema", event.error)
    return event.changed(head + text, QUERY)


def _held_rows(events: Iterable[LogEvent], scope: ReplayScope) -> Iterator[LogEvent]:
    """Yield the events without the table maps and rows of the tables that are not held.

    The server applies a statement's rows only when it gets the flag of the last row event. So each row event
    waits for the next, and gets that flag if the last one is left out.
    """
    left_out_ids: set[bytes] = set()
    maps: list[LogEvent] = []
    waiting: LogEvent | None = None
    for event in events:
        if event.kind == TABLE_MAP:
            if scope.holds(ObjectName(*mapped_table(event.body).names)):
                maps.append(event)
            else:
                left_out_ids.add(event.body[:TABLE_ID_SIZE])
            continue
        is_left_out = event.kind in ROWS and event.body[:TABLE_ID_SIZE] in left_out_ids
        is_last = event.kind not in ROWS or bool(event.body[TABLE_ID_SIZE] & STATEMENT_END)
        if waiting and (is_last or not is_left_out):
            yield waiting.with_flags(STATEMENT_END) if is_left_out else waiting
            waiting = None
        if event.kind not in ROWS:
            yield event
            continue
        if not is_left_out:
            yield from maps
            maps = []
            if is_last:
                yield event
            else:
                waiting = event
        if is_last:
            left_out_ids, maps = set(), []
