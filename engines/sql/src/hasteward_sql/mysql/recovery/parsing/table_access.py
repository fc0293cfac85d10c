"""Finds the tables that SQL reads and writes. Where the text does not tell, it names too many. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted

#: the pattern of a name with or without its schema
QUALIFIED = rb"%b(?:\s*\.\s*%b)?" % (ANY_NAME, ANY_NAME)
SERVER_SCHEMAS = frozenset({"information_schema", "performance_schema", "sys", "mysql"})
_NAME = re.compile(ANY_NAME)
_TOKEN = re.compile(rb"%b|[(),;]" % QUALIFIED)
#: by verb, the events whose triggers it fires
_EVENTS = {
    b"INSERT": ("INSERT",),
    b"REPLACE": ("INSERT", "DELETE"),
    b"UPDATE": ("UPDATE",),
    b"DELETE": ("DELETE",),
}
_NO_VERB_AFTER = {b"KEY", b"FOR", b"ON", b"OR"}
_MODIFIERS = {b"INTO", b"LOW_PRIORITY", b"HIGH_PRIORITY", b"DELAYED"}
_BEFORE_TABLES = {b"FROM", b"JOIN", b"STRAIGHT_JOIN", b"TABLE"}
_AFTER_TABLES = {b"SELECT", b"SET", b"WHERE", b"VALUES", b"VALUE", b"ORDER", b"GROUP", b"RETURNING", b";"}


class ObjectName(NamedTuple):
    """A table, view, trigger or routine."""

    schema: str
    name: str

    def __str__(self) -> str:
        """Return ``schema.name``."""
        return f"{self.schema}.{self.name}"

    def lower(self) -> ObjectName:
        """Return the name in lower case, for comparisons in which the server ignores case."""
        return ObjectName(self.schema.lower(), self.name.lower())


def object_name(selected: str, text: bytes) -> ObjectName:
    """Parse ``name`` or ``schema.name``. `selected` is the session's default schema."""
    parts = [selected, *map(unquoted, _NAME.findall(text))]
    return ObjectName(parts[-2], parts[-1])


@dataclass(slots=True)
class TableAccess:
    """The tables and routines that a statement, or the body of a stored program, uses."""

    #: includes the tables that are written
    reads: set[ObjectName] = field(default_factory=set)
    #: INSERT, UPDATE or DELETE, and the table
    writes: set[tuple[str, ObjectName]] = field(default_factory=set)
    #: in lower case, all names that may be routines
    calls: set[ObjectName] = field(default_factory=set)
    #: a function or clause whose result the log does not hold, such as ``UUID()``
    volatile: str = ""
    #: whether an UPDATE or DELETE has IGNORE, and so spares the rows that foreign keys refer to
    spares_parents: bool = False

    @property
    def written(self) -> set[ObjectName]:
        """The tables that are inserted into, updated or deleted from."""
        return {table for _, table in self.writes}

    @property
    def server_state(self) -> str:
        """A table that is read, and describes the server itself, which a scratch server does not share."""
        own = {table.schema.lower() for table in self.written}
        states = (table for table in sorted(self.reads) if table.schema.lower() in SERVER_SCHEMAS - own)
        return str(next(states, ""))

    def include(self, other: TableAccess) -> None:
        """Add what `other` uses."""
        self.reads |= other.reads
        self.writes |= other.writes
        self.calls |= other.calls
        self.volatile = self.volatile or other.volatile
        self.spares_parents |= other.spares_parents


@dataclass(slots=True)
class _Clause:
    """The state of the SQL parser within one pair of parentheses."""

    #: whether a comma is followed by another table, as in ``FROM a, b``
    lists_tables: bool = False
    #: whether the next name is a table
    expects_table: bool = False
    #: the kinds of write (INSERT, UPDATE, DELETE) that apply to the tables named here
    events: Sequence[str] = ()

    def take(self, previous: bytes, word: bytes, following: bytes) -> bool:
        """Advance the parser by one token, `word`, and return whether that token names a table.

        `previous` and `following` are its neighbours. They tell a verb from ``FOR UPDATE`` or the function
        ``REPLACE(``.
        """
        is_function = following == b"(" and word != b"UPDATE"
        if word in _EVENTS and previous not in _NO_VERB_AFTER and not is_function:
            self.events = _EVENTS[word]
            self.lists_tables = word == b"UPDATE"
            self.expects_table = word != b"DELETE"
        elif word in _BEFORE_TABLES or (word == b"USING" and following != b"("):
            self.lists_tables = self.expects_table = True
            if previous == b"INTO":  # LOAD DATA
                self.events = self.events or ("INSERT",)
        elif word in _AFTER_TABLES:
            self.lists_tables = self.expects_table = False
            self.events = ()
        elif word == b",":
            self.expects_table = self.lists_tables
        elif self.expects_table and word not in _MODIFIERS:
            self.expects_table = False
            return True
        return False


def find_access(selected: str, outlined: bytes) -> TableAccess:
    """Return the tables that SQL reads and writes, and the routines that it may call.

    `outlined` is one or more statements without literals and comments (see `outline`). `selected` is the
    session's default schema.
    """
    access = TableAccess()
    clauses = [_Clause()]
    tokens = _TOKEN.findall(outlined)
    words = [b"", *map(bytes.upper, tokens), b""]
    for index, token in enumerate(tokens):
        previous, word, following = words[index : index + 3]
        clause = clauses[-1]
        if word == b"(":
            holds_tables = clause.expects_table
            clauses.append(_Clause(holds_tables, holds_tables, clause.events if holds_tables else ()))
            clause.expects_table = False
        elif word == b")":
            clauses = clauses[:-1] or [_Clause()]
        elif (previous, word) == (b"KEY", b"UPDATE"):
            # ON DUPLICATE KEY UPDATE also updates the table of its INSERT.
            access.writes |= {("UPDATE", table) for table in access.written}
        elif word == b"IGNORE":
            # With IGNORE, these statements skip the rows that foreign keys refer to.
            access.spares_parents |= "UPDATE" in clause.events or "DELETE" in clause.events
        elif clause.take(previous, word, following):
            table = object_name(selected, token)
            access.reads.add(table)
            access.writes.update((event, table) for event in clause.events)
        elif (following == b"(" or previous == b"CALL") and _NAME.match(token):
            access.calls.add(object_name(selected, token).lower())
    return access
