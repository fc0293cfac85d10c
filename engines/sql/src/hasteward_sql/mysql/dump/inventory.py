"""Lists the objects in a MariaDB or MySQL dump with digests, to compare the dumps of two servers. Pure.

Only statements that create or fill something are read; the others depend on the dump program and its options.
The account that restores is ignored, because it exists already and is not changed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from hasteward import DumpObject
from hasteward_sql.inventory import LineInventory, Take, ignored
from hasteward_sql.mysql.collect.catalog import PUBLIC, SYSTEM
from hasteward_sql.mysql.collect.views import StrayViews, invalid_views_in, view_statements_in
from hasteward_sql.mysql.dump.definitions import orphaned_triggers
from hasteward_sql.mysql.facts.compatibility import unwrapped
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.row_digest import Columns, RowHasher
from hasteward_sql.mysql.facts.scanner import (
    ANY_NAME,
    NAME,
    Scanner,
    Unit,
    UnitKind,
    created_table,
    insert_target,
    scan,
    unquoted,
)

_TITLE = re.compile(
    rb"(Table structure for table|Dumping data for table|Sequence structure for) (%b)$" % NAME
)
_KIND_BY_FIRST_LETTER: Final = {b"T": "table", b"D": "rows of table", b"S": "sequence"}

_SETVAL = re.compile(rb"(?:DO|SELECT) SETVAL\((%b)(.*)" % NAME)
_HISTORY = b"system_versioning_insert_history=1"

#: a setting that a stored program keeps
_SETTING = re.compile(
    rb"/\*!\d+ SET (character_set_client|collation_connection|sql_mode|time_zone) += ([^@\n]*?) \*/"
)
_KIND = re.compile(
    rb"(?:%b|[^`])*?\b(TRIGGER|EVENT|PROCEDURE|FUNCTION|PACKAGE BODY|PACKAGE)\b\s*(?:IF\s+NOT\s+EXISTS\s*)?"
    rb"(?:%b\.)?(%b)" % (NAME, ANY_NAME, ANY_NAME),
    re.IGNORECASE,
)
_FIRES = re.compile(
    rb"\b(BEFORE|AFTER)\s+(INSERT|UPDATE|DELETE)\s+ON\s*(?:%b\.)?(%b)" % (ANY_NAME, ANY_NAME), re.IGNORECASE
)
_LAST_RUN = re.compile(
    rb" (?:AT|ENDS) '(?P<date>\d{4}-\d\d-\d\d)[^']*' ON COMPLETION (?:NOT )?PRESERVE (?P<status>\w+)"
)
#: more than any time zone is ahead
_TIME_ZONE_MARGIN = timedelta(days=1)

#: the schema of a table, a sequence or a function in a view
_SCHEMA_IN_VIEW = re.compile(rb"(?:from |join |val\()\(*(%b)\.|(%b)\.%b\(" % (NAME, NAME, NAME))

_GRANT = re.compile(rb"(GRANT|REVOKE|SET DEFAULT ROLE) ((?:%b|[^`])*?)( (?:ON|TO|FROM) .*)" % NAME)
_ON_TABLE = re.compile(rb" ON (%b)\.(%b) " % (NAME, NAME))
_ON_ROUTINE = re.compile(rb" ON (PROCEDURE|FUNCTION|PACKAGE|PACKAGE BODY) (%b)\.(%b) " % (NAME, NAME))
_GRANTED = re.compile(rb"((?:%b|[^`,(])+)(?:\(((?:%b|[^`)])*)\))?" % (NAME, NAME))


@dataclass(frozen=True, slots=True)
class Definition:
    """The statement that creates a table or a view. `kind` is TABLE or VIEW."""

    kind: str
    schema: str
    name: str
    sql: bytes


#: returns a digest for each definition
Digests = Callable[[Mapping[str, Definition]], Mapping[str, int]]


def by_text(definitions: Mapping[str, Definition]) -> Mapping[str, int]:
    """Return a digest of each definition's text, so that only identical statements compare equal."""
    return {name: hash(definition.sql) for name, definition in definitions.items()}


