"""Checks whether a backup, a restore and a repair will find what they need. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Check, CheckStatus, ClusterRef, Known, Reading, why_not
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.cluster import findings
from hasteward_cnpg.diagnose.space import cannot_grow
from hasteward_cnpg.evidence.cluster import Evidence, ServerFacts
from hasteward_cnpg.facts.capacity import MIB, rounded_size
from hasteward_cnpg.facts.repair_inputs import RepairInputs
from hasteward_sql.postgresql import NEW_PREFIX, OLD_PREFIX

#: findings about an operator that does not reconcile the cluster
_IDLE_OPERATOR_FINDINGS = {"cnpg-operator-silent", "cnpg-reconciliation-off", "cnpg-hibernated"}
#: the space that a restore needs on top of the size of the databases
_RESTORE_MARGIN_BYTES = 64 * MIB


def check_operator(cluster: ClusterRef, evidence: Evidence, inputs: Reading[RepairInputs]) -> Check:
    """Check that the operator works, and report its version. A repair relies on it for some members."""
    if not isinstance(evidence.cluster, Known):
        return Check("operator", why_not(evidence.cluster), CheckStatus.SKIPPED)
    for finding in findings(cluster, evidence, analyse(evidence)):
        if finding.id in _IDLE_OPERATOR_FINDINGS:
            return Check.diagnosed("operator", finding)
    version = inputs.value.version if isinstance(inputs, Known) else None
    version_text = ".".join(map(str, version)) if version else "of unknown version"
    return Check("operator", f"CloudNativePG {version_text} appears to work")


def check_capacity(
    cluster: ClusterRef, evidence: Evidence, inputs: Reading[RepairInputs], fixed: Collection[str] = ()
) -> Check:
    """Check that every member has space for a restored copy of all databases beside the live data.

    `fixed` names the PVCs that cannot be enlarged.
    """
    servers = [member.server.value for member in evidence.members if isinstance(member.server, Known)]
    primaries = [server for server in servers if not server.in_recovery]
    if not primaries:
        return Check(
            "capacity", "no primary answers, so the size of its data is unknown", CheckStatus.SKIPPED
        )
    if not isinstance(inputs, Known):
        return Check("capacity", why_not(inputs), CheckStatus.SKIPPED)

    needed_bytes = _bytes_needed_for_restore(primaries[0])
    readings = {name: member.free_space for name, member in inputs.value.members.items()}
    free_bytes = {name: space.value.data for name, space in readings.items() if isinstance(space, Known)}
    fullest = min(free_bytes, key=lambda name: free_bytes[name], default=None)
    if fullest is not None and free_bytes[fullest] < needed_bytes:
        if fullest in fixed:
            remedy = cannot_grow(cluster, fullest)
        else:
            remedy = commands.enlarge(cluster, cluster_of(evidence), "storage", fullest)
        return Check(
            "capacity",
            f"{fullest} has {rounded_size(free_bytes[fullest])} free, but a restore of everything needs"
            f" {rounded_size(needed_bytes)} beside the live data",
            CheckStatus.WARNING,
            remedy,
        )
    read_failures = [why_not(space) for space in readings.values() if why_not(space)]
    if read_failures:
        return Check("capacity", "; ".join(read_failures), CheckStatus.SKIPPED)
    return Check(
        "capacity",
        "every member has space for a restore of everything beside the live data"
        f" ({rounded_size(needed_bytes)})",
    )


def _bytes_needed_for_restore(primary: ServerFacts) -> int:
    """Return the size of the live databases plus a margin. Leftovers of earlier restores do not count."""
    restore_prefixes = (NEW_PREFIX, OLD_PREFIX)
    live_databases = [
        database for database in primary.databases if not database.name.startswith(restore_prefixes)
    ]
    return _RESTORE_MARGIN_BYTES + sum(database.size or 0 for database in live_databases)
