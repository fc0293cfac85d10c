"""Checks whether a backup, a restore and a repair will find what they need. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Check, ClusterRef, Known, Reading, Verdict, why_not
from hasteward_cnpg.analyse import analyse
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.cluster import findings
from hasteward_cnpg.diagnose.space import cannot_grow
from hasteward_cnpg.evidence import Evidence
from hasteward_cnpg.facts.capacity import MIB, human
from hasteward_cnpg.facts.repair_inputs import RepairInputs
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX

#: findings about an operator that does not reconcile the cluster
_IDLE = {"cnpg-operator-silent", "cnpg-reconciliation-off", "cnpg-hibernated"}


def operator(cluster: ClusterRef, evidence: Evidence, inputs: Reading[RepairInputs]) -> Check:
    """Check that the operator works, and report its version. A repair relies on it for some members."""
    if not isinstance(evidence.cluster, Known):
        return Check("operator", why_not(evidence.cluster), Verdict.SKIPPED)
    for finding in findings(cluster, evidence, analyse(evidence)):
        if finding.id in _IDLE:
            return Check.diagnosed("operator", finding)
    version = inputs.value.version if isinstance(inputs, Known) else None
    version_text = ".".join(map(str, version)) if version else "of unknown version"
    return Check("operator", f"CloudNativePG {version_text} appears to work")


def capacity(
    cluster: ClusterRef, evidence: Evidence, inputs: Reading[RepairInputs], fixed: Collection[str] = ()
) -> Check:
    """Check that every member has space for a restored copy of all databases beside the live data.

    `fixed` names the PVCs that cannot be enlarged.
    """
    servers = [member.server.value for member in evidence.members if isinstance(member.server, Known)]
    primary = next((server for server in servers if not server.in_recovery), None)
    if primary is None:
        return Check("capacity", "no primary answers, so the size of its data is unknown", Verdict.SKIPPED)
    if not isinstance(inputs, Known):
        return Check("capacity", why_not(inputs), Verdict.SKIPPED)
    restore_prefixes = (NEW_PREFIX, OLD_PREFIX)
    live_databases = [
        database for database in primary.databases if not database.name.startswith(restore_prefixes)
    ]
    need = 64 * MIB + sum(database.size or 0 for database in live_databases)
    free = {name: member.free_space for name, member in inputs.value.members.items()}
    short = {
        name: space.value.data
        for name, space in free.items()
        if isinstance(space, Known) and space.value.data < need
    }
    if short:
        name = min(short, key=lambda member: short[member])
        facts = cluster_of(evidence)
        return Check(
            "capacity",
            f"{name} has {human(short[name])} free, but a restore of everything needs {human(need)} beside"
            " the"
            " live data",
            Verdict.WARNING,
            cannot_grow(cluster, name)
            if name in fixed
            else commands.enlarge(cluster, facts, "storage", name),
        )
    unread = [why_not(space) for space in free.values() if why_not(space)]
    if unread:
        return Check("capacity", "; ".join(unread), Verdict.SKIPPED)
    return Check(
        "capacity",
        f"every member has space for a restore of everything beside the live data ({human(need)})",
    )
