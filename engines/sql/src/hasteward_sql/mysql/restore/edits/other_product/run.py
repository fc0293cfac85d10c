"""Prepares the conversion of a snapshot for another product, and rehearses it before the plan."""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from hasteward import EngineContext, Refused, RestoreOptions, RestoreSource, some_of
from hasteward_sql.mysql.collect.accounts import read_grants, split_account_name
from hasteward_sql.mysql.collect.catalog import read_account_names
from hasteward_sql.mysql.collect.client import Flavour, Server, release
from hasteward_sql.mysql.collect.privilege_checks import without_password_hashes
from hasteward_sql.mysql.dump.definitions import only_triggers
from hasteward_sql.mysql.facts.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.facts.scanner import Chunks, created_table, edited, scan
from hasteward_sql.mysql.facts.table_filter import only_table
from hasteward_sql.mysql.facts.table_offsets import SpanRecorder
from hasteward_sql.mysql.restore.edits.other_product.accounts import (
    MovedAccount,
    moved_account,
    plugin_of,
    would_shadow,
)
from hasteward_sql.mysql.restore.edits.other_product.collations import nearest_collation
from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion, MaskedSql
from hasteward_sql.mysql.restore.edits.other_product.obstacles import (
    EssentialDefinition,
    LateTimestamps,
    essential_programs,
    essential_table,
    unsupported_definitions,
)
from hasteward_sql.mysql.restore.edits.other_product.programs import converted_programs
from hasteward_sql.mysql.restore.edits.other_product.snapshot import ConvertedSnapshot
from hasteward_sql.mysql.restore.edits.other_product.tables import TableConverter
from hasteward_sql.mysql.restore.edits.other_product.upgrade import is_upgrade, removed_functions
from hasteward_sql.mysql.restore.server.checks import (
    check_server,
    entries_of,
    flavour_of,
    read_global_variables,
)
from hasteward_sql.mysql.restore.table.dropped_table import triggers_of

#: MariaDB's installation creates it for the system user of the server
_INSTALLED = "mysql@localhost"
_LATE_TIMESTAMPS_SINCE = (11, 5)
_NATIVE_PLUGIN = "mysql_native_password"
_NATIVE_IS_OFF = (
    "this server has mysql_native_password switched off; if it runs with mysql_native_password=ON,"
    " a restore creates such accounts with their passwords"
)


@dataclass(frozen=True, slots=True)
class ProductMove:
    """The snapshot to restore, and what its conversion for this server changes, if anything."""

    source: RestoreSource
    changes: Sequence[str] = ()
    accounts: Mapping[str, MovedAccount] = field(default_factory=dict)
    #: whether a setting of the server would let the passwords carry over
    native_is_off: bool = False

    def notes(self, new_accounts: Collection[str]) -> list[str]:
        """Return the notes for plan and result: the conversions, and what the `new_accounts` lose."""
        notes = list(self.changes)
        created = [account for name, account in self.accounts.items() if name in new_accounts]
        for account in created:
            notes += account.notes
        if self.native_is_off and not all(account.keeps_password for account in created):
            notes.append(_NATIVE_IS_OFF)
        return notes


def prepare_move(
    context: EngineContext, server: Server, source: RestoreSource, options: RestoreOptions
) -> ProductMove:
    """Wrap a snapshot of the other product, or of MySQL 5.7, so that the server takes it. Change nothing yet.

    Any other snapshot is returned as it is. Raise Refused if something cannot be converted, and for the other
    product without an explicit --force.
    """
    manifest, catalog = source.manifest, catalog_of(source.manifest)
    version = release(manifest.server_version)
    is_same_product = flavour_of(manifest) is server.flavour
    upgrades = is_same_product and server.flavour is Flavour.MYSQL and is_upgrade(version, server.release)
    if is_same_product and not upgrades:
        return ProductMove(source)
    entries = entries_of(manifest, options)
    _refuse_obstacles(
        server, {name: _only_in_mariadb(name, entry, options.table) for name, entry in entries.items()}
    )
    check_server(server, manifest, options)
    of_mysql_8 = server.flavour is Flavour.MARIADB and version >= (8,)
    default = "utf8mb4_0900_ai_ci" if of_mysql_8 else "utf8mb4_general_ci"
    conversion = Conversion(server.flavour, _read_collations(context, server), default, is_upgrade=upgrades)
    schemas = {name: _converted_entry(conversion, name, catalog["schemas"][name]) for name in entries}
    # A dry run, which refuses what cannot be converted and collects `conversion.changes`.
    _Rehearsal(context, server, conversion, options, schemas, version).run(source)
    plugins = {name: status for name, status, *_ in server.table(context, "SHOW PLUGINS")}
    accounts = _read_accounts(source, conversion, plugins)
    if not options.only_adds:  # such a restore creates no account
        accounts = _chosen_accounts(context, server, source, conversion, accounts)
    converted = {
        **catalog,
        "schemas": catalog["schemas"] | schemas,
        "accounts": list(accounts),
        "rights": {name: account.grants for name, account in accounts.items()},
    }
    if upgrades:
        changes = [f"definitions are converted from MySQL {manifest.server_version} to {server.version}"]
    else:
        converted["tablespaces"] = []
        changes = [f"definitions are converted from {flavour_of(manifest)} to {server.flavour}; rows are not"]
    changes += [f"{change}: {', '.join(sorted(names))}" for change, names in conversion.changes.items()]
    manifest = replace(manifest, catalog=converted)
    snapshot = ConvertedSnapshot(source, source.snapshot_id, manifest, conversion, accounts)
    return ProductMove(snapshot, changes, accounts, native_is_off=plugins.get(_NATIVE_PLUGIN) == "DISABLED")


