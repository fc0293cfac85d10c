"""Parses the MariaDB object, its StatefulSet, pods and PVCs."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from hasteward import Provisions, claims_in_use, find_condition, is_helper, seconds_since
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
_DEFAULT_STRATEGY = "ReplicasFirstPrimaryLast"
_ROLLING_STRATEGIES = (_DEFAULT_STRATEGY, "RollingUpdate")
#: from this release on, mariadb-operator keeps the binary logs of a former primary
_KEEPS_BINLOGS_SINCE = (26, 10)
_RESIZING = ("Resizing", "FileSystemResizePending")


def mapping(value: object) -> Mapping[str, Any]:
    """Return `value` if it is a mapping, else ``{}``: the Kubernetes API omits an object's empty parts."""
    return value if isinstance(value, Mapping) else {}


def name_of(body: Mapping[str, Any]) -> str:
    """Return the name of a Kubernetes object."""
    return str(body["metadata"]["name"])


def is_galera(body: Mapping[str, Any]) -> bool:
    """Return whether a MariaDB object declares a Galera cluster."""
    return bool(mapping(mapping(body.get("spec")).get("galera")).get("enabled"))


def is_replicated(body: Mapping[str, Any]) -> bool:
    """Return whether a MariaDB object declares a primary with asynchronous replicas."""
    return bool(mapping(mapping(body.get("spec")).get("replication")).get("enabled"))


def parse_cluster(body: Mapping[str, Any], now: datetime | None = None) -> ClusterFacts:
    """Parse a MariaDB object. Ages are measured up to `now`, and are 0 without it."""
    spec = mapping(body["spec"])
    status = mapping(body.get("status"))
    galera = mapping(spec.get("galera"))
    recovery = mapping(galera.get("recovery"))
    recovery_status = mapping(status.get("galeraRecovery"))
    secret = mapping(spec.get("rootPasswordSecretKeyRef"))
    secret_name = str(secret.get("name") or f"{name_of(body)}-root")
    secret_key = str(secret.get("key") or "password")
    conditions = {str(row["type"]): _parse_condition(row, now) for row in status.get("conditions") or ()}
    bootstrap = mapping(recovery_status.get("bootstrap"))
    bootstrap_time = str(bootstrap.get("time") or "")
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
        secret=("", "") if spec.get("rootEmptyPassword") else (secret_name, secret_key),
        library=str(galera.get("galeraLibPath") or ""),
        sst=str(galera.get("sst") or "mariabackup"),
        state=_parse_operator_states(recovery_status.get("state")),
        recovered=_parse_operator_states(recovery_status.get("recovered")),
        bootstrap_pod=str(bootstrap.get("pod") or ""),
        held=SUSPENDED_BY in mapping(body["metadata"].get("annotations")),
        storage=str(mapping(spec.get("storage")).get("size") or ""),
        bootstrap_seconds=_proven_age(bootstrap_time, now) if bootstrap_time else math.inf,
        creating="GaleraConfigured" not in conditions and "GaleraReady" not in conditions,
        updating=_is_updating(spec, conditions),
        switches=_can_switch_primary(spec, conditions),
        galera=is_galera(body),
        replication=is_replicated(body),
        replica=_parse_replica_settings(spec, status),
        read_only=all(mapping(spec.get("maintenance")).get(key) for key in ("enabled", "readOnly")),
    )


def _parse_condition(row: Mapping[str, Any], now: datetime | None) -> Condition:
    """Parse an entry of ``status.conditions``, putting its message on one line."""
    return Condition(
        status=str(row["status"]),
        reason=str(row.get("reason", "")),
        message=" ".join(str(row.get("message", "")).split()),
        seconds=_proven_age(row.get("lastTransitionTime"), now),
    )


def _parse_replica_settings(spec: Mapping[str, Any], status: Mapping[str, Any]) -> ReplicaSettings:
    """Parse a MariaDB's settings for asynchronous replicas, and the errors that the operator saw on them."""
    replica = mapping(mapping(spec.get("replication")).get("replica"))
    template = mapping(mapping(replica.get("bootstrapFrom")).get("physicalBackupTemplateRef"))
    errors = {}
    for name, row in mapping(mapping(status.get("replication")).get("replicas")).items():
        errors[name] = tuple(int(row[key]) for key in ("lastIOErrno", "lastSQLErrno") if row.get(key))
    # An operator before 26.10 can give slave_pos to all replicas, and not only to a former primary.
    all_use_slave_pos = replica.get("gtid") == "SlavePos" and _has_old_agent(spec)
    return ReplicaSettings(
        recovery=bool(mapping(replica.get("recovery")).get("enabled")),
        template=str(template.get("name") or ""),
        max_lag=int(replica.get("maxLagSeconds") or 0),
        keeps_binlogs=bool(spec.get("pointInTimeRecoveryRef") or spec.get("maxScaleRef")),
        errors=errors,
        slave_pos_means_demoted=not all_use_slave_pos,
    )