class DumpInventory(LineInventory):
    """Reads a dump as a stream, and collects a digest for each object in it."""

    def __init__(
        self,
        user: str,
        digests: Digests = by_text,
        *,
        zone_known: bool = True,
        rounds_floats: bool = False,
        now: datetime | None = None,
    ) -> None:
        """Start an empty inventory. `digests` computes the digests of tables' and views' definitions.

        `user` is the account that restores; it exists already, so it is ignored. `zone_known` is whether the
        server that restores has the time zone of the source. Events that have ended by `now` may be missing
        or disabled: a server does that when it creates them. `rounds_floats` compares only six digits of a
        FLOAT, which is all that an old backup has.
        """
        super().__init__()
        self._user = user
        self._digests = digests
        self._zone_known = zone_known
        self._rounds_floats = rounds_floats
        #: an event whose last run is on or before this date may have ended
        self._event_cutoff_date = f"{now + _TIME_ZONE_MARGIN:%Y-%m-%d}".encode() if now else b""
        self._schema = ""
        #: the schemas that exist after a restore: the system's, and the dump's so far
        self._schemas = set(SYSTEM)
        #: the labels of the stored programs, in one case, because a grant has their names in another
        self._programs: set[str] = set()
        self._has_marked_views = False
        self._definitions: dict[str, Definition] = {}
        self._scanner = Scanner()
        #: the tables of the schema that is being read; None before its tables
        self._table_names: list[str] | None = None
        #: views that were created during the backup, and so were dumped among the tables
        self._stray_views = StrayViews()
        #: the current table's columns, whether its rows include their history, and their digest
        self._columns = Columns()
        self._rows_have_history = False
        self._row_hasher: RowHasher | None = None
        #: the head of the last INSERT; further INSERTs into its table have the same head
        self._insert_head = b""
        #: a section that is read as a whole, and the function that reads it
        self._buffer = bytearray()
        self._parse_buffer: Callable[[bytes], object] = ignored

    def things(self) -> Mapping[str, DumpObject]:
        """Return the dump's objects by name, after computing the digests of its tables and views."""
        things = super().things()
        self._mark_uncertain_views()
        for name, digest in self._digests(self._definitions).items():
            things[name].digest = digest
        return things

    def _entered(self, kind: str, name: str) -> Take:
        """Begin a section of the dump, and return the function that consumes its bytes.

        Tables are streamed. Programs, views and grants are buffered, and parsed when their section ends.
        """
        self._schema = name
        match kind:
            case "tables":
                self._schemas.add(name)
                self._row_hasher = None
                self._insert_head = b""
                self._table_names = []
                self._stray_views = StrayViews()
                return self._scan_tables
            case "header":
                return ignored
            case "account" | "grants" if name.rpartition("@")[0] == self._user:
                return ignored
            case "account" if name == PUBLIC:  # only a heading for its grants
                return ignored
            case "programs":
                self._parse_buffer = self._add_programs
            case "views":
                self._parse_buffer = self._add_views
            case _:
                self._thing = self._named(f"{kind} {name}")
                if kind != "grants":
                    return self._text
                self._parse_buffer = self._add_grants
        return self._add_to_buffer

    def _add_to_buffer(self, data: bytes) -> bytes:
        """Buffer bytes of a section that is parsed as a whole. No bytes are left over for the next call."""
        self._buffer += data
        return b""

    def _finish(self) -> None:
        """End the current section: process what the scanner and the buffer still hold, and reset both."""
        super()._finish()
        for unit in self._scanner.end():
            self._add_unit(unit)
        self._scanner = Scanner()
        self._parse_buffer(bytes(self._buffer))
        self._buffer = bytearray()
        self._parse_buffer = ignored

    def _label(self, kind: str, name: str) -> str:
        """Return the name in the inventory of an object of the current schema."""
        return f"schema {self._schema}: {kind} {name}"

    def _define(self, kind: str, name: str, sql: bytes) -> None:
        """Add a table or view to the inventory, and keep its definition, whose digest is computed later."""
        label = self._label(kind.lower(), name)
        self._named(label)
        self._definitions[label] = Definition(kind, self._schema, name, sql)

    def _scan_tables(self, data: bytes) -> bytes:
        """Scan the next bytes of a section of tables. No bytes are left over for the next call."""
        for unit in self._scanner.feed(data):
            self._add_unit(unit)
        return b""

    def _add_unit(self, unit: Unit) -> None:
        """Add the next piece of a tables section to the digest of the table or sequence that it concerns.

        A piece is some rows, the ``INSERT INTO ... VALUES`` before them, a CREATE, or another statement.
        """
        if unit.kind is UnitKind.ROWS and self._row_hasher is not None:
            self._row_hasher.add(unit.data)
        elif unit.kind is UnitKind.INSERT and unit.data != self._insert_head:
            table, listed_columns = insert_target(unit)
            entry = self._named(self._label("rows of table", table))
            self._row_hasher = RowHasher(
                entry,
                self._columns,
                listed_columns,
                history=self._rows_have_history,
                rounds_floats=self._rounds_floats,
            )
            self._insert_head = unit.data
        elif definition := created_table(unit):
            kind, name = definition
            self._add_definition(kind, name, unit.data)
        elif unit.kind is UnitKind.STATEMENT:
            self._stray_views.take(unit)
            self._rows_have_history |= _HISTORY in unit.data
            if setval := _SETVAL.match(unit.data):
                self._named(self._label("sequence", unquoted(setval[1]))).digest += hash(setval[2])

    def _add_definition(self, kind: str, name: str, sql: bytes) -> None:
        """Add the definition of a sequence or a table, and prepare to read the table's rows."""
        if kind == "SEQUENCE":
            self._named(self._label("sequence", name)).digest += hash(sql)
            return
        self._define(kind, name, sql)
        if self._table_names is not None:
            self._table_names.append(name)
        self._named(self._label("rows of table", name)).rows = 0
        self._columns = Columns.of(sql, zone_known=self._zone_known)
        self._rows_have_history = False
        self._insert_head = b""

    def _add_programs(self, text: bytes) -> None:
        """Add each stored program, with a digest of its SQL, its settings and a trigger's firing order.

        An event that has ended, or a trigger without its table, may be missing after a restore.
        """
        trigger_counts = Counter[tuple[bytes, ...]]()
        for settings, sql in _programs_in(text):
            head = _KIND.match(sql)
            kind, name = (head[1].decode().lower(), unquoted(head[2])) if head else ("stored", "programs")
            program = self._named(self._label(kind, name))
            self._programs.add(self._label(kind, name).casefold())
            firing_order = 0
            fires = _FIRES.search(sql) if kind == "trigger" else None
            if fires:
                timing, event, table = fires.group(1, 2, 3)
                occasion = (timing.upper(), event.upper(), table.strip(b'`"'))
                trigger_counts[occasion] += 1
                firing_order = trigger_counts[occasion]
            compared = sql
            last_run = _LAST_RUN.search(sql) if kind == "event" else None
            if last_run and last_run["date"] <= self._event_cutoff_date:
                program.sure = False
                # A server may disable such an event when it creates it, so the status is not compared.
                compared = sql[: last_run.start("status")] + sql[last_run.end("status") :]
            program.digest += hash((settings, compared, firing_order))
        # a migration may have run between the dumps of tables and programs
        orphans = [] if self._table_names is None else orphaned_triggers(text, self._table_names)
        for name in orphans:
            self._named(self._label("trigger", name)).sure = False

    def _add_views(self, text: bytes) -> None:
        """Add the views of the current schema. An invalid view may be missing after a restore."""
        # Stray views were created during the backup, and so were dumped among the tables.
        for name, sql in (self._stray_views.found | view_statements_in(text)).items():
            self._define("VIEW", name, sql)
        for name in invalid_views_in(text):
            self._define("VIEW", name, b"")
            self._named(self._label("view", name)).sure = False

    def _mark_uncertain_views(self) -> None:
        """Mark the views that may be missing after a restore. Only the first call does anything.

        A view cannot be created if it uses a schema that is not in the dump, or is built on such a view.
        """
        if self._has_marked_views:
            return
        self._has_marked_views = True
        views = {label: view for label, view in self._definitions.items() if view.kind == "VIEW"}
        uncertain = [label for label, view in views.items() if _schemas_used_by(view) - self._schemas]
        for label in uncertain:  # Views built on this view are appended, and visited in turn.
            self._named(label).sure = False
            name = identifier(views[label].name).encode()
            uncertain += [
                other for other, view in views.items() if name in view.sql and other not in uncertain
            ]

    def _add_grants(self, text: bytes) -> None:
        """Add grants to the current account's digest, whatever the order of privileges, columns and roles.

        Grants on objects that are not in the dump are ignored, because a restore cannot repeat them. Such an
        object was not selected, or the server has kept its grants after a drop, or it has garbled the name of
        a routine. If PUBLIC has no other grants, the next dump does not have it at all.
        """
        self._mark_uncertain_views()
        for line in text.split(b"\n"):
            grant = _GRANT.fullmatch(line)
            if grant is None:
                self._thing.digest += hash(line)
                continue
            verb, privileges, target = grant.group(1, 2, 3)
            table = _ON_TABLE.match(target)
            if table and not self._will_exist(unquoted(table[1]), unquoted(table[2])):
                continue
            routine = _ON_ROUTINE.match(target)
            if routine and not self._has_routine(*routine.group(1, 2, 3)):
                continue
            for privilege, columns in _GRANTED.findall(privileges):
                self._thing.digest += hash((verb, privilege.strip(), *sorted(columns.split(b", ")), target))
        self._thing.sure = self._thing.digest != 0

    def _has_routine(self, kind: bytes, schema: bytes, name: bytes) -> bool:
        """Return whether the routine that a grant names so exists after a restore of the dump."""
        label = f"schema {unquoted(schema)}: {kind.decode()} {unquoted(name)}"
        return unquoted(schema) in SYSTEM or label.casefold() in self._programs

    def _will_exist(self, schema: str, table: str) -> bool:
        """Return whether this table, view or sequence is sure to exist after a restore of the dump."""
        labels = (f"schema {schema}: {kind} {table}" for kind in ("table", "view", "sequence"))
        return schema in SYSTEM or any(label in self._things and self._things[label].sure for label in labels)


def _schemas_used_by(view: Definition) -> set[str]:
    """Return the schemas of the tables, sequences and functions that a view uses."""
    return {unquoted(of_table or of_function) for of_table, of_function in _SCHEMA_IN_VIEW.findall(view.sql)}


def _programs_in(text: bytes) -> Iterator[tuple[frozenset[tuple[bytes, bytes]], bytes]]:
    """Yield the session settings and the CREATE statement of each trigger, routine and event."""
    settings: dict[bytes, bytes] = {}
    for unit in scan([unwrapped(text)]):
        if setting := _SETTING.match(unit.data):
            settings[setting[1]] = setting[2]
        elif unit.data.startswith(b"CREATE"):
            yield frozenset(settings.items()), unit.data.rstrip(b"; \t\r\n")
            settings = {}


def title(line: bytes) -> str:
    """Return the object that a heading of the dump announces, or "" for any other line.

    For example, "Dumping data for table `orders`" gives "rows of table orders".
    """
    heading = _TITLE.match(line)
    if heading is None:
        return ""
    phrase, name = heading.group(1, 2)
    return f"{_KIND_BY_FIRST_LETTER[phrase[:1]]} {unquoted(name)}"
