"""Builds the manifest's catalog, which describes the dumped server. It never contains a secret.

JSON::

    {"databases": {NAME: {"encoding", "collate", "ctype", "provider": "libc|icu|builtin", "icu_locale",
                          "icu_rules", "owner", "tablespace", "is_template", "connection_limit",
                          "acl": [text, ...] | null, "grants": [{"grantor", "grantee" (null: PUBLIC),
                          "privilege", "grantable"}, ...] | null, "comment",
                          "settings": [{"role" (null: all), "config": ["name=value", ...]}, ...],
                          "bytes": size on disk, "counts": {KIND: number} | null,
                          "extension_indexes": how many of its indexes are on tables of extensions | null,
                          "sizes": {SCHEMA.TABLE: bytes on disk as last counted, the largest ones},
                          "rows", "referenced", "cyclic": see `DumpProof`; only if the dump was understood,
                          "spans": ["KIND LENGTH WORK TABLE", ...], see `facts.spans`; only if it is large,
                          "left_out": [table of an extension whose rows are not in the dump, ...],
                          "emptied": [[schema, table whose rows were excluded or unread], ...], and with it
                          "not_valid": [[schema, table, foreign key into one of them], ...],
                          "on_partitions": [{"key": one of those, "partitions": [[schema, table], ...]}, ...]
                          for keys that their partitioned table cannot have NOT VALID,
                          "roles": [role that its content and rights name, ...],
                          "money_locale": lc_monetary of the dump, only if a column can hold money,
                          "incomplete": true, only if it had traces of a load, see `dump.incomplete`,
                          "unlogged": [SCHEMA.TABLE without its rows, ...], only of a standby or a recovery,
                          "one_moment": whether all this was read in the snapshot of its dump,
                          "subscriptions": {NAME: whether it is enabled}, only if there are any,
                          "superuser": [what only a superuser can create, ...],
                          "extensions": [{"name", "version", "schema", "config": has tables whose rows are
                          dumped, "outside": its schema is there before the content is}, ...]}},
     "roles": [{"name", "superuser", "inherit", "createrole", "createdb", "login", "replication",
                "bypassrls", "connection_limit", "valid_until", "comment", "settings"}, ...],
     "superuser": NAME of the bootstrap superuser, "settings": ["name=value" for everybody, ...],
     "configuration": {NAME: value of a setting of the server on which a load depends},
     "address": {NAME: value of a setting that says where the server listens},
     "parameters": [{"name", "grantor", "grantee" (null: PUBLIC), "privilege", "grantable"}, ...],
     "memberships": [{"role", "member", "grantor", "admin", "inherit", "set"}, ...],
     "without_rows": {NAME: [SCHEMA.TABLE whose rows were excluded or unread, ...]}, only if there are any,
     "unseen": [what was not dumped, ...], only if there is any that needs a superuser,
     "standby": whether the server was a standby, so that unlogged tables have no rows,
     "excluded": [NAME, ...], "tablespaces": [{"name", "owner", "location", "options"}, ...]}

An engine may add facts about the server. `counts` is null when objects were created or dropped during a
dump whose catalog could not be read in the same snapshot.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hasteward import Manifest
from hasteward_sql.postgresql.collect.catalog import EXTENSION_INDEXES, ServerGlobals
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import ExcludedRows
from hasteward_sql.postgresql.facts.memberships import membership_entry
from hasteward_sql.postgresql.facts.ownership import Ownership

_PROVIDERS = {"c": "libc", "i": "icu", "b": "builtin", "d": "libc"}
#: since this version a partitioned table can have a foreign key that is NOT VALID
_NOT_VALID_FROM = 18


def is_from_standby(manifest: Manifest) -> bool:
    """Return whether the backup was taken from a standby."""
    if manifest.catalog.get("standby"):
        return True
    # Older backups of a cluster lack the flag, but only a standby's dump has sections of sequences.
    return any(section.kind == "sequences" for section in manifest.sections)


def database_entry(row: Mapping[str, Any]) -> dict[str, Any]:
    """Return the manifest entry for a row of pg_database. Columns that the server lacks become null."""
    entry = {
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


def content_entry(counts: dict[str, int] | None, ownership: Ownership) -> dict[str, Any]:
    """Return the part of a database's manifest entry that describes its content.

    `counts` has the number of objects of each kind. It is None if they changed during the dump, and is then
    recorded as null. "superuser" lists the objects that only a superuser can create.
    """
    return {
        # Extension indexes get a key of their own, because older releases compare every kind in "counts".
        "counts": counts and {kind: number for kind, number in counts.items() if kind != EXTENSION_INDEXES},
        EXTENSION_INDEXES: counts and counts.get(EXTENSION_INDEXES),
        "superuser": list(ownership.superuser),
        "extensions": [dict(extension) for extension in ownership.extensions],
    }


def excluded_entry(excluded: ExcludedRows, counts: Mapping[str, int] | None, major: int) -> dict[str, Any]:
    """Return the part of a database's manifest entry about the rows that its dump leaves out."""
    entry: dict[str, Any] = {
        "emptied": excluded.tables,
        "not_valid": [[*key.table, key.name] for key in excluded.keys],
    }
    moved = [key for key in excluded.keys if key.partitioned and major < _NOT_VALID_FROM]
    if moved:
        entry["on_partitions"] = [
            {"key": [*key.table, key.name], "partitions": key.partitions} for key in moved
        ]
        # A restore then creates fewer constraints than the server has counted.
        entry["counts"] = counts and {
            kind: number for kind, number in counts.items() if kind != "constraints"
        }
    return printable(entry)


def role_entry(row: Mapping[str, Any]) -> dict[str, Any]:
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
    server_globals: ServerGlobals, parameters: Sequence[Mapping[str, Any]] = ()
) -> dict[str, Any]:
    """Return the server-wide part of the manifest's catalog. `parameters` are the grants on parameters."""
    return {
        "superuser": server_globals.superuser,
        "settings": list(server_globals.settings),
        "configuration": dict(server_globals.configuration),
        "address": dict(server_globals.address),
        "parameters": [dict(row) for row in parameters],
        "roles": [role_entry(row) for row in server_globals.roles],
        "memberships": [membership_entry(row) for row in server_globals.memberships],
        "tablespaces": [dict(row) for row in server_globals.tablespaces],
    }
