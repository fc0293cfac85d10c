"""Cuts the ties that the tables of a copy have to anything outside it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import accumulate

from hasteward_sql.mysql.facts.manifest import SchemaEntry
from hasteward_sql.mysql.facts.quoting import encoded, identifier, qualified, use
from hasteward_sql.mysql.facts.reach import Reach
from hasteward_sql.mysql.facts.scanner import ANY_NAME, NAME, TEXT, clauses, tokens, unquoted, with_clauses
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY
from hasteward_sql.mysql.restore.inert.boundary import Boundary, ObjectName

#: These patterns match strings and quoted names too, without groups, so that nothing inside them is changed.
_SKIP = rb"%b|%b|" % (NAME, TEXT)
_SEQUENCE_CALL = re.compile(_SKIP + rb"(\b(?:next|last|set)val\()(%b)\.(%b)" % (NAME, NAME))
_DIRECTORY = re.compile(_SKIP + rb"( (?:DATA|INDEX) DIRECTORY ?= ?%b)" % TEXT)
_UNION = re.compile(_SKIP + rb" UNION=\(((?:%b|[.,])*)\)" % NAME)
_MEMBER = re.compile(rb"(?:(%b)\.)?(%b)" % (NAME, NAME))
_TABLE_NAME = re.compile(rb"CREATE TABLE (?:IF NOT EXISTS )?(%b)" % ANY_NAME)
_KEY_NAME = re.compile(rb"CONSTRAINT (%b) " % ANY_NAME)


def remote_tables(entry: SchemaEntry) -> list[str]:
    """Return the dumped tables that are only a connection, and so are left out of a copy."""
    engines = Reach.REMOTE_TABLE.value.engines
    return [name for name, engine in entry["tables"].items() if str(engine).upper() in engines]


@dataclass(frozen=True, slots=True)
class InertTables:
    """Edits the CREATE TABLE statements of the schema `dumped`, which becomes the schema `live`.

    `alone_as` is set if a single table is copied under that name. The rest of its schema is then outside too.
    """

    boundary: Boundary
    dumped: str
    live: str
    alone_as: str = ""
    #: its `remote_tables`
    left_out: tuple[str, ...] = ()

    def edit(self, create: bytes) -> bytes:
        """Return CREATE TABLE with references into the copy in place of the original, and without others."""
        named = _TABLE_NAME.match(create)
        _, body, options = clauses(create)
        if named is None or not body:
            return create
        table = unquoted(named[1])
        kept = []
        for clause in body:
            is_key = FOREIGN_KEY.match(clause)
            kept += self._foreign_key(table, clause) if is_key else [self._column(table, clause)]
        inert_options = self._without_directories(table, self._with_own_members(table, options))
        return with_clauses(create, kept).removesuffix(options) + inert_options

    def _in_copy(self, schema: bytes | None) -> bytes | None:
        """Return the quoted name that a dumped schema has in the copy, or None if it is outside.

        No `schema` means the table's own.
        """
        if self.alone_as:
            return None
        name = unquoted(schema) if schema else self.dumped
        inside = self.boundary.inside
        live = next((live for live in inside if self.boundary.is_same(inside[live], name)), None)
        return None if live is None else encoded(identifier(live))

    def _switch_off(self, kind: str, table: str, part: str, *, reason: str, change: bytes) -> None:
        """Record a `part` of a table that is off. `change` is the clause of ALTER TABLE that turns it on."""
        table = self.alone_as or table
        sql = f"{use(self.live)}; ALTER TABLE {qualified(self.live, table)} {change.decode(errors='replace')}"
        name = f"{table}.{part}" if part else table
        self.boundary.switch_off(ObjectName(self.live, kind, name), reason, sql)

    def _foreign_key(self, table: str, clause: bytes) -> list[bytes]:
        """Return the clause if its key stays within the copy, and otherwise nothing."""
        key = FOREIGN_KEY.match(clause)
        named = _KEY_NAME.match(clause)
        if key is None or named is None:
            return [clause]
        schema, parent = key.group(1, 2)
        if own := self._in_copy(schema):
            return [clause[: key.start(1)] + own + clause[key.end(1) :] if schema else clause]
        target = f"{unquoted(schema or b'') or self.dumped}.{unquoted(parent)}"
        if self.alone_as:  # The name of the key is taken by the live table's.
            clause = clause[named.end() :]
        reason = Reach.FOREIGN_KEY.reason(target)
        self._switch_off("foreign key", table, unquoted(named[1]), reason=reason, change=b"ADD " + clause)
        return []

    def _column(self, table: str, clause: bytes) -> bytes:
        """Return a column whose default draws from the copy's sequences, or that has no default."""
        outside = []

        def redirect(call: re.Match[bytes]) -> bytes:
            function, schema, sequence = call.groups()
            if not function:
                return call[0]
            if own := self._in_copy(schema):
                return b"%b%b.%b" % (function, own, sequence)
            outside.append(f"{unquoted(schema)}.{unquoted(sequence)}")
            return call[0]

        clause = _SEQUENCE_CALL.sub(redirect, clause)
        if not outside:
            return clause
        words = tokens(clause)
        start = words.index(b"DEFAULT")
        # The expression is a call or stands in brackets, so it ends where its first bracket closes.
        opening = words.index(b"(", start)
        depths = list(accumulate((word == b"(") - (word == b")") for word in words[opening:]))
        end = opening + depths.index(0) + 1
        change = b"ALTER COLUMN %b SET %b" % (words[0], b"".join(words[start:end]))
        reason = Reach.SEQUENCE.reason(outside[0])
        self._switch_off("default of", table, unquoted(words[0]), reason=reason, change=change)
        return b"".join(words[: start - 1] + words[end:])

    def _with_own_members(self, table: str, options: bytes) -> bytes:
        """Return the options of a table. A MERGE table has no members if one of them is outside the copy."""

        def edit(union: re.Match[bytes]) -> bytes:
            if not union[1]:
                return union[0]
            members = []
            outside = []
            for schema, member in _MEMBER.findall(union[1]):
                own = self._in_copy(schema)
                members.append(b"%b.%b" % (own or schema, member) if schema else member)
                if not own:
                    outside.append(f"{unquoted(schema)}.{unquoted(member)}")
            option = b"UNION=(%b)" % b",".join(members)
            if not outside:
                return b" " + option
            self._switch_off("union of", table, "", reason=Reach.MERGE.reason(outside[0]), change=option)
            return b""

        return _UNION.sub(edit, options)

    def _without_directories(self, table: str, options: bytes) -> bytes:
        """Return the options of a table and its partitions, so that its files lie in the data directory."""
        edited = _DIRECTORY.sub(lambda option: b"" if option[1] else option[0], options)
        if edited != options:
            what = ObjectName(self.live, "directory of", self.alone_as or table)
            remedy = "create the table with a DATA DIRECTORY of its own, and copy the rows into it"
            self.boundary.switch_off(what, Reach.DIRECTORY.reason(), remedy)
        return edited
