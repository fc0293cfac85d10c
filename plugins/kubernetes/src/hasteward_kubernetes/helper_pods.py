"""Helper pods, which mount the volumes of a stopped member to read or repair its files.

Volumes are mounted read-only unless a `Mount` says otherwise. The pod has no labels that the database's own
objects select, no API permissions, and a deadline after which Kubernetes ends it. `helper_pod` deletes the
pod at the end of a ``with`` block; `start_helper` leaves it running for later acts of a repair.

If the pod cannot be scheduled, the error comes within a minute instead of the whole timeout. Sidecar
injection by service meshes is disabled, because a sidecar would keep the pod running.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.disk_space import SPACE_FUNCTIONS
from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.events import PhaseStarted
from hasteward.domain.suggestion import kubectl
from hasteward.pipelines.common.helper_failures import recent_failures
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, ApiNotFound, Json, PodRef
from hasteward.streams.marks import READ_MARK, STREAM_MARK
from hasteward_kubernetes.admission import Provisions, create_pod, create_pod_if_room
from hasteward_kubernetes.domain.holdups import unschedulable_reason
from hasteward_kubernetes.helper_starts import ENDED, POLL_SECONDS, remove_pod, wait_until_running
from hasteward_kubernetes.lease import holder_of, is_dead_here
from hasteward_kubernetes.trial_pods import TRIAL_SUFFIX

#: tell the service meshes Istio and Linkerd to leave a pod alone
NO_SIDECAR_LABELS = {"sidecar.istio.io/inject": "false"}
NO_SIDECAR_ANNOTATIONS = {**NO_SIDECAR_LABELS, "linkerd.io/inject": "disabled"}
_CONTAINER = "helper"
_LABELS = {"app.kubernetes.io/managed-by": "hasteward"}
_RUN = "hasteward.prplanit.com/run"
#: the process that created the pod: on the same machine one can check whether it is alive
_HOLDER = "hasteward.prplanit.com/holder"
#: names of the helper pods that this process is using; a process can have several runs
_IN_USE: set[str] = set()
# Sleeps $1 seconds between checks and exits after ten checks in a row without a stream of ours in the pod.
# POSIX sh and /proc only. The brackets keep grep from matching its own command line. A stream's mark is
# followed by "-" and a digest, a read's by ":".
_STREAM_PATTERNS = " ".join(f"-e '[{mark[0]}]{mark[1:]}[-:]'" for mark in (STREAM_MARK, READ_MARK))
_EXIT_WHEN_IDLE = f"""
i=0
while [ "$i" -lt 10 ]; do
  sleep "$1" & wait $!
  if grep -qs {_STREAM_PATTERNS} /proc/[0-9]*/cmdline; then i=0; else i=$((i + 1)); fi