def _only_in_mariadb(schema: str, entry: SchemaEntry, table: str) -> list[str]:
    """Describe the schema's sequences and system-versioned tables, which MySQL lacks.

    `table` is the only table to restore, or "" for all.
    """
    obstacles = [f"sequence {schema}.{name} (use AUTO_INCREMENT)" for name in entry.get("sequences", ())]
    versioned = [name for name in entry.get("versioned", ()) if table in {"", name}]
    obstacles += [f"system-versioned table {schema}.{name} (DROP SYSTEM VERSIONING)" for name in versioned]
    return obstacles


def _refuse_obstacles(server: Server, obstacles: Mapping[str, Sequence[str]]) -> None:
    """Raise Refused if any schema has objects that cannot be converted, and suggest moving the others."""
    named = list(chain.from_iterable(obstacles.values()))
    if not named:
        return
    others = [f"--database {shlex.quote(schema)}" for schema in obstacles if not obstacles[schema]]
    refusal = Refused(
        f"{server.flavour} {server.version} does not support these: {'; '.join(named)}",
        hint="change or drop them in the source, or in a restored copy of it, and back that up",
        code="restore.cannot_move",
    )
    if others:
        refusal.add_hint(f"or move the other schemas: add {' '.join(others)}")
    raise refusal


def _read_collations(context: EngineContext, server: Server) -> set[str]:
    """Return the names of the server's collations, with ``utf8_`` spelled as ``utf8mb3_``."""
    rows = server.table(context, "SELECT * FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY")
    names = []
    for row in rows:
        names.append(row[0])
        names += row[2:3]  # only MariaDB has this column, with the full name
    return {name.replace("utf8_", "utf8mb3_") for name in names}


def _converted_entry(conversion: Conversion, schema: str, stored: SchemaEntry) -> SchemaEntry:
    """Return a schema's manifest entry for the other product, and note what the schema loses.

    The tables' offsets (``spans``) are cleared, because conversion shifts them.
    """
    entry = stored.copy()
    entry["collation"] = nearest_collation(conversion, entry["collation"], schema)
    entry["spans"] = []
    entry["tables"] = {name: "InnoDB" if was == "Aria" else was for name, was in entry["tables"].items()}
    if entry.pop("comment", ""):
        conversion.note("schemas lose their comment", schema)
    if entry.pop("encrypted", None):
        conversion.note("schemas lose their DEFAULT ENCRYPTION", schema)
    return entry


def _chosen_accounts(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    conversion: Conversion,
    converted: Mapping[str, MovedAccount],
) -> dict[str, MovedAccount]:
    """Return the `converted` accounts that the restore may create, and note those left out.

    An account that would be created locked is left out if it could take over the logins of an existing one.
    """
    accounts = dict(converted)
    existing = read_account_names(context, server)
    for name in catalog_of(source.manifest)["accounts"]:
        if name not in accounts:
            conversion.note("roles and MariaDB's own accounts are not created", name)
        elif not accounts[name].keeps_password and would_shadow(name, existing):
            del accounts[name]
            change = "accounts that could lock out an existing one are not created, even if they are definers"
            conversion.note(change, name)
    return accounts


