"""Which databases and roles a restore includes, and what they must contain."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import EngineContext, Manifest, RestoreOptions
from hasteward_sql.postgresql.collect.catalog import read_counts
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, FORMAT
from hasteward_sql.postgresql.restore.target import Survey

_POSTGRES = BUILTIN_DATABASES[0]
#: counts that do not make a database worth restoring
_IGNORED = ("schemas", "extensions")
#: with this role, CloudNativePG puts the function user_search into "postgres"
_POOLER = "cnpg_pooler_pgbouncer"


def select_databases(
    context: EngineContext, login: Login, manifest: Manifest, found: Survey, options: RestoreOptions
) -> RestoreOptions:
    """The `options` with the database "postgres" added, if it should be restored without being named.

    Many users keep their tables in it. It is restored if the snapshot has no other database, or if the
    server's own is empty, so that nothing is replaced. A takeover replaces it: a copy may have filled it.
    """
    databases = manifest.catalog.get("databases", {}) if manifest.format == FORMAT else {}
    counts = databases.get(_POSTGRES, {}).get("counts", {})
    if counts and any(role["name"] == _POOLER for role in manifest.catalog.get("roles", [])):
        counts = {**counts, "functions": max(0, counts["functions"] - 1)}
    if options.databases or not has_content(counts):
        return options
    others = [name for name in databases if name not in BUILTIN_DATABASES]
    live = found.databases.get(_POSTGRES)
    if others and live and not live.owned:
        return options
    if "recovered" in manifest.catalog and not user_databases(found):
        # the plan that was confirmed before the recovery has named it, as the server's only database
        return replace(options, databases=(*others, _POSTGRES))
    if (
        others
        and live
        and not options.original_is_gone
        and has_content(read_counts(context, login, _POSTGRES))
    ):
        return options
    return replace(options, databases=(*others, _POSTGRES))


def user_databases(server: Survey) -> list[str]:
    """The live databases that are neither built in nor ours."""
    return [
        name
        for name, live in server.databases.items()
        if name not in {"template0", *BUILTIN_DATABASES} and not has_our_name(name, live.comment)
    ]


def select_roles(catalog: Mapping[str, Any], options: RestoreOptions) -> list[str]:
    """All roles of the snapshot, or only those that the named databases need.

    The latter holds for a copy from another cluster, and after a recovery: that goes into the same server, so
    any other role that is missing was dropped on purpose.
    """
    is_narrowed = (options.from_cluster and options.is_copy) or "recovered" in catalog
    return needed_roles(catalog, options.databases if is_narrowed else ())


def needed_roles(catalog: Mapping[str, Any], databases: Sequence[str]) -> list[str]:
    """The roles that `databases` refer to, their members, and the groups of both.

    All roles if no database is named, or if the manifest does not list the roles of each.
    """
    roles = {str(role["name"]): role for role in catalog.get("roles", [])}
    entries = [catalog["databases"].get(name, {}) for name in databases]
    if not (entries and all("roles" in entry for entry in entries)):
        return list(roles)
    needed = set()
    for entry in entries:
        needed |= {entry["owner"], *entry["roles"]}
        needed |= {grant[side] for grant in entry["grants"] or () for side in ("grantor", "grantee")}
        needed |= {setting["role"] for setting in entry["settings"]}
    memberships = [row for row in catalog.get("memberships", []) if row["role"] in roles]
    # a superuser owns something nearly everywhere, which makes none of its members a user of the database
    members = [(row["role"], row["member"]) for row in memberships if not roles[row["role"]]["superuser"]]
    for links in (members, [(row["member"], row["role"]) for row in memberships]):
        while more := {linked for role, linked in links if role in needed} - needed:
            needed |= more
    return [name for name in roles if name in needed]


def expected_counts(manifest: Manifest, name: str) -> Mapping[str, int] | None:
    """The object counts that the loaded database must have.

    Manifests without the key "superuser" count invalid indexes and miss a dropped schema "public". A dump
    restores neither, so these counts are not compared.
    """
    counts: Mapping[str, int] | None = manifest.catalog["databases"][name]["counts"]
    if counts is None or "superuser" in manifest.catalog:
        return counts
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", "schemas"}}


def has_content(counts: Mapping[str, Any] | None) -> bool:
    """There are no counts if objects were created or dropped during the dump, so it may hold some."""
    return counts is None or any(number for kind, number in counts.items() if kind not in _IGNORED)