done
"""
#: the exit status of a helper pod that has ended before its volume was full; the number of ENOSPC
OUT_OF_SPACE = 28
#: Precedes `_EXIT_WHEN_IDLE`, and watches the folder $2. All processes of a container end with its first one.
_EXIT_WHEN_SHORT = f"""{SPACE_FUNCTIONS}
trap 'exit {OUT_OF_SPACE}' USR1
measure "$2"
await_shortage "$2" && kill -USR1 $$ &
"""


@dataclass(frozen=True, slots=True)
class Mount:
    """A PersistentVolumeClaim and where it is mounted."""

    claim: str
    path: str
    read_only: bool = True


@dataclass(frozen=True, slots=True)
class SecretMount:
    """Keys of a Secret, mounted as files.

    The kubelet reads the keys, so hasteward needs no permission to read the Secret.
    """

    secret: str
    path: str
    keys: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Scratch:
    """A temporary directory of `size` bytes that is deleted with the pod.

    It is on the node's disk. If `claim` is True, it has a PVC of its own instead, of `storage_class` or the
    default class.
    """

    path: str
    size: int
    claim: bool = False
    storage_class: str = ""


@dataclass(frozen=True, slots=True)
class Helper:
    """The specification of a helper pod.

    `node` is the node that the volumes are attached to, "" if they are not attached. `user` and `group` run
    the container and must be able to read the database's files; None leaves them to the platform (OpenShift
    assigns them). `fs_group` owns the files of Secrets; None means `group`. `account` is the ServiceAccount.

    `seconds` is the pod's deadline; Kubernetes ends it then, even if hasteward is dead. `idle` ends it
    earlier, after so many seconds without a stream of ours, so that the pod of a dead run does not occupy its
    volumes until the deadline. Such a pod also exits with `OUT_OF_SPACE` before its scratch PVC is full.

    `labels` are for network policies and MUST NOT match a selector of the database's Services. `cluster` is
    recorded in labels, so that a later run finds the pod if this one dies. `scratch` are the only writable
    directories, apart from writable mounts. `environment` MUST NOT hold a secret.

    `provisions` are the member's resources. A pod with a writable mount takes the member's place and gets
    them in full. Any other pod gets the member's limits, requests little, and is reduced to fit a quota.
    """

    name: str
    image: str
    mounts: tuple[Mount, ...]
    node: str = ""
    user: int | None = 0
    group: int | None = 0
    account: str = ""
    seconds: int = 600
    scratch: tuple[Scratch, ...] = ()
    #: shown as progress when the pod starts; "" describes reading the first mount
    purpose: str = ""
    pull_secrets: tuple[str, ...] = ()
    tolerations: tuple[Mapping[str, Any], ...] = field(default=())
    secrets: tuple[SecretMount, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    cluster: ClusterRef | None = None
    idle: int = 0
    fs_group: int | None = None
    environment: Mapping[str, str] = field(default_factory=dict)
    provisions: Provisions = field(default_factory=Provisions)
    #: an entry for the pod's ownerReferences
    owner: Mapping[str, str] | None = None


def _volumes(helper: Helper) -> tuple[list[Json], list[Json]]:
    """Return the pod's ``volumes`` and the container's ``volumeMounts``.

    They cover the helper's PVCs, Secrets, scratch directories and extension images.
    """
    volumes: list[Json] = []
    mounts: list[Json] = []
    for number, mount in enumerate(helper.mounts):
        claim = {"claimName": mount.claim, "readOnly": mount.read_only}
        volumes.append({"name": f"v{number}", "persistentVolumeClaim": claim})
        mounts.append({"name": f"v{number}", "mountPath": mount.path, "readOnly": mount.read_only})
    for number, secret in enumerate(helper.secrets):
        items = [{"key": key, "path": key} for key in secret.keys]
        # database clients refuse a private key that others can read
        source = {"secretName": secret.secret, "items": items, "defaultMode": 0o400}
        volumes.append({"name": f"s{number}", "secret": source})
        mounts.append({"name": f"s{number}", "mountPath": secret.path, "readOnly": True})
    for number, scratch in enumerate(helper.scratch):
        if scratch.claim:
            volumes.append({"name": f"e{number}", "ephemeral": _ephemeral_volume(scratch)})
        else:
            volumes.append({"name": f"e{number}", "emptyDir": {"sizeLimit": str(scratch.size)}})
        mounts.append({"name": f"e{number}", "mountPath": scratch.path})
    for number, (image, image_mount) in enumerate(helper.provisions.images):
        volumes.append({"name": f"i{number}", "image": dict(image)})
        mounts.append({**image_mount, "name": f"i{number}"})
    return volumes, mounts


def _ephemeral_volume(scratch: Scratch) -> Json:
    """Return a generic ephemeral volume: Kubernetes creates and deletes its PVC together with the pod."""
    spec: Json = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": str(scratch.size)}}}
    if scratch.storage_class:
        spec["storageClassName"] = scratch.storage_class
    return {"volumeClaimTemplate": {"metadata": {"labels": dict(_LABELS)}, "spec": spec}}


def _command(helper: Helper) -> list[str]:
    """Return the container's command, which only keeps the pod alive until it is idle or its time is up."""
    if helper.idle:
        check_interval = max(1, helper.idle // 10)  # the script exits after ten idle checks
        # The kubelet limits a folder on the node, but many storage classes let a PVC fill a shared disk.
        if claimed := [scratch.path for scratch in helper.scratch if scratch.claim]:
            return ["sh", "-c", _EXIT_WHEN_SHORT + _EXIT_WHEN_IDLE, "sh", str(check_interval), claimed[0]]
        return ["sh", "-c", _EXIT_WHEN_IDLE, "sh", str(check_interval)]
    return ["sleep", str(helper.seconds)]


def _node_affinity(node: str) -> Json:
    """Return the node affinity that pins a pod to `node`.

    It matches the node's name, because the label `kubernetes.io/hostname` can differ from the name.
    """
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    terms = [{"matchFields": [field]}]
    return {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}


def _container(helper: Helper, mounts: list[Json]) -> Json:
    """Return the spec of the helper pod's only container."""
    container: Json = {
        "name": _CONTAINER,
        "image": helper.image,
        "command": _command(helper),
        "securityContext": _security_context(helper),
        "volumeMounts": mounts,
    }
    environment = {}
    if helper.provisions.library_path:
        environment["LD_LIBRARY_PATH"] = helper.provisions.library_path
    environment.update(helper.environment)
    if environment:
        container["env"] = [{"name": name, "value": value} for name, value in environment.items()]
    is_read_only = all(mount.read_only for mount in helper.mounts)
    resources = helper.provisions.resources(beside=is_read_only)
    sizes_on_node = [scratch.size for scratch in helper.scratch if not scratch.claim]
    if sizes_on_node:
        # With a request, the scheduler picks a node with enough space, or reports that there is none.
        for side in ("requests", "limits"):
            resources.setdefault(side, {})["ephemeral-storage"] = str(sum(sizes_on_node))
    if resources:
        container["resources"] = resources
    return container


def _security_context(helper: Helper) -> Json:
    """Return the container's unprivileged security context. An id of None is left to the platform."""
    ids: Json = {}
    if helper.user is not None:
        ids["runAsUser"] = helper.user
    if helper.group is not None:
        ids["runAsGroup"] = helper.group
    return {
        **ids,
        "runAsNonRoot": helper.user != 0,
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    }


def _metadata(namespace: str, helper: Helper, run: str) -> Json:
    """Return the pod's metadata. Its labels and annotations let a later run find an abandoned pod."""
    labels = dict(helper.labels)
    if helper.cluster is not None:
        labels.update(_cluster_labels(helper.cluster))
    metadata: Json = {
        "name": helper.name,
        "namespace": namespace,
        "labels": labels | _LABELS | NO_SIDECAR_LABELS,
        "annotations": {**NO_SIDECAR_ANNOTATIONS, _RUN: run, _HOLDER: holder_of(run)},
    }
    if helper.owner:
        metadata["ownerReferences"] = [dict(helper.owner)]
    return metadata


def manifest(namespace: str, helper: Helper, run: str) -> Json:
    """Return the Kubernetes manifest of a helper pod, for `start_helper` and `MANIFEST`.

    The manifest contains no secrets.
    """
    volumes, mounts = _volumes(helper)
    spec: Json = {
        "restartPolicy": "Never",
        "activeDeadlineSeconds": helper.seconds,
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "containers": [_container(helper, mounts)],
        "volumes": volumes,
    }
    fs_group = helper.group if helper.fs_group is None else helper.fs_group
    has_new_volume = any(scratch.claim for scratch in helper.scratch)
    if (helper.secrets or has_new_volume) and fs_group is not None:
        # files of a Secret and new volumes belong to root; the group gives the database's user access
        spec["securityContext"] = {"fsGroup": fs_group, "fsGroupChangePolicy": "OnRootMismatch"}
    if helper.node:
        spec["affinity"] = {"nodeAffinity": _node_affinity(helper.node)}
    if helper.account:
        spec["serviceAccountName"] = helper.account
    if helper.pull_secrets:
        spec["imagePullSecrets"] = [{"name": name} for name in helper.pull_secrets]
    if helper.tolerations:
        spec["tolerations"] = [dict(toleration) for toleration in helper.tolerations]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": _metadata(namespace, helper, run),
        "spec": spec,
    }


