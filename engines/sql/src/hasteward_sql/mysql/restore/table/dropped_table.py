# ruff: noqa: S608 - every name and value goes through quoting.py
"""Finds the triggers, keys and grants of a dropped table that is restored.

It also reports where the restored table no longer fits the live tables around it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from hasteward import EngineContext, HastewardError, Lack, LackKind, Manifest, RestoreSource, Warned, counted
from hasteward_sql.mysql.collect.accounts import compare_accounts, describe_lacking, own_grants, read_grants
from hasteward_sql.mysql.collect.catalog import PUBLIC, Schema, account_name, read_account_names, read_schemas
from hasteward_sql.mysql.collect.client import Server, plain_each
from hasteward_sql.mysql.collect.foreign_keys import OWN_KEYS, ForeignKeyDefinition, read_parents
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.parked_tables import PARKED_PREFIX, ForeignKeyLink, TableName, read_links
from hasteward_sql.mysql.dump.definitions import only_triggers, trigger_tables
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.privileges import escape_wildcards
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, definers_in
from hasteward_sql.mysql.facts.quoting import encoded, identifier, qualified
from hasteward_sql.mysql.facts.scanner import (
    ANY_NAME,
    Chunks,
    Unit,
    clauses,
    created_table,
    edited,
    tokens,
    unquoted,
    with_clauses,
)
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY

_SEQUENCE = re.compile(
    rb"(?i)\b(?:(?:next|last|set)val\s*\(|VALUE\s+FOR\b)\s*(?:%b\.)?(%b)|(%b)\.(?:next|curr)val\b"
    % ((ANY_NAME,) * 3)
)


@dataclass(slots=True)
class TableAttachments:
    """The triggers, foreign keys and grants that a restored table gets when it enters a live schema.

    `keys` are clauses of CREATE TABLE, `lacks` what cannot be restored, and `notes` what will not work.
    """

    triggers: bytes = b""
    keys: Sequence[bytes] = ()
    grants: Sequence[str] = ()
    notes: Sequence[str] = ()
    lacks: Sequence[Lack] = ()
    #: the names that its defaults and triggers use as sequences
    sequences: set[str] = field(default_factory=set)
    #: the foreign keys that other tables of its schema have into it
    incoming: list[ForeignKeyDefinition] = field(default_factory=list)

    @classmethod
    def stored_in(cls, marks: Mapping[str, bytes]) -> TableAttachments:
        """Return the triggers and keys that an undo has saved in `marks` when it took the table out."""
        keys = [encoded(ForeignKeyDefinition(*key).clause) for key in json.loads(marks.get(OWN_KEYS, b"[]"))]
        return cls(marks.get("programs", b""), keys)

    def find_incoming(self, chunks: Chunks, *, table: TableName) -> Iterator[bytes]:
        """Pass a schema's dump through unchanged, and collect the foreign keys into `table` in `incoming`."""

        def collect(unit: Unit) -> bytes:
            self.incoming.extend(_keys_into(table, unit))
            return unit.data

        self.incoming = []
        return edited(chunks, collect)

    def take_from(self, create: bytes) -> bytes:
        """Remember the foreign keys and sequences of a CREATE TABLE, and return it without the foreign keys.

        During the load, the keys must not block changes to live rows.
        """
        _, parts, _ = clauses(create)
        if not parts:
            return create
        self.keys = [part for part in parts if FOREIGN_KEY.match(part)]
        self.sequences = {unquoted(b"".join(name)) for name in _SEQUENCE.findall(create + self.triggers)}
        return with_clauses(create, (part for part in parts if part not in self.keys))


def _keys_into(table: TableName, unit: Unit) -> Iterator[ForeignKeyDefinition]:
    """Yield the foreign keys into `table`, if `unit` creates another table of the same schema."""
    definition = created_table(unit)
    if not definition:
        return
    schema, parent = table
    _, child = definition
    if child == parent:
        return
    _, parts, _ = clauses(unit.data)
    for clause in parts:
        key = FOREIGN_KEY.match(clause)
        if key is None:
            continue
        other_schema, referenced = key.group(1, 2)
        if not other_schema and unquoted(referenced) == parent:
            name = unquoted(tokens(key[0])[2])  # after CONSTRAINT and a space
            yield ForeignKeyDefinition(schema, child, name, clause.decode(errors="replace"))


