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
from hasteward_sql.postgresql.restore.model import ServerSurvey

_POSTGRES = BUILTIN_DATABASES[0]
#: Counts that do not make a database worth restoring.
_IGNORED = ("schemas", "extensions")
#: With this role, CloudNativePG puts the function user_search into "postgres".
_POOLER = "cnpg_pooler_pgbouncer"


def select_databases(
    context: EngineContext, login: Login, manifest: Manifest, server: ServerSurvey, options: RestoreOptions
) -> RestoreOptions:
    """Return `options` with the database "postgres" added, if it should be restored without being named.

    Many users keep their tables in it. It is restored if the snapshot has no other database, or if the
    server's own is empty, so that nothing is replaced. If this server takes over from a lost original, it is
    replaced even with content, which may come from an earlier restore as a copy.
    """
    databases = manifest.catalog.get("databases", {}) if manifest.format == FORMAT else {}
    counts = databases.get(_POSTGRES, {}).get("counts", {})
    if counts and any(role["name"] == _POOLER for role in manifest.catalog.get("roles", [])):
        # The function of CloudNativePG's pooler is not the user's content.
        counts = {**counts, "functions": max(0, counts["functions"] - 1)}
    if options.databases or not has_content(counts):
        return options

    others = [name for name in databases if name not in BUILTIN_DATABASES]
    with_postgres = replace(options, databases=(*others, _POSTGRES))
    live = server.databases.get(_POSTGRES)
    if not others or not live:
        return with_postgres
    if not live.owned:
        return options
    if "recovered" in manifest.catalog and not user_databases(server):
        # The plan that was confirmed before the recovery has named it, as the server's only database.
        return with_postgres
    if options.original_is_gone or not has_content(read_counts(context, login, _POSTGRES)):
        return with_postgres
    return options


def user_databases(server: ServerSurvey) -> list[str]:
    """Return the names of the live databases that are neither built in nor named by hasteward."""
    return [
        name
        for name, live in server.databases.items()
        if name not in {"template0", *BUILTIN_DATABASES} and not has_our_name(name, live.comment)
    ]


def select_roles(catalog: Mapping[str, Any], options: RestoreOptions) -> list[str]:
    """Return the roles to restore: all roles of the snapshot, or only those that the named databases need.

    The selection is narrowed for a copy from another cluster, and after a point-in-time recovery. A recovery
    goes into the same server, so any other role that is missing was dropped on purpose. With ``--owner``,
    only stand-ins without a login are created.
    """
    if "stand_ins" in catalog:
        return list(catalog["stand_ins"])
    is_narrowed = (options.from_cluster and options.is_copy) or "recovered" in catalog
    return needed_roles(catalog, options.databases if is_narrowed else ())


def needed_roles(catalog: Mapping[str, Any], databases: Sequence[str]) -> list[str]:
    """Return the roles that `databases` refer to, their members, and the groups of both.

    All roles are returned if no database is named, or if the manifest does not list the roles of each.
    """
    roles = {str(role["name"]): role for role in catalog.get("roles", [])}
    entries = [catalog["databases"].get(name, {}) for name in databases]
    if not entries or any("roles" not in entry for entry in entries):
        return list(roles)
    needed = set()
    for entry in entries:
        needed |= {entry["owner"], *entry["roles"]}
        for grant in entry["grants"] or ():
            needed |= {grant["grantor"], grant["grantee"]}
        needed |= {setting["role"] for setting in entry["settings"]}
    memberships = [row for row in catalog.get("memberships", []) if row["role"] in roles]
    # A superuser owns something nearly everywhere, which does not make its members users of the database.
    to_members = [(row["role"], row["member"]) for row in memberships if not roles[row["role"]]["superuser"]]
    to_groups = [(row["member"], row["role"]) for row in memberships]
    needed = _reachable_roles(needed, to_members)
    needed = _reachable_roles(needed, to_groups)
    return [name for name in roles if name in needed]


def _reachable_roles(start: set[str], links: Sequence[tuple[str, str]]) -> set[str]:
    """Return the roles in `start`, and all that can be reached from them along the (from, to) `links`."""
    reached = set(start)
    while True:
        linked = {to_role for from_role, to_role in links if from_role in reached}
        if linked <= reached:
            return reached
        reached |= linked


def expected_counts(manifest: Manifest, name: str) -> Mapping[str, int] | None:
    """Return the object counts that the loaded database must have; None if the backup has no counts.

    Old manifests, which lack the key "superuser", count invalid indexes and miss a dropped schema "public". A
    dump restores neither, so their indexes and schemas are not compared.
    """
    counts: Mapping[str, int] | None = manifest.catalog["databases"][name]["counts"]
    if counts is None or "superuser" in manifest.catalog:
        return counts
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", "schemas"}}


def has_content(counts: Mapping[str, Any] | None) -> bool:
    """Return whether a database with these object counts may hold more than schemas and extensions.

    `counts` is None if objects were created or dropped during the dump; the database may then have content.
    """
    return counts is None or any(number for kind, number in counts.items() if kind not in _IGNORED)