@contextlib.contextmanager
def helper_pod(context: EngineContext, namespace: str, helper: Helper) -> Iterator[PodRef]:
    """Run a helper pod for the duration of the block.

    Raises RunFailed with the scheduler's or kubelet's message if the pod cannot start, and Refused if it is
    not admitted. For a minute after that, the same pod fails at once.
    """
    with helper_pods(context, namespace, [helper]) as (pod,):
        if isinstance(pod, HastewardError):
            raise pod
        assert pod is not None  # noqa: S101  the first pod waits for room
        yield pod


@contextlib.contextmanager
def helper_pods(
    context: EngineContext, namespace: str, helpers: Sequence[Helper]
) -> Iterator[list[PodRef | HastewardError | None]]:
    """Run several helper pods side by side for the duration of the block.

    Yields one item for each helper: the running pod, or the error that kept it from starting. The item is
    None if the pod does not fit into a quota or onto a node beside the earlier pods; try that pod again when
    they have ended.

    Within the block, `helper_pod` takes over the running pod of the same name. So code that treats one member
    at a time need not wait for each start.
    """
    with contextlib.ExitStack() as cleanup:
        since = context.clock.monotonic()
        pods: list[PodRef | HastewardError | None] = []
        for helper in helpers:
            cleanup.callback(_release, context, namespace, helper.name)
            pods.append(_create(context, namespace, helper, alone=not _has_pod(pods)))
        for index, pod in enumerate(pods):
            if isinstance(pod, PodRef):
                pods[index] = _await_start(context, pod, since, alone=not _has_pod(pods[:index]))
            if not isinstance(pods[index], PodRef):
                _release(context, namespace, helpers[index].name)
        yield pods


