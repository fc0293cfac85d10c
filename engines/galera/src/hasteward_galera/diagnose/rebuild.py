"""The commands with which mariadb-operator rebuilds a replica (its "replica recovery"). Pure.

It overwrites every replica that reports error 1236, or any other error for five minutes, with a physical
backup of a ready replica or of the primary. It saves nothing first.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping

from hasteward import ClusterRef, Known
from hasteward_galera.analyse.replicas import compared, errant
from hasteward_galera.diagnose.commands import patch_of, sql_on, watch
from hasteward_galera.evidence import ClusterFacts, ReplicationEvidence, ReplicationMember

#: the operator has no switch for one replica; asking for a binary log that does not exist causes error 1236
_FAIL = "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=no, MASTER_LOG_FILE='rebuild'; START SLAVE"


def rebuild(cluster: ClusterRef, evidence: ReplicationEvidence, member: str) -> str:
    """The steps, one on each line."""
    facts = evidence.cluster
    own = [one for one in evidence.members if one.name in errant(evidence)]
    doomed = [one for one in evidence.members if one.name == member or (one in own and one.channel)]
    running = [one.name for one in doomed if one.channel and not one.channel.errors]
    # until its probe has failed, a replica could become the source of its own copy
    ready = [one.name for one in doomed if isinstance(one.pod, Known) and one.pod.value.ready]
    paused = facts.replica.recovery and bool(own or running)
    pause = _patch(cluster, {"recovery": {"enabled": False}})
    lines = [f"keep the operator from copying yet: {pause}"] if paused else []
    lines += _save(cluster, evidence, own)
    for name in running:
        lines.append(f"give up the data of {name}, by stopping it with error 1236 so that it is rebuilt")
        lines.append(sql_on(cluster, name, _FAIL))
    if ready:
        pods = f"pod {' '.join(ready)} -n {cluster.namespace}"
        lines.append(f"kubectl wait {pods} --for=condition=Ready=false --timeout=5m")
    if paused or not (facts.replica.recovery and facts.replica.template):
        lines += _enable(cluster, facts)
    return "\n".join([*lines, await_operator(cluster, facts)])


def _save(cluster: ClusterRef, evidence: ReplicationEvidence, own: list[ReplicationMember]) -> Iterator[str]:
    for one in evidence.members:
        if one in own:
            yield f"save what only {one.name} has: hasteward backup {cluster.flags} -i {one.ordinal}"
        elif (gtids := compared(evidence, one)) is None or gtids.unknown:
            save = f"while it runs, a backup with -i {one.ordinal} saves its data"
            yield f"{one.name} may have transactions that the primary lacks; {save}"
    if own:
        yield f"go on only if the data of {evidence.cluster.primary} is the one to keep"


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
    command = _patch(cluster, replica)
    return [*lines, f"let the operator overwrite failed replicas from now on, without a backup: {command}"]


def _patch(cluster: ClusterRef, replica: Mapping[str, object]) -> str:
    return patch_of(cluster, _json({"spec": {"replication": {"replica": replica}}}))


def _json(body: Mapping[str, object]) -> str:
    return json.dumps(body, separators=(",", ":"))