def _has_old_agent(spec: Mapping[str, Any]) -> bool:
    """Return whether the image tag of the operator's agent is older than 26.10.

    That is only a hint at the operator's version, because the operator can be updated without its agents.
    """
    agent = mapping(mapping(spec.get("replication")).get("agent"))
    tag = re.search(r":v?(\d+)\.(\d+)\.", str(agent.get("image", "")))
    return tag is not None and (int(tag[1]), int(tag[2])) < _KEEPS_BINLOGS_SINCE


def _is_updating(spec: Mapping[str, Any], conditions: Mapping[str, Condition]) -> bool:
    """Return whether the operator is replacing the pods in a rolling update.

    An update that has just ended still counts, because the operator calls it done before the last pod is
    ready. A strategy that does not roll never counts: its update stays pending until somebody deletes the
    pods.
    """
    updated = conditions.get("Updated")
    strategy = mapping(spec.get("updateStrategy")).get("type") or _DEFAULT_STRATEGY
    if updated is None or strategy not in _ROLLING_STRATEGIES:
        return False
    if updated.status == "False":
        return True
    # `seconds` is a condition's age. An Updated that is as old as the cluster stands for no update.
    created = conditions.get("GaleraConfigured")
    was_updated_since_creation = created is not None and updated.seconds < created.seconds
    return was_updated_since_creation and updated.seconds < _LAST_POD_SECONDS


def _can_switch_primary(spec: Mapping[str, Any], conditions: Mapping[str, Condition]) -> bool:
    """Return whether the operator would switch the primary if ``podIndex`` were changed.

    It ignores ``podIndex`` with MaxScale, and during an update, a restore or a resize.
    """
    if spec.get("maxScaleRef"):
        return False
    unfinished = {name for name, condition in conditions.items() if condition.status == "False"}
    if "BackupRestored" in unfinished or "StorageResized" in unfinished:
        return False
    if "Updated" not in unfinished:
        return True
    # An update that is pending, but that nobody carries out, does not prevent a switch.
    is_update_running = _is_updating(spec, conditions) or conditions["Updated"].reason == "Updating"
    return not is_update_running


def _proven_age(timestamp: object, now: datetime | None) -> float:
    """Return the seconds that have provably passed since `timestamp`.

    Without a time that is 0, so that no state is taken for overdue because its age is unknown.
    """
    age = seconds_since(timestamp, now)
    return 0.0 if age is None else age


def _parse_operator_states(rows: object) -> dict[str, OperatorState]:
    """Parse the positions by pod that the operator has recorded in a part of ``status.galeraRecovery``."""
    return {
        str(pod): OperatorState(
            uuid=str(row.get("uuid", "")),
            seqno=int(row.get("seqno", -1)),
            safe=bool(row.get("safeToBootstrap", False)),
        )
        for pod, row in mapping(rows).items()
    }


def hints(cluster: ClusterFacts, member: str) -> tuple[Hint, ...]:
    """Return the member's valid positions in the operator's recovery status. They are hints, not proof."""
    member_hints = []
    for source, states in (("recovered", cluster.recovered), ("state", cluster.state)):
        state = states.get(member)
        if state is None:
            continue
        try:
            recorded = position(state.uuid, state.seqno)
        except ValueError:
            continue
        if recorded is not None:
            member_hints.append(Hint(f"status.galeraRecovery.{source}", recorded))
    return tuple(member_hints)


def parse_set(body: Mapping[str, Any]) -> SetFacts:
    """Parse the StatefulSet of a MariaDB."""
    spec = mapping(body["spec"])
    status = mapping(body.get("status"))
    metadata = mapping(body.get("metadata"))
    policy = mapping(spec.get("persistentVolumeClaimRetentionPolicy"))
    pvc_templates = {name_of(row): row for row in spec.get("volumeClaimTemplates") or ()}
    return SetFacts(
        replicas=int(spec.get("replicas", 1)),
        ready=int(status.get("readyReplicas", 0)),
        deletes_claims=policy.get("whenScaled") == "Delete",
        template=parse_pod({"metadata": {}, "spec": pod_spec_of(body)}),
        storage=_requested_size(pvc_templates.get("storage", {})),
        gated=is_gated(pod_spec_of(body)),
        generation=f"{metadata.get('uid')}/{metadata.get('generation')}",
    )