def _has_pod(outcomes: Sequence[PodRef | HastewardError | None]) -> bool:
    return any(isinstance(outcome, PodRef) for outcome in outcomes)


def _release(context: EngineContext, namespace: str, name: str) -> None:
    """Delete a helper pod of `helper_pods`, unless that is done already."""
    if name in _IN_USE:
        _IN_USE.discard(name)
        remove_pod(context, namespace, name)


def _create(
    context: EngineContext, namespace: str, helper: Helper, *, alone: bool
) -> PodRef | HastewardError | None:
    """Create one pod of a group, unless an enclosing block has done so. Return the pod or the error.

    A pod that is `alone` so far waits for room in the quota. For any other pod, None is returned if it is not
    admitted now.
    """
    if failure := recent_failures(context).get(helper.name):
        return failure
    pod = PodRef(namespace, helper.name, _CONTAINER)
    body = manifest(namespace, helper, context.run.id)
    try:
        if helper.name in _IN_USE and _is_alive(context, namespace, helper.name):
            return pod
        purpose = helper.purpose or f"reading the files of {helper.mounts[0].claim} by a helper pod"
        context.reporter.emit(PhaseStarted("triage", purpose))
        _IN_USE.add(helper.name)
        if alone:
            create_pod(context, namespace, body)
        elif not create_pod_if_room(context, namespace, body):
            return None
    except HastewardError as error:
        return error
    return pod


def _await_start(
    context: EngineContext, pod: PodRef, since: float, *, alone: bool
) -> PodRef | HastewardError | None:
    """Wait until one pod of a group is running, and return the pod or the error.

    Only a pod that is `alone` so far waits to be scheduled. For any other pod, None is returned if no node
    has room now.
    """
    try:
        if not alone:
            status = context.kubernetes.get(PODS, pod.namespace, pod.name).get("status") or {}
            if unschedulable_reason(status):
                return None
        wait_until_running(context, pod.namespace, pod.name, since=since)
    except HastewardError as error:
        return error
    return pod


