"""Parses the MariaDB object, its StatefulSet, pods and claims."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from hasteward import Provisions, is_helper
from hasteward_galera.evidence import (
    ClaimFacts,
    ClusterFacts,
    Condition,
    Hint,
    OperatorState,
    PodFacts,
    RecoveryJob,
    ReplicaSettings,
    SetFacts,
)
from hasteward_galera.facts.galera import position
from hasteward_galera.resources import CONTAINER, GATE, SUSPENDED_BY, USER

#: the last pod of a rolling update is ready within this time, although the operator calls it done before
_LAST_POD_SECONDS = 120.0
_ROLLING = ("ReplicasFirstPrimaryLast", "RollingUpdate")
#: from this release on, mariadb-operator keeps the binary logs of a former primary
_KEEPS_BINLOGS_SINCE = (26, 10)
_RESIZING = ("Resizing", "FileSystemResizePending")


def mapping(value: object) -> Mapping[str, Any]:
    """A JSON object, else an empty one: the API omits empty parts."""
    return value if isinstance(value, Mapping) else {}


def name_of(body: Mapping[str, Any]) -> str:
    """An object's name."""
    return str(body["metadata"]["name"])


def is_galera(body: Mapping[str, Any]) -> bool:
    """Whether a MariaDB is a Galera cluster."""
    return bool(mapping(mapping(body.get("spec")).get("galera")).get("enabled"))


def is_replicated(body: Mapping[str, Any]) -> bool:
    """Whether a MariaDB is a primary with asynchronous replicas."""
    return bool(mapping(mapping(body.get("spec")).get("replication")).get("enabled"))


def parse_cluster(body: Mapping[str, Any], now: datetime | None = None) -> ClusterFacts:
    """The facts of a MariaDB at the time `now`."""
    spec, status = mapping(body["spec"]), mapping(body.get("status"))
    galera = mapping(spec.get("galera"))
    recovery, done = mapping(galera.get("recovery")), mapping(status.get("galeraRecovery"))
    secret = mapping(spec.get("rootPasswordSecretKeyRef"))
    name = str(secret.get("name") or f"{name_of(body)}-root")
    conditions = {
        str(row["type"]): Condition(
            str(row["status"]),
            str(row.get("reason", "")),
            " ".join(str(row.get("message", "")).split()),
            _seconds_since(str(row.get("lastTransitionTime") or ""), now),
        )
        for row in status.get("conditions") or ()
    }
    chosen = str(mapping(done.get("bootstrap")).get("time") or "")
    return ClusterFacts(
        replicas=int(spec.get("replicas", 1)),
        image=str(spec.get("image", "")),
        suspended=bool(spec.get("suspend", False)),
        primary=str(status.get("currentPrimary", "")),
        conditions=conditions,
        # recovery is on without a block, and off with an empty one
        recovery_enabled=bool(recovery.get("enabled", False)) if "recovery" in galera else True,
        forced_pod=str(recovery.get("forceClusterBootstrapInPod") or ""),
        shared_volume=bool(mapping(galera.get("config")).get("reuseStorageVolume", False)),
        secret=("", "") if spec.get("rootEmptyPassword") else (name, str(secret.get("key") or "password")),
        library=str(galera.get("galeraLibPath") or ""),
        sst=str(galera.get("sst") or "mariabackup"),
        state={str(pod): _state(row) for pod, row in mapping(done.get("state")).items()},
        recovered={str(pod): _state(row) for pod, row in mapping(done.get("recovered")).items()},
        bootstrap_pod=str(mapping(done.get("bootstrap")).get("pod") or ""),
        held=SUSPENDED_BY in mapping(body["metadata"].get("annotations")),
        storage=str(mapping(spec.get("storage")).get("size") or ""),
        bootstrap_seconds=_seconds_since(chosen, now) if chosen else math.inf,
        creating=not {"GaleraConfigured", "GaleraReady"} & set(conditions),
        updating=_is_updating(spec, conditions),
        switches=_switches(spec, conditions),
        galera=is_galera(body),
        replication=is_replicated(body),
        replica=_replica(spec, status),
        read_only=all(mapping(spec.get("maintenance")).get(key) for key in ("enabled", "readOnly")),
    )