def _folded(server: Server, name: str) -> str:
    """Return a name in lower case if the server has ``lower_case_table_names`` set."""
    return name.lower() if server.lower_case else name


def triggers_of(server: Server, programs: bytes, table: str) -> dict[str, str]:
    """Return the triggers on `table` among dumped programs: trigger name to table name, as dumped."""
    wanted = _folded(server, table)
    return {
        trigger: name for trigger, name in trigger_tables(programs).items() if _folded(server, name) == wanted
    }


def read_attachments(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    table: TableName,
    *,
    live: Schema,
    rewrite: Rewrite | None,
    from_cluster: bool,
) -> TableAttachments:
    """Read the triggers and grants that `table` has in the snapshot, with notes on what cannot be restored.

    `live` is the schema that receives the table. `rewrite` adapts the triggers of a copy. The table's foreign
    keys are found later, while it is loaded. It gets grants only if it comes `from_cluster`: this server has
    kept the grants on its own dropped table, so any that is missing was revoked.
    """
    schema, table_name = table
    programs = b""
    for _, chunks in source.read([f"programs:{schema}"]):
        programs += b"".join(map(bytes, chunks))
    if rewrite:
        programs = rewrite.apply(programs).text
    names = triggers_of(server, programs, table_name).keys()
    # a table that a killed run has parked is removed first, together with its triggers
    taken = {name for name, owner in live.trigger_tables.items() if not owner.startswith(PARKED_PREFIX)}
    triggers = only_triggers(programs, names - taken)
    lacks = [
        Lack(
            LackKind.OBJECT,
            f"trigger {name} in {live.name}",
            f"table {live.trigger_tables[name]} has one of that name",
            "drop that trigger, then undo and restore again",
        )
        for name in sorted(names & taken)
    ]
    accounts = {PUBLIC} | {account_name(*pair) for pair in read_account_names(context, server)}
    if server.sees_accounts and server.sets_definers:
        missing = {definer for definer in definers_in(triggers) if account_name(*definer) not in accounts}
        lacks += [_lack_of_definer(definer, (live.name, table_name)) for definer in sorted(missing, key=str)]
    grants, notes = _read_table_grants(server, source, table, accounts)
    if grants and not from_cluster:
        notes += describe_lacking(compare_accounts(context, server, grants, stale=()).lacking)
    statements = list(chain(*grants.values())) if from_cluster else []
    return TableAttachments(triggers, grants=statements, notes=notes, lacks=lacks)


def _lack_of_definer(definer: tuple[str, str | None], table: TableName) -> Lack:
    """Return the lack of a trigger's definer, with the SQL that creates it without a login."""
    schema, name = table
    user, host = definer
    account = identifier(user) if host is None else f"{identifier(user)}@{identifier(host)}"
    create = f"CREATE ROLE {account}" if host is None else f"CREATE USER {account} ACCOUNT LOCK"
    rights = f"SELECT, INSERT, UPDATE, DELETE, EXECUTE, TRIGGER ON {identifier(escape_wildcards(schema))}.*"
    return Lack(
        LackKind.OBJECT,
        f"definer {account_name(*definer)} of a trigger on {name} in {schema}",
        "the account does not exist, so the writes that fire the trigger fail",
        f"{create}; GRANT {rights} TO {account};",
    )


def _read_table_grants(
    server: Server, source: RestoreSource, table: TableName, accounts: Collection[str]
) -> tuple[dict[str, list[str]], list[str]]:
    """Return the snapshot's grants on `table` to existing `accounts`, and a note for each other grant."""
    grants = {}
    notes: list[str] = []
    on_table = f" ON {qualified(*table)} TO "
    reason = "does not exist" if server.sees_accounts else f"cannot be seen by {server.user}"
    for name, lines in read_grants(source, catalog_of(source.manifest)["accounts"]).items():
        wanted = [line for line in own_grants(name, lines) if on_table in line]
        if wanted and name in accounts:
            grants[name] = wanted
        else:
            notes += [f"account {name} {reason}, so this is left out: {line}" for line in wanted]
    return grants, notes


