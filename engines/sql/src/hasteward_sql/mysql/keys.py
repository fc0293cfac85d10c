"""Foreign keys between schemas. RENAME TABLE would break them, because a key follows the table and not its
name.

So they are dropped before the swap and added again afterwards, by the same names. A kept schema refers only
to other kept tables: an old key must not block changes to a live table.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass, replace

from hasteward import EngineContext, Manifest, RunFailed, Warned
from hasteward_sql.mysql.catalog import NEW_PREFIX, Crossing, is_ours, read_crossings
from hasteward_sql.mysql.client import Server, shown
from hasteward_sql.mysql.manifest import catalog_of
from hasteward_sql.mysql.parts import FOREIGN_KEY, with_definitions
from hasteward_sql.mysql.quoting import encoded, identifier, qualified
from hasteward_sql.mysql.scanner import NAME_STR, Chunks, clauses, unquoted, with_clauses

#: rows of the marker table: keys of the schema's own tables, and keys of other schemas that refer to it
OWN, INCOMING = "keys", "incoming"
#: keys refer to this schema, which never exists, while their table waits beside the live schemas
_NOWHERE = f"{NEW_PREFIX}nowhere"
_KEY = (
    "CONSTRAINT_SCHEMA",
    "TABLE_NAME",
    "CONSTRAINT_NAME",
    "UNIQUE_CONSTRAINT_SCHEMA",
    "REFERENCED_TABLE_NAME",
)
_KEYS = f"SELECT {', '.join(map(shown, _KEY))} FROM information_schema.REFERENTIAL_CONSTRAINTS"  # noqa: S608 - words of ours


@dataclass(frozen=True, slots=True)
class Key:
    """One foreign key. `clause` is from SHOW CREATE TABLE; `indexes` are the names of the table's indexes."""

    schema: str
    table: str
    name: str
    clause: str
    indexes: Sequence[str] = ()

    @property
    def drop(self) -> str:
        """The statement that drops it."""
        return f"ALTER TABLE {qualified(self.schema, self.table)} DROP FOREIGN KEY {identifier(self.name)}"

    @property
    def add(self) -> str:
        """The statement that adds it."""
        return f"ALTER TABLE {qualified(self.schema, self.table)} ADD {self.clause}"


def involving(crossings: Iterable[Crossing], schema: str) -> list[Crossing]:
    """Keys that start or end in `schema`. Those of schemas created by a restore are handled already."""
    return [one for one in crossings if schema in {one.schema, one.target} and not is_ours(one.schema)]


def crossings_of(manifest: Manifest, schema: str) -> list[Crossing]:
    """Keys of a schema that refer to other schemas, by the manifest."""
    stored = catalog_of(manifest).get("crossings", [])
    found = (Crossing(one["schema"], one["table"], one["key"], one["target"]) for one in stored)
    return [one for one in found if one.schema == schema]


def read_parents(context: EngineContext, server: Server) -> dict[tuple[str, str, str], tuple[str, str]]:
    """By schema, table and name of every foreign key: the schema and the table that it refers to."""
    rows = sorted(tuple(map(str, row)) for row in server.rows(context, _KEYS))
    return {(schema, table, key): (target, parent) for schema, table, key, target, parent in rows}


def read_keys(context: EngineContext, server: Server, crossings: Sequence[Crossing]) -> list[Key]:
    """The definitions of these keys, from SHOW CREATE TABLE."""
    found: list[Key] = []
    for schema, table in dict.fromkeys((one.schema, one.table) for one in crossings):
        lines = _lines(context, server, schema, table)
        indexes = _indexes(lines)
        for one in crossings:
            begin = f"CONSTRAINT {identifier(one.key)} FOREIGN KEY "
            if (one.schema, one.table) == (schema, table):
                own = (line for line in lines if line.startswith(begin))
                found += [Key(schema, table, one.key, line, indexes) for line in own]
    return found


def _lines(context: EngineContext, server: Server, schema: str, table: str) -> list[str]:
    create = server.table(context, f"SHOW CREATE TABLE {qualified(schema, table)}")[0][1]
    return [clause.decode(errors="surrogateescape") for clause in clauses(encoded(create))[1]]


def _indexes(lines: Iterable[str]) -> list[str]:
    found = (re.match(f"KEY ({NAME_STR})", line) for line in lines)
    return [unquoted(match[1]) for match in found if match]


def serialized(keys: Iterable[Key]) -> bytes:
    """The keys as the marker table stores them."""
    return json.dumps([astuple(key) for key in keys]).encode()


def add_keys(
    context: EngineContext, server: Server, marks: Sequence[tuple[Mapping[str, bytes], str]]
) -> None:
    """Add the missing keys that these marker rows list; report each that the server refuses."""
    keys = [Key(*each) for rows, part in marks for each in json.loads(rows.get(part, b"[]"))]
    if not keys:
        return
    have = {(one.schema, one.table, one.key) for one in read_crossings(context, server)}
    for key in keys:
        if (key.schema, key.table, key.name) in have:
            continue
        try:
            server.run(context, "SET foreign_key_checks = 0", key.add, what=f"foreign key {key.name}")
            _name_index(context, server, key)
        except RunFailed as error:
            text = (
                f"foreign key {key.name} of {key.schema}.{key.table} could not be added again:"
                f" {error.message}"
            )
            context.reporter.emit(Warned("restore.foreign_key", text))


def _name_index(context: EngineContext, server: Server, key: Key) -> None:
    """Restore the name of an index that the server created for a key: it gets the key's name when created
    again.
    """
    if not key.indexes or key.name in key.indexes:
        return
    now = _indexes(_lines(context, server, key.schema, key.table))
    gone = [name for name in key.indexes if name not in now]
    if key.name in now and len(gone) == 1:
        rename = f"RENAME INDEX {identifier(key.name)} TO {identifier(gone[0])}"
        table = qualified(key.schema, key.table)
        server.run(context, f"ALTER TABLE {table} {rename}", what=f"naming the index of {key.name}")


def redirect_keys(chunks: Chunks, targets: Collection[str]) -> Iterator[bytes]:
    """Make keys of a dump that refer to the schemas `targets` refer to no schema, so they do not affect live
    rows.
    """

    def redirected(clause: bytes) -> bytes:
        key = FOREIGN_KEY.match(clause)
        if key is None or unquoted(key[1] or b"") not in targets:
            return clause
        return clause[: key.start(1)] + identifier(_NOWHERE).encode() + clause[key.end(1) :]

    return with_definitions(chunks, lambda create: with_clauses(create, map(redirected, clauses(create)[1])))


def drop_waiting_keys(
    context: EngineContext, server: Server, waiting: str, live: str, stored: Sequence[Crossing]
) -> bytes:
    """Drop the redirected keys in the schema `waiting`; returns them with their real target, for the marker
    table.
    """
    keys = read_keys(context, server, [replace(one, schema=waiting) for one in stored])
    target = {(one.table, one.key): one.target for one in stored}
    right = []
    for key in keys:
        there = f" REFERENCES {identifier(target[key.table, key.name])}."
        clause = key.clause.replace(f" REFERENCES {identifier(_NOWHERE)}.", there)
        right.append(replace(key, schema=live, clause=clause))
    if keys:
        server.run(context, *(key.drop for key in keys), what=f"dropping the foreign keys of {live}")
    return serialized(right)