def _replica(spec: Mapping[str, Any], status: Mapping[str, Any]) -> ReplicaSettings:
    replica = mapping(mapping(spec.get("replication")).get("replica"))
    template = mapping(mapping(replica.get("bootstrapFrom")).get("physicalBackupTemplateRef"))
    return ReplicaSettings(
        recovery=bool(mapping(replica.get("recovery")).get("enabled")),
        template=str(template.get("name") or ""),
        max_lag=int(replica.get("maxLagSeconds") or 0),
        keeps_binlogs=bool(spec.get("pointInTimeRecoveryRef") or spec.get("maxScaleRef")),
        errors={
            name: tuple(int(row[key]) for key in ("lastIOErrno", "lastSQLErrno") if row.get(key))
            for name, row in mapping(mapping(status.get("replication")).get("replicas")).items()
        },
        slave_pos_means_demoted=replica.get("gtid") != "SlavePos" or not _has_old_agent(spec),
    )


def _has_old_agent(spec: Mapping[str, Any]) -> bool:
    """Whether the agent's image predates 26.10. That is only a hint: the operator can be updated alone."""
    agent = mapping(mapping(spec.get("replication")).get("agent"))
    tag = re.search(r":v?(\d+)\.(\d+)\.", str(agent.get("image", "")))
    return tag is not None and (int(tag[1]), int(tag[2])) < _KEEPS_BINLOGS_SINCE


def _is_updating(spec: Mapping[str, Any], conditions: Mapping[str, Condition]) -> bool:
    """With the other strategies an update stays pending until somebody deletes the pods."""
    updated, created = conditions.get("Updated"), conditions.get("GaleraConfigured")
    if updated is None or (mapping(spec.get("updateStrategy")).get("type") or _ROLLING[0]) not in _ROLLING:
        return False
    just_done = created is not None and updated.seconds < min(_LAST_POD_SECONDS, created.seconds)
    return updated.status == "False" or just_done


def _switches(spec: Mapping[str, Any], conditions: Mapping[str, Condition]) -> bool:
    """The operator ignores `podIndex` with MaxScale, and during an update, a restore or a resize."""
    busy = {name for name, row in conditions.items() if row.status == "False"}
    if (
        not _is_updating(spec, conditions)
        and "Updated" in busy
        and conditions["Updated"].reason != "Updating"
    ):
        busy.remove("Updated")  # pending, and nobody carries it out
    return not spec.get("maxScaleRef") and not busy & {"Updated", "BackupRestored", "StorageResized"}


def _seconds_since(time: str, now: datetime | None) -> float:
    """0 if the time is missing."""
    return (now - datetime.fromisoformat(time)).total_seconds() if time and now is not None else 0.0


def _state(row: Mapping[str, Any]) -> OperatorState:
    return OperatorState(
        str(row.get("uuid", "")), int(row.get("seqno", -1)), bool(row.get("safeToBootstrap", False))
    )


def hints(cluster: ClusterFacts, member: str) -> tuple[Hint, ...]:
    """Positions of a member in the operator's status, which are only hints."""
    found = []
    for source, rows in (("recovered", cluster.recovered), ("state", cluster.state)):
        row = rows.get(member)
        try:
            at = position(row.uuid, row.seqno) if row is not None else None
        except ValueError:
            continue
        if at is not None:
            found.append(Hint(f"status.galeraRecovery.{source}", at))
    return tuple(found)


def parse_set(body: Mapping[str, Any]) -> SetFacts:
    """The facts of the StatefulSet."""
    spec, status = mapping(body["spec"]), mapping(body.get("status"))
    metadata = mapping(body.get("metadata"))
    policy = mapping(spec.get("persistentVolumeClaimRetentionPolicy"))
    claims = {name_of(row): row for row in spec.get("volumeClaimTemplates") or ()}
    return SetFacts(
        replicas=int(spec.get("replicas", 1)),
        ready=int(status.get("readyReplicas", 0)),
        deletes_claims=policy.get("whenScaled") == "Delete",
        template=parse_pod({"metadata": {}, "spec": pod_spec_of(body)}),
        storage=_requested(claims.get("storage", {})),
        gated=is_gated(pod_spec_of(body)),
        generation=f"{metadata.get('uid')}/{metadata.get('generation')}",
    )


def pod_spec_of(stateful_set: Mapping[str, Any]) -> Mapping[str, Any]:
    """The `spec` of its new pods."""
    return mapping(mapping(mapping(stateful_set.get("spec")).get("template")).get("spec"))


def is_gated(pod_spec: Mapping[str, Any]) -> bool:
    """Whether a pod waits at our scheduling gate. It has never run then."""
    return any(row["name"] == GATE for row in pod_spec.get("schedulingGates") or ())