def start_helper(context: EngineContext, namespace: str, body: Json, *, wait: bool = True) -> PodRef:
    """Start the helper pod that `body` (of `manifest`) describes, unless it is running already.

    It runs until `end_helper` or its deadline. Raises RunFailed if it cannot start. To start several pods
    side by side, call this for each without `wait` first.
    """
    name = str(body["metadata"]["name"])
    if failure := recent_failures(context).get(name):
        raise failure
    if not _is_alive(context, namespace, name):
        create_pod(context, namespace, body)
    if wait:
        wait_until_running(context, namespace, name, since=context.clock.monotonic())
    return PodRef(namespace, name, _CONTAINER)


def _is_alive(context: EngineContext, namespace: str, name: str) -> bool:
    """Return whether the pod is running or pending. A pod that has ended is deleted, to free its name."""
    phase = _phase(context, namespace, name)
    if phase in ENDED:
        end_helper(context, namespace, name)
        return False
    return phase is not None


def end_helper(context: EngineContext, namespace: str, name: str) -> None:
    """Delete a helper pod, and wait until it is gone and has released its volumes.

    Raises RunFailed after a timeout.
    """
    wait = Wait(context, "helper", f"helper pod {name} to be deleted")
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PODS, namespace, name)
    while _phase(context, namespace, name) is not None:
        if wait.waited >= context.tuning.delete_seconds:
            raise RunFailed(
                f"helper pod {name} was not deleted in time",
                hint=kubectl(f"delete pod {name} -n {namespace}"),
                code="helper.left",
            )
        wait.sleep(POLL_SECONDS)


def is_helper(body: Mapping[str, Any]) -> bool:
    """Return whether a pod is a helper pod of hasteward."""
    labels = (body.get("metadata") or {}).get("labels") or {}
    return all(labels.get(key) == value for key, value in _LABELS.items())


def abandoned_helpers(context: EngineContext, cluster: ClusterRef) -> list[str]:
    """Return the names of the helper pods that dead runs have left on `cluster`, for the caller to delete.

    Every ended pod counts, because it stays until somebody deletes it. A running pod may belong to a live
    triage, which holds no Lease. So it counts only if its creator is known to be dead, and it occupies a PVC
    or is a trial pod, which may never find a node. Other pods end by themselves.
    """
    labels = _LABELS | _cluster_labels(cluster)
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    names = []
    for body in context.kubernetes.list(PODS, cluster.namespace, labels=selector):
        annotations = body["metadata"].get("annotations") or {}
        if annotations.get(_RUN) == context.run.id:
            continue
        has_ended = (body.get("status") or {}).get("phase") in ENDED
        name = str(body["metadata"]["name"])
        is_in_the_way = _mounts_pvc(body) or name.endswith(TRIAL_SUFFIX)
        if has_ended or (is_in_the_way and _is_abandoned(body)):
            names.append(name)
    return names


def _is_abandoned(body: Json) -> bool:
    """Return whether no run uses this helper pod any more.

    That is so if the process that created it is known to be dead, or if this process created it and has
    finished with it. A pod that names no creator is from version 0.1.0, and counts as abandoned.
    """
    annotations = body["metadata"].get("annotations") or {}
    holder = str(annotations.get(_HOLDER) or "")
    # A holder is "run=ID", followed by the words that identify the process.
    _, _, creator = holder.partition(" ")
    _, _, this_process = holder_of("").partition(" ")
    if creator == this_process:
        return body["metadata"]["name"] not in _IN_USE
    return not holder or is_dead_here(holder)


def _mounts_pvc(body: Json) -> bool:
    volumes = body["spec"].get("volumes") or ()
    return any("persistentVolumeClaim" in volume or "ephemeral" in volume for volume in volumes)


def _cluster_labels(cluster: ClusterRef) -> dict[str, str]:
    return {
        "hasteward.prplanit.com/engine": cluster.engine,
        "hasteward.prplanit.com/cluster": cluster.name,
    }


def _phase(context: EngineContext, namespace: str, name: str) -> str | None:
    """Return the pod's phase; None if it does not exist."""
    try:
        pod = context.kubernetes.get(PODS, namespace, name)
    except ApiNotFound:
        return None
    return str((pod.get("status") or {}).get("phase") or "Pending")