def pod_spec_of(stateful_set: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the pod spec in a StatefulSet's template, which its new pods get."""
    return mapping(mapping(mapping(stateful_set.get("spec")).get("template")).get("spec"))


def is_gated(pod_spec: Mapping[str, Any]) -> bool:
    """Return whether a pod spec has hasteward's scheduling gate. A pod with that gate has never run."""
    return any(row["name"] == GATE for row in pod_spec.get("schedulingGates") or ())


def _requested_size(claim: Mapping[str, Any]) -> str:
    """Return the size that a PVC or PVC template requests, such as "10Gi", or "" if it names none."""
    resources = mapping(mapping(claim.get("spec")).get("resources"))
    return str(mapping(resources.get("requests")).get("storage") or "")


def parse_pod(body: Mapping[str, Any]) -> PodFacts:
    """Parse a pod: the state of its MariaDB container, and the settings that a helper pod copies."""
    metadata = body["metadata"]
    spec = mapping(body.get("spec"))
    status = mapping(body.get("status"))
    containers = [row for row in status.get("containerStatuses") or () if row["name"] == CONTAINER]
    container = containers[0] if containers else {}
    state = mapping(container.get("state"))
    state_details = [details for details in state.values() if details]
    reason = str(state_details[0].get("reason", "")) if state_details else ""
    termination = mapping(state.get("terminated") or mapping(container.get("lastState")).get("terminated"))
    security = mapping(spec.get("securityContext"))
    return PodFacts(
        phase=str(status.get("phase", "Unknown")),
        terminating="deletionTimestamp" in metadata,
        running="running" in state,
        ready=bool(container.get("ready", False)),
        reason=reason,
        restarts=int(container.get("restartCount", 0)),
        uid=str(metadata.get("uid", "")),
        node=str(spec.get("nodeName", "")),
        scheduled=find_condition(status, "PodScheduled").get("status") != "False",
        account=str(spec.get("serviceAccountName", "")),
        user=int(security.get("runAsUser", USER)),
        group=int(security.get("fsGroup", security.get("runAsGroup", USER))),
        pull_secrets=tuple(str(row["name"]) for row in spec.get("imagePullSecrets") or ()),
        tolerations=tuple(dict(row) for row in spec.get("tolerations") or ()),
        out_of_memory=termination.get("reason") == "OOMKilled",
        provisions=Provisions.of(spec, CONTAINER),
    )


def unready_seconds(pod: Mapping[str, Any], now: datetime) -> float:
    """Return for how long a pod has not been ready; 0 if it is ready."""
    ready = find_condition(pod.get("status"), "Ready")
    if not ready:  # the pod was never scheduled
        return _proven_age(pod["metadata"].get("creationTimestamp"), now)
    return 0.0 if ready["status"] == "True" else _proven_age(ready.get("lastTransitionTime"), now)


def pvcs_in_use(body: Mapping[str, Any]) -> frozenset[str]:
    """Return the names of the PVCs that a pod uses; none if it has ended or waits at the scheduling gate."""
    return frozenset() if is_gated(mapping(body.get("spec"))) else claims_in_use(body)


def parse_claim(body: Mapping[str, Any], member: str, pods: Iterable[Mapping[str, Any]]) -> ClaimFacts:
    """Parse a member's PVC, and find the other `pods` that mount it, including the pods of recovery Jobs.

    A read-only helper pod of hasteward does not count: if a killed run left it behind, it would block later
    runs.
    """
    name = name_of(body)
    status = mapping(body.get("status"))
    users = [
        pod
        for pod in pods
        if name_of(pod) != member and name in pvcs_in_use(pod) and not _is_read_only_helper(pod)
    ]
    conditions = status.get("conditions") or ()
    return ClaimFacts(
        phase=str(status.get("phase", "Unknown")),
        uid=str(body["metadata"].get("uid", "")),
        users=tuple(sorted(map(name_of, users))),
        job=_find_recovery_job(member, users),
        requested=_requested_size(body),
        capacity=str(mapping(status.get("capacity")).get("storage") or ""),
        resizing=any(row.get("type") in _RESIZING and row.get("status") == "True" for row in conditions),
        storage_class=str(mapping(body.get("spec")).get("storageClassName") or ""),
    )


def _find_recovery_job(member: str, pods: Iterable[Mapping[str, Any]]) -> RecoveryJob | None:
    """Return the first of `pods` that belongs to the operator's recovery Job for `member`, or None."""
    for pod in pods:
        if recovery_job_member(pod) == member:
            return RecoveryJob(name_of(pod), parse_pod(pod))
    return None


def recovery_job_member(pod: Mapping[str, Any]) -> str:
    """Return the member for which the operator's recovery Job runs this pod, or "" for any other pod."""
    job = str(mapping(pod["metadata"].get("labels")).get("job-name") or "")
    return job.removesuffix("-recovery") if job.endswith("-recovery") else ""


def _is_read_only_helper(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod is a helper pod of hasteward that mounts all its PVCs read-only."""
    claims = [row.get("persistentVolumeClaim") for row in mapping(pod.get("spec")).get("volumes") or ()]
    return is_helper(pod) and all(claim.get("readOnly") for claim in claims if claim)
