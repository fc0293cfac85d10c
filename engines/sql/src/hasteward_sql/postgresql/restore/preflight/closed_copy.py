"""Keeps a copy from roles that have lost access to its original since the backup.

The copy has the backup's privileges. Nobody confirms it, so it would otherwise undo a REVOKE unnoticed.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward import EngineContext, RestoreSource, some_of
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.manifest import GrantEntry
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.rights import PUBLIC
from hasteward_sql.postgresql.restore.model import DatabaseRestore, LiveDatabase, PreparedRestore
from hasteward_sql.postgresql.restore.preflight.lost_access import Incoming, check_restore, regained_lines

_OF_OWNER = ("CREATE", "TEMPORARY", "CONNECT")


def closed_copy(
    context: EngineContext, source: RestoreSource, target: PreparedRestore, original: LiveDatabase
) -> tuple[PreparedRestore, tuple[str, ...]]:
    """Return `target` with a copy that admits no role which would regain access, and the result's lines."""
    (item,) = target.items
    owner = item.entry["owner"]
    incoming = [Incoming(original, item.dumped_as, item.entry)]
    destination = target.swap_context.destination
    check = check_restore(context, destination, source, incoming, foreign=target.foreign, thorough=True)
    regained = check.regained.get(original.name, {})
    # No privilege can keep an owner out, so the plan names what that regains.
    of_owners = {
        role: text for role, text in regained.items() if owner in check.roles.acting_as(role, set_role=True)
    }
    notes = (*regained_lines({item.name: of_owners}), *target.plan.notes)
    target = replace(target, plan=replace(target.plan, notes=notes))
    regainers = regained.keys() - of_owners.keys()
    if check.postponed:  # The backup is too large to compare, so any role may be one.
        regainers.add(PUBLIC)

    connecting = _connecting(item)
    admitted = connecting | set(item.entry.get("roles", ())) if PUBLIC in connecting else set(connecting)
    admitted &= set() if PUBLIC in regainers else check.roles.names
    for role in regainers:
        admitted -= check.roles.acting_as(role, set_role=True)
    shut_out = sorted(connecting - admitted - {owner})
    if not (regainers and shut_out):
        return target, ()

    privileges = [(owner, privilege) for privilege in _OF_OWNER]
    privileges += [(role, "CONNECT") for role in sorted(admitted - {owner})]
    grants: list[GrantEntry] = [
        {"grantor": owner, "grantee": role, "privilege": privilege, "grantable": False}
        for role, privilege in privileges
    ]
    closed = replace(item, entry={**item.entry, "acl": [], "grants": grants})
    names = some_of(sorted(role or "PUBLIC" for role in regainers))
    whom = ", ".join(identifier(role) if role else "PUBLIC" for role in shut_out)
    line = (
        f"connections to {item.name}, where {names} may have privileges that were revoked in {original.name}:"
        f" GRANT CONNECT ON DATABASE {identifier(item.name)} TO {whom};"
    )
    return replace(target, items=(closed,)), tuple(printable([line]))


def _connecting(item: DatabaseRestore) -> set[str]:
    """Return the roles that are granted CONNECT on the database in the backup, PUBLIC included."""
    if item.entry["acl"] is None:
        return {PUBLIC}
    return {row["grantee"] or PUBLIC for row in item.entry["grants"] or () if row["privilege"] == "CONNECT"}