def _requested(claim: Mapping[str, Any]) -> str:
    resources = mapping(mapping(claim.get("spec")).get("resources"))
    return str(mapping(resources.get("requests")).get("storage") or "")


def parse_pod(body: Mapping[str, Any]) -> PodFacts:
    """The facts of a pod; the server's container is selected by name."""
    meta, spec, status = body["metadata"], mapping(body.get("spec")), mapping(body.get("status"))
    rows = [row for row in status.get("containerStatuses") or () if row["name"] == CONTAINER]
    state = mapping(rows[0].get("state")) if rows else {}
    reason = next((str(found.get("reason", "")) for found in state.values() if found), "")
    ended = (
        mapping(state.get("terminated") or mapping(rows[0].get("lastState")).get("terminated"))
        if rows
        else {}
    )
    security = mapping(spec.get("securityContext"))
    conditions = status.get("conditions") or ()
    unscheduled = [
        row for row in conditions if row.get("type") == "PodScheduled" and row["status"] == "False"
    ]
    return PodFacts(
        phase=str(status.get("phase", "Unknown")),
        terminating="deletionTimestamp" in meta,
        running="running" in state,
        ready=bool(rows[0].get("ready", False)) if rows else False,
        reason=reason,
        restarts=int(rows[0].get("restartCount", 0)) if rows else 0,
        uid=str(meta.get("uid", "")),
        node=str(spec.get("nodeName", "")),
        scheduled=not unscheduled,
        account=str(spec.get("serviceAccountName", "")),
        user=int(security.get("runAsUser", USER)),
        group=int(security.get("fsGroup", security.get("runAsGroup", USER))),
        pull_secrets=tuple(str(row["name"]) for row in spec.get("imagePullSecrets") or ()),
        tolerations=tuple(dict(row) for row in spec.get("tolerations") or ()),
        out_of_memory=ended.get("reason") == "OOMKilled",
        provisions=Provisions.of(spec, CONTAINER),
    )


def mounts(body: Mapping[str, Any]) -> frozenset[str]:
    """The volume claims of a pod that has not ended, and is not kept from starting."""
    spec = mapping(body.get("spec"))
    if mapping(body.get("status")).get("phase") in {"Succeeded", "Failed"} or is_gated(spec):
        return frozenset()
    return claims_of(body)


def claims_of(pod: Mapping[str, Any]) -> frozenset[str]:
    """The volume claims that a pod names."""
    volumes = mapping(pod.get("spec")).get("volumes") or ()
    return frozenset(
        str(row["persistentVolumeClaim"]["claimName"]) for row in volumes if row.get("persistentVolumeClaim")
    )


def parse_claim(body: Mapping[str, Any], member: str, pods: Iterable[Mapping[str, Any]]) -> ClaimFacts:
    """A claim, and the other pods that mount it, including those of recovery Jobs.

    A helper pod of ours that only reads does not count: one that a dead run has left would be in the way.
    """
    name, status = name_of(body), mapping(body.get("status"))
    users = [pod for pod in pods if name_of(pod) != member and name in mounts(pod) and not _only_reads(pod)]
    conditions = status.get("conditions") or ()
    return ClaimFacts(
        phase=str(status.get("phase", "Unknown")),
        uid=str(body["metadata"].get("uid", "")),
        users=tuple(sorted(map(name_of, users))),
        job=next(
            (RecoveryJob(name_of(pod), parse_pod(pod)) for pod in users if recovers(pod) == member), None
        ),
        requested=_requested(body),
        capacity=str(mapping(status.get("capacity")).get("storage") or ""),
        resizing=any(row.get("type") in _RESIZING and row.get("status") == "True" for row in conditions),
        storage_class=str(mapping(body.get("spec")).get("storageClassName") or ""),
    )


def recovers(pod: Mapping[str, Any]) -> str:
    """The member for which the operator's recovery Job runs this pod; "" for any other pod."""
    job = str(mapping(pod["metadata"].get("labels")).get("job-name") or "")
    return job.removesuffix("-recovery") if job.endswith("-recovery") else ""


def _only_reads(body: Mapping[str, Any]) -> bool:
    claims = [row.get("persistentVolumeClaim") for row in mapping(body.get("spec")).get("volumes") or ()]
    return is_helper(body) and all(claim.get("readOnly") for claim in claims if claim)
