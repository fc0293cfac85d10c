"""The commands with which mariadb-operator rebuilds a replica (its "replica recovery"). Pure.

It overwrites every replica that reports error 1236, or any other error for five minutes, with a physical
backup of a ready replica or of the primary. It saves nothing first.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping

from hasteward import ClusterRef, Hint, Known, Suggestion, kubectl
from hasteward_galera.analyse.replicas import compare_with_primary, errant_members
from hasteward_galera.diagnose.commands import patch_command, sql_command, wait_command
from hasteward_galera.evidence import ClusterFacts, ReplicationEvidence, ReplicationMember

#: the operator has no switch for one replica; asking for a binary log that does not exist causes error 1236
_CAUSE_ERROR_1236 = "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=no, MASTER_LOG_FILE='rebuild'; START SLAVE"


def rebuild(cluster: ClusterRef, evidence: ReplicationEvidence, member: str) -> str:
    """Return the instructions, one step per line, for having the operator rebuild the replica `member`.

    Replicas with errant transactions are rebuilt too. The operator saves nothing, so the first steps pause
    its replica recovery and back these replicas up.
    """
    facts = evidence.cluster
    diverged = [other for other in evidence.members if other.name in errant_members(evidence)]
    to_rebuild = [
        other for other in evidence.members if other.name == member or (other in diverged and other.channel)
    ]
    running = [replica.name for replica in to_rebuild if replica.channel and not replica.channel.errors]
    # Until its probe has failed, a replica could become the source of its own copy.
    ready = [
        replica.name for replica in to_rebuild if isinstance(replica.pod, Known) and replica.pod.value.ready
    ]
    must_pause = facts.replica.recovery and bool(diverged or running)
    lines: list[str] = []
    if must_pause:
        pause = _replica_patch_command(cluster, {"recovery": {"enabled": False}})
        lines.append(Hint("keep the operator from copying yet: ", pause))
    lines += _backup_steps(cluster, evidence, diverged)
    for name in running:
        lines.append(f"give up the data of {name}, by stopping it with error 1236 so that it is rebuilt")
        lines.append(sql_command(cluster, name, _CAUSE_ERROR_1236))
    if ready:
        pods = f"pod {' '.join(ready)} -n {cluster.namespace}"
        lines.append(kubectl(f"wait {pods} --for=condition=Ready=false --timeout=5m"))
    if must_pause or not (facts.replica.recovery and facts.replica.template):
        lines += _enable_recovery_steps(cluster, facts)
    return Hint.of_lines([*lines, await_operator(cluster, facts)])


def _backup_steps(
    cluster: ClusterRef, evidence: ReplicationEvidence, diverged: list[ReplicationMember]
) -> Iterator[str]:
    """Yield the steps that back up each member which has, or may have, transactions of its own."""
    for member in evidence.members:
        if member in diverged:
            yield Hint(
                f"save what only {member.name} has: ",
                Suggestion("backup", cluster.flags, instance=member.ordinal),
            )
            continue
        gtids = compare_with_primary(evidence, member)
        if gtids is None or gtids.unknown:
            save = f"while it runs, a backup with -i {member.ordinal} saves its data"
            yield f"{member.name} may have transactions that the primary lacks; {save}"
    if diverged:
        yield f"go on only if the data of {evidence.cluster.primary} is the one to keep"


def await_operator(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """Return the step that waits for the operator, or resumes it if the MariaDB is suspended."""
    resume = patch_command(cluster, _compact_json({"spec": {"suspend": False}}))
    return (
        Hint("resume the operator: ", resume)
        if facts.suspended
        else Hint("wait for the operator: ", wait_command(cluster))
    )


def _enable_recovery_steps(cluster: ClusterRef, facts: ClusterFacts) -> list[str]:
    """Return the steps that enable replica recovery, and create its PhysicalBackup template if needed."""
    name = facts.replica.template or f"{cluster.name}-rebuild"
    lines = []
    if not facts.replica.template:
        size = {"requests": {"storage": facts.storage or "10Gi"}}
        template = {
            "apiVersion": "k8s.mariadb.com/v1alpha1",
            "kind": "PhysicalBackup",
            "metadata": {"name": name},
            "spec": {
                "mariaDbRef": {"name": cluster.name, "waitForIt": False},
                "schedule": {"suspend": True},
                "target": "PreferReplica",
                "storage": {"persistentVolumeClaim": {"accessModes": ["ReadWriteOnce"], "resources": size}},
            },
        }
        apply = kubectl(f"apply -n {cluster.namespace} -f - <<<'{_compact_json(template)}'")
        lines.append(Hint("give the operator a template for the copy: ", apply))
    replica = {"bootstrapFrom": {"physicalBackupTemplateRef": {"name": name}}, "recovery": {"enabled": True}}
    command = _replica_patch_command(cluster, replica)
    return [
        *lines,
        Hint("let the operator overwrite failed replicas from now on, without a backup: ", command),
    ]


def _replica_patch_command(cluster: ClusterRef, replica: Mapping[str, object]) -> str:
    """Return the command that merges `replica` into ``spec.replication.replica`` of the MariaDB."""
    return patch_command(cluster, _compact_json({"spec": {"replication": {"replica": replica}}}))


def _compact_json(body: Mapping[str, object]) -> str:
    return json.dumps(body, separators=(",", ":"))
