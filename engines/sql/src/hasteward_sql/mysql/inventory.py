"""The contents of a MariaDB or MySQL dump by meaning, so that those of two servers can be compared. Pure.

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
from hasteward_sql.mysql.catalog import SYSTEM
from hasteward_sql.mysql.compatibility import unwrapped
from hasteward_sql.mysql.definitions import orphaned_triggers
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.rows import Columns, Rows
from hasteward_sql.mysql.scanner import ANY_NAME, NAME, Kind, Scanner, Unit, created, inserted, scan, unquoted
from hasteward_sql.mysql.views import StrayViews, invalid_in, statements_in

_TITLE = re.compile(
    rb"(Table structure for table|Dumping data for table|Sequence structure for) (%b)$" % NAME
)
_WORDS: Final = {b"T": "table", b"D": "rows of table", b"S": "sequence"}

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
_LAST_RUN = re.compile(rb" (?:AT|ENDS) '(\d{4}-\d\d-\d\d)[^']*' ON COMPLETION (?:NOT )?PRESERVE (\w+)")
#: more than any time zone is ahead
_ZONES = timedelta(days=1)

#: the schema of a table, a sequence or a function in a view
_SCHEMA_IN_VIEW = re.compile(rb"(?:from |join |val\()\(*(%b)\.|(%b)\.%b\(" % (NAME, NAME, NAME))

_GRANT = re.compile(rb"(GRANT|REVOKE|SET DEFAULT ROLE) ((?:%b|[^`])*?)( (?:ON|TO|FROM) .*)" % NAME)
_ON_TABLE = re.compile(rb" ON (%b)\.(%b) " % (NAME, NAME))
_ON_ROUTINE = re.compile(rb" ON (?:PROCEDURE|FUNCTION|PACKAGE|PACKAGE BODY) (%b)\." % NAME)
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
    """Digests that are equal only for the same words."""
    return {name: hash(one.sql) for name, one in definitions.items()}


class DumpInventory(LineInventory):
    """`user` is the account that restores. Sections of accounts are named ``user@host``.

    `zone_known` is whether the server that restores has the time zone of the source. Events that have ended
    by `now` may be missing or disabled: a server does that when it creates them.
    """

    def __init__(
        self, user: str, digests: Digests = by_text, *, zone_known: bool = True, now: datetime | None = None
    ) -> None:
        super().__init__()
        self._user = user
        self._digests = digests
        self._zone_known = zone_known
        self._ended = f"{now + _ZONES:%Y-%m-%d}".encode() if now else b""
        self._schema = ""
        self._schemas = set(SYSTEM)
        self._judged = False
        self._definitions: dict[str, Definition] = {}
        self._scanner = Scanner()
        #: of the schema that is being read; None before its tables
        self._table_names: list[str] | None = None
        self._stray = StrayViews()
        self._columns = Columns()
        self._history = False
        self._rows: Rows | None = None
        #: the head of the last INSERT; the next ones of its table have the same
        self._head = b""
        #: a section that is read as a whole, and the function that reads it
        self._kept = bytearray()
        self._read: Callable[[bytes], object] = ignored

    def things(self) -> Mapping[str, DumpObject]:
        """Each object by its name."""
        things = super().things()
        self._judge_views()
        for name, digest in self._digests(self._definitions).items():
            things[name].digest = digest
        return things

    def _entered(self, kind: str, name: str) -> Take:
        self._schema = name
        match kind:
            case "tables":
                self._schemas.add(name)
                self._rows, self._head = None, b""
                self._table_names, self._stray = [], StrayViews()
                return self._tables
            case "header":
                return ignored
            case "account" | "grants" if name.rpartition("@")[0] == self._user:
                return ignored
            case "programs":
                self._read = self._programs
            case "views":
                self._read = self._views
            case _:
                self._thing = self._named(f"{kind} {name}")
                if kind != "grants":
                    return self._text
                self._read = self._grants
        return self._keep

    def _keep(self, data: bytes) -> bytes:
        self._kept += data
        return b""

    def _finish(self) -> None:
        super()._finish()
        for unit in self._scanner.end():
            self._follow(unit)
        self._scanner = Scanner()
        self._read(bytes(self._kept))
        self._kept, self._read = bytearray(), ignored

    def _label(self, kind: str, name: str) -> str:
        return f"schema {self._schema}: {kind} {name}"

    def _define(self, kind: str, name: str, sql: bytes) -> None:
        label = self._label(kind.lower(), name)
        self._named(label)
        self._definitions[label] = Definition(kind, self._schema, name, sql)

    def _tables(self, data: bytes) -> bytes:
        for unit in self._scanner.feed(data):
            self._follow(unit)
        return b""

    def _follow(self, unit: Unit) -> None:
        if unit.kind is Kind.ROWS and self._rows is not None:
            self._rows.add(unit.data)
        elif unit.kind is Kind.INSERT and unit.data != self._head:
            table, listed = inserted(unit)
            thing = self._named(self._label("rows of table", table))
            self._rows, self._head = Rows(thing, self._columns, listed, history=self._history), unit.data
        elif made := created(unit):
            self._created(*made, unit.data)
        elif unit.kind is Kind.STATEMENT:
            self._stray.take(unit)
            self._history |= _HISTORY in unit.data
            if found := _SETVAL.match(unit.data):
                self._named(self._label("sequence", unquoted(found[1]))).digest += hash(found[2])

    def _created(self, kind: str, name: str, sql: bytes) -> None:
        if kind == "SEQUENCE":
            self._named(self._label("sequence", name)).digest += hash(sql)
            return
        self._define(kind, name, sql)
        if self._table_names is not None:
            self._table_names.append(name)
        self._named(self._label("rows of table", name)).rows = 0
        self._columns, self._history, self._head = Columns.of(sql, zone_known=self._zone_known), False, b""

    def _programs(self, text: bytes) -> None:
        before = Counter[tuple[bytes, ...]]()
        for settings, sql in _programs_in(text):
            found = _KIND.match(sql)
            kind, name = (found[1].decode().lower(), unquoted(found[2])) if found else ("stored", "programs")
            thing, meaning, place = self._named(self._label(kind, name)), sql, 0
            if kind == "trigger" and (fires := _FIRES.search(sql)):
                when = (fires[1].upper(), fires[2].upper(), fires[3].strip(b'`"'))
                place = before[when] = before[when] + 1
            if kind == "event" and (last := _LAST_RUN.search(sql)) and last[1] <= self._ended:
                thing.sure, meaning = False, sql[: last.start(2)] + sql[last.end(2) :]
            thing.digest += hash((settings, meaning, place))
        # a migration between the dumps of tables and programs
        for name in () if self._table_names is None else orphaned_triggers(text, self._table_names):
            self._named(self._label("trigger", name)).sure = False

    def _views(self, text: bytes) -> None:
        for name, sql in (self._stray.found | statements_in(text)).items():
            self._define("VIEW", name, sql)
        for name in invalid_in(text):
            self._define("VIEW", name, b"")
            self._named(self._label("view", name)).sure = False

    def _judge_views(self) -> None:
        """A view cannot be created without a schema that was not selected, nor one that is built on it."""
        if self._judged:
            return
        self._judged = True
        views = {label: one for label, one in self._definitions.items() if one.kind == "VIEW"}
        lost = [
            label
            for label, one in views.items()
            if any(unquoted(a or b) not in self._schemas for a, b in _SCHEMA_IN_VIEW.findall(one.sql))
        ]
        for label in lost:  # it grows meanwhile
            self._named(label).sure = False
            name = identifier(views[label].name).encode()
            lost += [other for other, one in views.items() if name in one.sql and other not in lost]

    def _grants(self, text: bytes) -> None:
        """A server lists privileges, their columns and roles in any order. It keeps those on a table that
        was dropped, and does not grant them again; nor those on objects that were not selected.
        """
        self._judge_views()
        for line in text.split(b"\n"):
            found = _GRANT.fullmatch(line)
            if found is None:
                self._thing.digest += hash(line)
                continue
            if (on := _ON_TABLE.match(found[3])) and not self._holds(unquoted(on[1]), unquoted(on[2])):
                continue
            if (on := _ON_ROUTINE.match(found[3])) and unquoted(on[1]) not in self._schemas:
                continue
            for right, columns in _GRANTED.findall(found[2]):
                self._thing.digest += hash((found[1], right.strip(), *sorted(columns.split(b", ")), found[3]))

    def _holds(self, schema: str, table: str) -> bool:
        labels = (f"schema {schema}: {kind} {table}" for kind in ("table", "view", "sequence"))
        return schema in SYSTEM or any(label in self._things and self._things[label].sure for label in labels)


def _programs_in(text: bytes) -> Iterator[tuple[frozenset[tuple[bytes, bytes]], bytes]]:
    """Each trigger, routine and event, with the settings under which it was created."""
    settings: dict[bytes, bytes] = {}
    for unit in scan([unwrapped(text)]):
        if setting := _SETTING.match(unit.data):
            settings[setting[1]] = setting[2]
        elif unit.data.startswith(b"CREATE"):
            yield frozenset(settings.items()), unit.data.rstrip(b"; \t\r\n")
            settings = {}


def title(line: bytes) -> str:
    """The object that a heading in the dump program's output announces; "" for any other line."""
    found = _TITLE.match(line)
    return f"{_WORDS[found[1][:1]]} {unquoted(found[2])}" if found else ""
