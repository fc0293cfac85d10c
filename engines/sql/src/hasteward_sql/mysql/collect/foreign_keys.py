"""Carries foreign keys between schemas across a swap.

RENAME TABLE would break them, because a key follows the table and not its name. So they are dropped before
the swap and added again afterwards, under the same names. A kept schema refers only to other kept tables: an
old key must not block changes to a live table.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass, replace

from hasteward import EngineContext, Lack, LackKind, Manifest, RunFailed
from hasteward_sql.mysql.collect.catalog import NEW_PREFIX, CrossSchemaKey, is_ours, read_crossings
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.lacks import report_lack, server_words
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.quoting import encoded, identifier, qualified, use
from hasteward_sql.mysql.facts.scanner import NAME_STR, Chunks, clauses, unquoted, with_clauses
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY, with_definitions

#: rows of the marker table: keys of the schema's own tables, and keys of other schemas that refer to it
OWN_KEYS = "keys"
INCOMING_KEYS = "incoming"
#: keys refer to this schema, which never exists, while their table waits beside the live schemas
_NOWHERE = f"{NEW_PREFIX}nowhere"
_KEY = (
    "CONSTRAINT_SCHEMA",
    "TABLE_NAME",
    "CONSTRAINT_NAME",
    "UNIQUE_CONSTRAINT_SCHEMA",
    "REFERENCED_TABLE_NAME",
)
_KEYS = f"SELECT {', '.join(map(as_hex, _KEY))} FROM information_schema.REFERENTIAL_CONSTRAINTS"  # noqa: S608 - words of ours


@dataclass(frozen=True, slots=True)
class ForeignKeyDefinition:
    """One foreign key. `clause` is from SHOW CREATE TABLE; `indexes` are the names of the table's indexes."""

    schema: str
    table: str
    name: str
    clause: str
    indexes: Sequence[str] = ()

    @property
    def title(self) -> str:
        """The key's name in the list of what a restore lacks."""
        return f"foreign key {self.table}.{self.name} in {self.schema}"

    @property
    def drop(self) -> str:
        """The statement that drops this foreign key."""
        return f"ALTER TABLE {qualified(self.schema, self.table)} DROP FOREIGN KEY {identifier(self.name)}"

    @property
    def add(self) -> str:
        """The statement that adds this foreign key."""
        return f"ALTER TABLE {qualified(self.schema, self.table)} ADD {self.clause}"


def involving(crossings: Iterable[CrossSchemaKey], schema: str) -> list[CrossSchemaKey]:
    """Return the foreign keys from or to `schema`, which a swap of it must drop and add again.

    Keys of tables in hasteward's own schemas are left out, because the restore has handled them already.
    """
    return [key for key in crossings if schema in {key.schema, key.target} and not is_ours(key.schema)]


def crossings_of(manifest: Manifest, schema: str) -> list[CrossSchemaKey]:
    """Return the foreign keys from `schema` to other schemas, as the manifest lists them."""
    stored = catalog_of(manifest).get("crossings", [])
    crossings = (CrossSchemaKey(key["schema"], key["table"], key["key"], key["target"]) for key in stored)
    return [key for key in crossings if key.schema == schema]


def read_parents(context: EngineContext, server: Server) -> dict[tuple[str, str, str], tuple[str, str]]:
    """Map (schema, table, name) of every foreign key to the (schema, table) that it refers to."""
    rows = sorted(tuple(map(str, row)) for row in server.rows(context, _KEYS))
    return {(schema, table, key): (target, parent) for schema, table, key, target, parent in rows}


def read_keys(
    context: EngineContext, server: Server, crossings: Sequence[CrossSchemaKey]
) -> list[ForeignKeyDefinition]:
    """Read the definitions of these foreign keys, with one SHOW CREATE TABLE for each table."""
    keys: list[ForeignKeyDefinition] = []
    for schema, table in dict.fromkeys((crossing.schema, crossing.table) for crossing in crossings):
        lines = read_clauses(context, server, schema, table)
        indexes = _index_names(lines)
        for crossing in crossings:
            prefix = f"CONSTRAINT {identifier(crossing.key)} FOREIGN KEY "
            if (crossing.schema, crossing.table) == (schema, table):
                matching = (line for line in lines if line.startswith(prefix))
                keys += [
                    ForeignKeyDefinition(schema, table, crossing.key, line, indexes) for line in matching
                ]
    return keys


def read_clauses(context: EngineContext, server: Server, schema: str, table: str) -> list[str]:
    """Return the definitions of a table's columns, indexes and constraints, from SHOW CREATE TABLE."""
    create = server.table(context, f"SHOW CREATE TABLE {qualified(schema, table)}")[0][1]
    return [clause.decode(errors="surrogateescape") for clause in clauses(encoded(create))[1]]