def _read_accounts(
    source: RestoreSource, conversion: Conversion, plugins: Mapping[str, str]
) -> dict[str, MovedAccount]:
    """Read the snapshot's users and convert them for a server whose `plugins` have these states.

    Roles and MariaDB's mysql@localhost are skipped.
    """
    users = [
        name for name in catalog_of(source.manifest)["accounts"] if split_account_name(name)[1] is not None
    ]
    if not conversion.is_upgrade:
        users = [name for name in users if name != _INSTALLED]
    if not users:
        return {}
    rights = read_grants(source, users)
    accounts = {}
    for section, chunks in source.read([f"account:{name}" for name in users]):
        create = b"".join(map(bytes, chunks))
        grants = without_password_hashes(rights[section.name])
        if conversion.is_upgrade and plugins.get(plugin_of(create)) == "ACTIVE":
            accounts[section.name] = MovedAccount(create, grants, notes=[], keeps_password=True)
            continue
        accounts[section.name] = moved_account(
            section.name,
            create,
            grants,
            into=conversion.into,
            has_native=plugins.get(_NATIVE_PLUGIN) == "ACTIVE",
            random_hex=secrets.token_hex(20),
        )
    return accounts


@dataclass(slots=True)
class _Rehearsal:
    """A dry run of the conversion, which finds obstacles and records the new table offsets in `schemas`."""

    context: EngineContext
    server: Server
    conversion: Conversion
    options: RestoreOptions
    schemas: Mapping[str, SchemaEntry]
    source_version: tuple[int, ...]
    essentials: list[EssentialDefinition] = field(default_factory=list)
    obstacles: dict[str, list[str]] = field(default_factory=dict)

    def run(self, source: RestoreSource) -> None:
        """Convert all selected schemas without loading them. Raise Refused if the server cannot take them."""
        keys = []
        for name in self.schemas:
            keys += [f"tables:{name}", f"programs:{name}", f"views:{name}"]
        for section, chunks in source.read(keys):
            if section.kind == "tables":
                self._tables(section.name, chunks)
                continue
            text = b"".join(map(bytes, chunks))
            if section.kind == "views":
                self._check_views(section.name, text)
            self._programs(section.name, text)
        for essential, reason in unsupported_definitions(self.context, self.server, self.essentials).items():
            self.obstacles[essential.schema].append(f"{essential} ({reason})")
        _refuse_obstacles(self.server, self.obstacles)
        self._check_trust()

    def _tables(self, schema: str, chunks: Chunks) -> None:
        """Convert a schema's tables without loading them, and collect what the restore must know first.

        That is their definitions, for the server's syntax check; their offsets in the converted dump, for a
        parallel load; and TIMESTAMP values after 2038, which MySQL cannot store.
        """
        if self.options.table:
            chunks = only_table(chunks, self.options.table)
        spans, late = SpanRecorder(), LateTimestamps()
        for unit in scan(edited(chunks, TableConverter(self.conversion, schema).converted)):
            spans.take(unit)
            if self.source_version >= _LATE_TIMESTAMPS_SINCE:
                late.take(unit)
            if title := created_table(unit):
                self.essentials.append(essential_table(schema, title[1], unit.data))
        if recorded := spans.entry():
            self.schemas[schema].update({"head": recorded["head"], "spans": recorded["spans"]})
        self.obstacles[schema] = [
            f"TIMESTAMP after January 2038 in {schema}.{name} (use DATETIME)" for name in sorted(late.columns)
        ]

    def _programs(self, schema: str, text: bytes) -> None:
        """Convert a schema's stored programs, and collect them for the server's syntax check.

        The restore of a single table needs only its triggers, and none if it gets a new name.
        """
        if table := self.options.table:
            text = b"" if self.options.rename else only_triggers(text, triggers_of(self.server, text, table))
        self.essentials += essential_programs(schema, converted_programs(self.conversion, schema, text))

    def _check_views(self, schema: str, views: bytes) -> None:
        """Raise Refused if an upgrade would lose views to removed functions, and nothing may be skipped."""
        if not self.conversion.is_upgrade or self.options.may_skip or self.options.table:
            return
        if functions := removed_functions(MaskedSql(views)):
            raise Refused(
                f"views of {schema} call functions that MySQL 8 has removed: {', '.join(functions)}",
                hint="--skip-broken restores the rest, and lists these views with their SQL",
                code="restore.cannot_move",
            )

    def _check_trust(self) -> None:
        """Raise Refused if the server's binary log would make it reject some of the stored functions.

        MySQL has a binary log by default, and MariaDB has none.
        """
        functions = [str(essential) for essential in self.essentials if essential.needs_trust]
        distrusting = {"log_bin": "ON", "log_bin_trust_function_creators": "OFF"}
        if functions and read_global_variables(self.context, self.server, *distrusting) == distrusting:
            raise Refused(
                "the server has a binary log and would not create these, which are not declared"
                f" DETERMINISTIC, NO SQL or READS SQL DATA: {some_of(functions)}",
                hint="SET GLOBAL log_bin_trust_function_creators = 1   (in the server; then run this again)",
                code="restore.functions",
            )
