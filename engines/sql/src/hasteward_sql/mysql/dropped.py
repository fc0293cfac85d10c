# ruff: noqa: S608 - every name and value goes through quoting.py
"""What comes back with a dropped table, and where it no longer fits the live tables around it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, HastewardError, Manifest, RestoreSource, Warned
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.accounts import own_grants, read_grants
from hasteward_sql.mysql.catalog import PUBLIC, Schema, account_name, read_names, read_schemas
from hasteward_sql.mysql.client import Server, plain_each
from hasteward_sql.mysql.definitions import only_triggers, trigger_tables
from hasteward_sql.mysql.keys import Key, read_parents
from hasteward_sql.mysql.manifest import catalog_of
from hasteward_sql.mysql.parked import PARKED_PREFIX, Link, Table, read_links
from hasteward_sql.mysql.parts import FOREIGN_KEY
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.rewrite import Rewrite, definers_in
from hasteward_sql.mysql.scanner import (
    ANY_NAME,
    Chunks,
    Unit,
    clauses,
    created,
    edited,
    tokens,
    unquoted,
    with_clauses,
)

_SEQUENCE = re.compile(
    rb"(?i)\b(?:(?:next|last|set)val\s*\(|VALUE\s+FOR\b)\s*(?:%b\.)?(%b)|(%b)\.(?:next|curr)val\b"
    % ((ANY_NAME,) * 3)
)


@dataclass(slots=True)
class Belongings:
    """What a table gets as it enters a live schema. `keys` are clauses; `notes` say what cannot come."""

    triggers: bytes = b""
    keys: Sequence[bytes] = ()
    grants: Sequence[str] = ()
    notes: Sequence[str] = ()
    #: the names that its defaults and triggers use as sequences
    sequences: set[str] = field(default_factory=set)
    #: the foreign keys that other tables of its schema have into it
    incoming: list[Key] = field(default_factory=list)

    def find_incoming(self, chunks: Chunks, *, table: Table) -> Iterator[bytes]:
        """Passes on the dump of the schema."""

        def look(unit: Unit) -> bytes:
            if (made := created(unit)) and made[1] != table[1]:
                for key in filter(None, map(FOREIGN_KEY.match, clauses(unit.data)[1])):
                    if not key[1] and unquoted(key[2]) == table[1]:
                        name, clause = unquoted(tokens(key[0])[2]), key.string.decode(errors="replace")
                        self.incoming.append(Key(table[0], made[1], name, clause))
            return unit.data

        self.incoming = []
        return edited(chunks, look)

    def take_from(self, create: bytes) -> bytes:
        """Returns the definition without its foreign keys, which must not hold live rows during the load."""
        if not (parts := clauses(create)[1]):
            return create
        self.keys = [part for part in parts if FOREIGN_KEY.match(part)]
        self.sequences = {unquoted(b"".join(name)) for name in _SEQUENCE.findall(create + self.triggers)}
        return with_clauses(create, (part for part in parts if part not in self.keys))


def triggers_of(server: Server, programs: bytes, table: str) -> dict[str, str]:
    """Those of `trigger_tables` that are on this table."""
    fold = str.lower if server.lower_case else str
    return {name: on for name, on in trigger_tables(programs).items() if fold(on) == fold(table)}


def read_belongings(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    table: Table,
    *,
    live: Schema,
    rewrite: Rewrite | None,
) -> Belongings:
    """The triggers and grants that `table` has in the snapshot. Its keys are found while it is loaded."""
    sections = source.read([f"programs:{table[0]}"])
    programs = b"".join(bytes(chunk) for _, chunks in sections for chunk in chunks)
    programs = rewrite.apply(programs).text if rewrite else programs
    names = triggers_of(server, programs, table[1]).keys()
    # what a killed run has parked is cleared away first
    taken = {name for name, on in live.trigger_tables.items() if not on.startswith(PARKED_PREFIX)}
    triggers = only_triggers(programs, names - taken)
    notes = [
        f"trigger {name} is left out: table {live.trigger_tables[name]} has one of that name"
        for name in sorted(names & taken)
    ]
    accounts = {PUBLIC, *(account_name(*pair) for pair in read_names(context, server))}
    if server.sees_accounts and server.sets_definers:
        gone = {account_name(*definer) for definer in definers_in(triggers)} - accounts
        notes += [f"triggers fail until their definer {name} is created" for name in sorted(gone)]
    grants, on = list[str](), f" ON {qualified(*table)} TO "
    why = "does not exist" if server.sees_accounts else f"cannot be seen by {server.user}"
    for name, lines in read_grants(source, catalog_of(source.manifest)["accounts"]).items():
        wanted = [line for line in own_grants(name, lines) if on in line]
        if name in accounts:
            grants += wanted
        else:
            notes += [f"account {name} {why}, so this is left out: {line}" for line in wanted]
    return Belongings(triggers, grants=grants, notes=notes)


def warn_of_sequences(
    context: EngineContext, server: Server, names: Collection[str], *, live: str, loaded: str
) -> None:
    """A live sequence is left as it is. If it was created anew, it repeats values that the table has."""
    for name in names:
        # Galera's members are up to one step apart
        behind = server.plain(
            context,
            f"SELECT b.next_not_cached_value FROM {qualified(live, name)} a, {qualified(loaded, name)} b"
            " WHERE NOT a.cycle_option AND (b.next_not_cached_value + 0.0 - a.next_not_cached_value)"
            " * IF(a.increment < 0, -1, 1) >= IF(a.increment, 1, @@global.auto_increment_increment)",
        ).strip()
        if behind:
            text = f"sequence {name} is behind the snapshot: DO SETVAL({qualified(live, name)}, {behind}, 0)"
            context.reporter.emit(Warned("restore.sequence", text))


def warn_of_incoming(
    context: EngineContext, server: Server, manifest: Manifest, table: Table, keys: Sequence[Key]
) -> None:
    """Name the keys into `table` that other tables have lost, as they must before a DROP TABLE, or that have
    followed a RENAME. A restore of one table alters no other.
    """
    try:
        texts = list(_lost_keys(context, server, manifest, table, keys))
    except HastewardError as error:
        texts = [f"the foreign keys into {table[1]} were not compared with the snapshot: {error.message}"]
    for text in texts:
        context.reporter.emit(Warned("restore.left_out", text))


def _lost_keys(
    context: EngineContext, server: Server, manifest: Manifest, table: Table, own: Sequence[Key]
) -> Iterator[str]:
    """Of a key from another schema, the manifest knows neither its definition nor its parent."""
    catalog, fold = catalog_of(manifest), str.lower if server.lower_case else str
    far = [key for key in catalog.get("crossings", ()) if key["schema"] != table[0] == key["target"]]
    if not (keys := [*own, *(Key(key["schema"], key["table"], key["key"], "") for key in far)]):
        return
    parents, schemas = read_parents(context, server), read_schemas(context, server)
    for key in keys:
        schema, child = fold(key.schema), fold(key.table)
        parent = parents.get((schema, child, key.name))
        right = [table[1]] if key.clause else catalog["schemas"][table[0]]["tables"]
        if schema not in schemas or child not in schemas[schema].tables:
            continue
        if parent and parent[0] == fold(table[0]) and parent[1] in map(fold, right):
            continue
        text = f"foreign key {key.name} of {schema}.{child} "
        text += f"now refers to {'.'.join(parent)}" if parent else "is gone"
        if key.clause:
            yield f"{text}; to have it as in the snapshot: {f'{key.drop}; ' if parent else ''}{key.add}"
        else:
            yield (
                f"{text}, and may have referred to {table[1]}; hasteward export with --database {key.schema}"
                f" --table {key.table} shows it"
            )


def warn_of_orphans(context: EngineContext, server: Server, table: Table) -> None:
    """The other tables have moved on since the backup, and a server does not check rows that exist."""
    try:
        links = read_links(context, server, table)
        schemas = read_schemas(context, server, *{link.target for link in links}) if links else {}
        texts = [text for link in links for text in _orphans(context, server, link, schemas)]
    except HastewardError as error:
        texts = [f"the rows of {table[1]} were not checked against foreign keys: {error.message}"]
    for text in texts:
        context.reporter.emit(Warned("restore.foreign_key", text))


def _orphans(
    context: EngineContext, server: Server, link: Link, schemas: Mapping[str, Schema]
) -> Iterator[str]:
    key, parent = f"foreign key {link.key} of {link.schema}.{link.table}", f"{link.target}.{link.parent}"
    if link.target not in schemas or link.parent not in schemas[link.target].tables:
        yield f"{key} refuses new rows until table {parent} is restored too"
        return
    filled = " AND ".join(f"c.{identifier(own)} IS NOT NULL" for own, _ in link.columns)
    equal = " AND ".join(f"c.{identifier(own)} = p.{identifier(other)}" for own, other in link.columns)
    query = (
        f"SELECT COUNT(*) FROM {qualified(link.schema, link.table)} c WHERE {filled}"
        f" AND NOT EXISTS (SELECT 1 FROM {qualified(link.target, link.parent)} p WHERE {equal})"
    )
    if count := int(plain_each(context, [server], query)[0]):
        yield f"{key}: {counted(count, 'row')} without a parent in {parent}"