def _index_names(lines: Iterable[str]) -> list[str]:
    """Return the names of the plain indexes (``KEY name (...)``) among the clauses of a CREATE TABLE."""
    matches = (re.match(f"KEY ({NAME_STR})", line) for line in lines)
    return [unquoted(match[1]) for match in matches if match]


def serialized(keys: Iterable[ForeignKeyDefinition]) -> bytes:
    """Return foreign keys as JSON, for a row of the marker table."""
    return json.dumps([astuple(key) for key in keys]).encode()


def add_keys(
    context: EngineContext, server: Server, marks: Sequence[tuple[Mapping[str, bytes], str]]
) -> None:
    """Add back the foreign keys that were dropped for a swap. Report each key that the server refuses.

    Each entry of `marks` has the rows of a marker table, and the name of the row that lists the keys.
    """
    keys = []
    for rows, part in marks:
        keys += [ForeignKeyDefinition(*fields) for fields in json.loads(rows.get(part, b"[]"))]
    if not keys:
        return
    # An interrupted run may have added some of the keys already, or not have dropped them yet.
    existing = {
        (crossing.schema, crossing.table, crossing.key) for crossing in read_crossings(context, server)
    }
    for key in keys:
        if (key.schema, key.table, key.name) in existing:
            continue
        try:
            server.run(context, "SET foreign_key_checks = 0", key.add, what=f"foreign key {key.name}")
            _restore_index_name(context, server, key)
        except RunFailed as error:
            lack = Lack(LackKind.OBJECT, key.title, server_words(error), f"{use(key.schema)}; {key.add}")
            report_lack(context, server, lack)


def _restore_index_name(context: EngineContext, server: Server, key: ForeignKeyDefinition) -> None:
    """Give the index of a re-added foreign key its former name.

    Adding a key can make the server name the key's index after the key. `key.indexes` are the table's index
    names from before. If exactly one of them is missing now, that is the former name.
    """
    if not key.indexes or key.name in key.indexes:
        return
    current_names = _index_names(read_clauses(context, server, key.schema, key.table))
    lost_names = [name for name in key.indexes if name not in current_names]
    if key.name in current_names and len(lost_names) == 1:
        rename = f"RENAME INDEX {identifier(key.name)} TO {identifier(lost_names[0])}"
        table = qualified(key.schema, key.table)
        server.run(context, f"ALTER TABLE {table} {rename}", what=f"naming the index of {key.name}")


def redirect_keys(chunks: Chunks, targets: Collection[str]) -> Iterator[bytes]:
    """Return a dump whose foreign keys into the schemas `targets` refer to a nonexistent schema instead.

    The loaded tables then cannot block changes to live rows while they wait for the swap.
    """

    def redirected(clause: bytes) -> bytes:
        """Return a clause of CREATE TABLE, with `_NOWHERE` as the schema if it is a key into `targets`."""
        key = FOREIGN_KEY.match(clause)  # group 1 is the referenced schema, if the key names one
        if key is None or unquoted(key[1] or b"") not in targets:
            return clause
        return clause[: key.start(1)] + identifier(_NOWHERE).encode() + clause[key.end(1) :]

    def with_redirected_keys(create: bytes) -> bytes:
        _, definitions, _ = clauses(create)
        return with_clauses(create, map(redirected, definitions))

    return with_definitions(chunks, with_redirected_keys)


def drop_waiting_keys(
    context: EngineContext, server: Server, waiting: str, live: str, stored: Sequence[CrossSchemaKey]
) -> bytes:
    """Drop the foreign keys into other schemas from the loaded schema `waiting`, before it replaces `live`.

    For the load, these keys were pointed at a nonexistent schema (`_NOWHERE`); `stored` has their real
    targets from the manifest. Return the real definitions as JSON for the marker table, so that they can be
    added to `live` after the swap.
    """
    keys = read_keys(context, server, [replace(crossing, schema=waiting) for crossing in stored])
    target = {(crossing.table, crossing.key): crossing.target for crossing in stored}
    real_keys = []
    for key in keys:
        reference = f" REFERENCES {identifier(target[key.table, key.name])}."
        clause = key.clause.replace(f" REFERENCES {identifier(_NOWHERE)}.", reference)
        real_keys.append(replace(key, schema=live, clause=clause))
    if keys:
        server.run(context, *(key.drop for key in keys), what=f"dropping the foreign keys of {live}")
    return serialized(real_keys)
