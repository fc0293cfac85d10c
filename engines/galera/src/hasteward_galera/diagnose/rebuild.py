"""The commands with which mariadb-operator rebuilds a replica (its "replica recovery"). Pure.

It overwrites every replica that reports error 1236, or any other error for five minutes, with a physical
backup of a ready replica or of the primary. It saves nothing first.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from hasteward import ClusterRef
from hasteward_galera.analyse.replicas import compared, errant
from hasteward_galera.diagnose.commands import patch_of, sql_on, watch
from hasteward_galera.evidence import ClusterFacts, ReplicationEvidence

#: the operator has no switch for one replica; asking for a binary log that does not exist causes error 1236
_FAIL = "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=no, MASTER_LOG_FILE='rebuild'; START SLAVE"


def rebuild(cluster: ClusterRef, evidence: ReplicationEvidence, member: str, *, failed: bool) -> str:
    """The steps, one on each line. `failed` is set if the member reports an error already."""
    facts = evidence.cluster
    own = [one for one in evidence.members if one.name in errant(evidence)]
    lines = [
        f"save what only {one.name} has: hasteward backup {cluster.flags} -i {one.ordinal}" for one in own
    ]
    if own:
        lines.append(f"go on only if the data of {facts.primary} is the one to keep")
    for one in evidence.members:
        if (gtids := compared(evidence, one)) is None or gtids.unknown:
            save = f"while it runs, a backup with -i {one.ordinal} saves its data"
            lines.append(f"{one.name} may have transactions that the primary lacks; {save}")
    # one that stayed ready could become the source of the copy
    running = [one.name for one in own if one.channel and not one.channel.errors]
    for name in dict.fromkeys(running if failed else [member, *running]):
        lines.append(f"give up the data of {name}, by stopping it with error 1236 so that it is rebuilt")
        lines.append(sql_on(cluster, name, _FAIL))
    if not (facts.replica.recovery and facts.replica.template):
        lines += _enable(cluster, facts)
    return "\n".join([*lines, await_operator(cluster, facts)])


def await_operator(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """The command that waits for the operator, or lets it work at all."""
    resume = patch_of(cluster, _json({"spec": {"suspend": False}}))
    return f"resume the operator: {resume}" if facts.suspended else f"wait for the operator: {watch(cluster)}"


def _enable(cluster: ClusterRef, facts: ClusterFacts) -> list[str]:
    name, lines = facts.replica.template or f"{cluster.name}-rebuild", []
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
        command = f"kubectl apply -n {cluster.namespace} -f - <<<'{_json(template)}'"
        lines.append(f"give the operator a template for the copy: {command}")
    replica = {"bootstrapFrom": {"physicalBackupTemplateRef": {"name": name}}, "recovery": {"enabled": True}}
    command = patch_of(cluster, _json({"spec": {"replication": {"replica": replica}}}))
    return [*lines, f"let the operator overwrite every failed replica, now and later, unsaved: {command}"]


def _json(body: Mapping[str, object]) -> str:
    return json.dumps(body, separators=(",", ":"))
