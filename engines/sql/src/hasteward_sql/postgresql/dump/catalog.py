"""Builds the manifest's catalog from what was read of the server. `facts.manifest` describes its keys."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast

from hasteward import Manifest
from hasteward_sql.postgresql.collect.catalog import EXTENSION_INDEXES, ServerGlobals
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import ExcludedRows
from hasteward_sql.postgresql.facts.manifest import (
    Catalog,
    ContentEntry,
    DatabaseEntry,
    DatabaseProperties,
    ExcludedRowsEntry,
    ParameterGrantEntry,
    RoleEntry,
    TablespaceEntry,
    catalog_of,
)
from hasteward_sql.postgresql.facts.memberships import membership_entry
from hasteward_sql.postgresql.facts.ownership import Ownership

_PROVIDERS = {"c": "libc", "i": "icu", "b": "builtin", "d": "libc"}
#: since this version a partitioned table can have a foreign key that is NOT VALID
_NOT_VALID_FROM = 18


def is_from_standby(manifest: Manifest) -> bool:
    """Return whether the backup was taken from a standby."""
    if catalog_of(manifest).get("standby"):
        return True
    # Older backups of a cluster lack the flag, but only a standby's dump has sections of sequences.
    return any(section.kind == "sequences" for section in manifest.sections)


def database_entry(row: Mapping[str, Any]) -> DatabaseProperties:
    """Return the manifest entry for a row of pg_database. Columns that the server lacks become null."""
    entry: DatabaseProperties = {
        "encoding": row["encoding_name"],
        "collate": row["datcollate"],
        "ctype": row["datctype"],
        "provider": _PROVIDERS.get(str(row.get("datlocprovider", "c")), "libc"),
        "icu_locale": row.get("datlocale", row.get("daticulocale")),
        "icu_rules": row.get("daticurules"),
        "owner": row["owner"],
        "tablespace": row["tablespace"],
        "is_template": row["datistemplate"],
        "connection_limit": row["datconnlimit"],
        "acl": row["acl"],
        "grants": row["grants"],
        "comment": row["comment"],
        "settings": row["settings"],
        "bytes": row["bytes"],
    }
    if row.get("subscriptions"):
        entry["subscriptions"] = row["subscriptions"]
    return entry


def content_entry(counts: dict[str, int] | None, ownership: Ownership) -> ContentEntry:
    """Return the part of a database's manifest entry that describes its content.

    `counts` has the number of objects of each kind. It is None if they changed during the dump, and is then
    recorded as null. "superuser" lists the objects that only a superuser can create.
    """
    return {
        # Extension indexes get a key of their own, because older releases compare every kind in "counts".
        "counts": counts and {kind: number for kind, number in counts.items() if kind != EXTENSION_INDEXES},
        "extension_indexes": counts.get(EXTENSION_INDEXES) if counts else None,
        "superuser": list(ownership.superuser),
        "extensions": [extension.copy() for extension in ownership.extensions],
    }


def excluded_entry(excluded: ExcludedRows, major: int) -> ExcludedRowsEntry:
    """Return the part of a database's manifest entry about the rows that its dump leaves out."""
    entry: ExcludedRowsEntry = {
        "emptied": [list(table) for table in excluded.tables],
        "not_valid": [[*key.table, key.name] for key in excluded.keys],
    }
    moved = [key for key in excluded.keys if key.partitioned and major < _NOT_VALID_FROM]
    if moved:
        entry["on_partitions"] = [
            {"key": [*key.table, key.name], "partitions": [list(table) for table in key.partitions]}
            for key in moved
        ]
    return printable(entry)


def role_entry(row: Mapping[str, Any]) -> RoleEntry:
    """Return the manifest entry of a role, which leaves out its password."""
    return {
        "name": row["rolname"],
        "superuser": row["rolsuper"],
        "inherit": row["rolinherit"],
        "createrole": row["rolcreaterole"],
        "createdb": row["rolcreatedb"],
        "login": row["rolcanlogin"],
        "replication": row["rolreplication"],
        "bypassrls": row["rolbypassrls"],
        "connection_limit": row["rolconnlimit"],
        "valid_until": row["rolvaliduntil"],
        "comment": row["comment"],
        "settings": row["settings"],
    }


def catalog_entry(
    server_globals: ServerGlobals,
    parameters: Sequence[ParameterGrantEntry],
    databases: dict[str, DatabaseEntry],
) -> Catalog:
    """Return the catalog of a server and its `databases`. `parameters` are grants on parameters."""
    return {
        "superuser": server_globals.superuser,
        "settings": list(server_globals.settings),
        "configuration": dict(server_globals.configuration),
        "address": dict(server_globals.address),
        "parameters": [row.copy() for row in parameters],
        "roles": [role_entry(row) for row in server_globals.roles],
        "memberships": [membership_entry(row) for row in server_globals.memberships],
        "tablespaces": [cast("TablespaceEntry", dict(row)) for row in server_globals.tablespaces],
        "databases": databases,
    }
