"""Which roles a restore includes, and what its databases must contain."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hasteward import Manifest, RestoreOptions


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