def report_lost_keys(
    context: EngineContext,
    server: Server,
    manifest: Manifest,
    table: TableName,
    keys: Sequence[ForeignKeyDefinition],
) -> None:
    """Report the snapshot's foreign keys into `table` that other tables no longer have.

    Such keys are dropped before a DROP TABLE, or have followed a RENAME. They are not recreated, because
    restoring one table alters no other table. `keys` are the snapshot's keys from the same schema.
    """
    try:
        lost = list(_lost_keys(context, server, manifest, table, keys))
    except HastewardError as error:
        text = f"the foreign keys into {table[1]} were not compared with the snapshot: {error.message}"
        context.reporter.emit(Warned("restore.left_out", text))
        return
    for key, parent in lost:
        state = f"now refers to {'.'.join(parent)}" if parent else "is gone"
        if key.clause:
            remedy = f"{key.drop}; {key.add}" if parent else key.add
            report_lack(context, server, Lack(LackKind.OBJECT, key.title, f"it {state}", remedy))
            continue
        text = (
            f"{key.title} {state}, and may have referred to {table[1]}; hasteward export with --database"
            f" {key.schema} --table {key.table} shows it"
        )
        context.reporter.emit(Warned("restore.left_out", text))


def _lost_keys(
    context: EngineContext,
    server: Server,
    manifest: Manifest,
    table: TableName,
    same_schema: Sequence[ForeignKeyDefinition],
) -> Iterator[tuple[ForeignKeyDefinition, TableName | None]]:
    """Yield each foreign key into `table` that is gone or refers to another table, with its parent now.

    `same_schema` are the dumped keys from the table's own schema. Keys from other schemas come from the
    manifest, which names only the schema that they refer to. Such a key has no `clause`, and counts as intact
    if it refers to any dumped table of that schema.
    """
    restored_schema, restored_table = table
    catalog = catalog_of(manifest)
    keys = list(same_schema)
    for crossing in catalog.get("crossings", ()):
        if crossing["schema"] != restored_schema and crossing["target"] == restored_schema:
            keys.append(
                ForeignKeyDefinition(crossing["schema"], crossing["table"], crossing["key"], clause="")
            )
    if not keys:
        return
    parents = read_parents(context, server)
    schemas = read_schemas(context, server)
    for key in keys:
        schema = _folded(server, key.schema)
        child = _folded(server, key.table)
        if schema not in schemas or child not in schemas[schema].tables:
            continue
        candidates = [restored_table] if key.clause else catalog["schemas"][restored_schema]["tables"]
        expected = {(_folded(server, restored_schema), _folded(server, name)) for name in candidates}
        parent = parents.get((schema, child, key.name))
        if parent not in expected:
            yield key, parent


def report_orphans(context: EngineContext, server: Server, table: TableName) -> None:
    """Report rows that violate a foreign key from or to the restored `table`.

    The other tables have changed since the backup, and the server does not check existing rows.
    """
    try:
        links = read_links(context, server, table)
        schemas = read_schemas(context, server, *{link.target for link in links}) if links else {}
        for link in links:
            for lack in _orphans(context, server, link, schemas):
                report_lack(context, server, lack)
    except HastewardError as error:
        text = f"the rows of {table[1]} were not checked against foreign keys: {error.message}"
        context.reporter.emit(Warned("restore.foreign_key", text))


def _orphans(
    context: EngineContext, server: Server, link: ForeignKeyLink, schemas: Mapping[str, Schema]
) -> Iterator[Lack]:
    """Yield a lack if a foreign key's parent table is missing, or if rows have no parent row."""
    key = f"the parents for foreign key {link.table}.{link.key} in {link.schema}"
    parent = f"{link.target}.{link.parent}"
    if link.target not in schemas or link.parent not in schemas[link.target].tables:
        reason = f"table {parent} is missing, so new rows are refused"
        yield Lack(LackKind.OBJECT, key, reason, "restore that table too")
        return
    filled = " AND ".join(f"c.{identifier(own)} IS NOT NULL" for own, _ in link.columns)
    equal = " AND ".join(f"c.{identifier(own)} = p.{identifier(other)}" for own, other in link.columns)
    query = (
        f"SELECT COUNT(*) FROM {qualified(link.schema, link.table)} c WHERE {filled}"
        f" AND NOT EXISTS (SELECT 1 FROM {qualified(link.target, link.parent)} p WHERE {equal})"
    )
    if count := int(plain_each(context, [server], query)[0]):
        reason = f"{counted(count, 'row')} without a parent in {parent}"
        yield Lack(
            LackKind.OBJECT, key, reason, "put the parents back with diff --rows, or delete these rows"
        )
