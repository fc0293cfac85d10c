"""Pods of ours that mount the volumes of a member whose server is stopped, to read or repair its files.

Volumes are mounted read-only unless a `Mount` says otherwise. The pod has no labels that the database's own
objects select, no API rights, and a deadline after which Kubernetes ends it. `helper_pod` deletes it at the
end of a ``with`` block; `start_helper` leaves it running for later acts of a repair. If it cannot be
scheduled, the error comes after a minute instead of the whole timeout. Service meshes are told not to inject
a sidecar, because it would keep the pod running.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.events import PhaseStarted, Warned
from hasteward.kit.admission import Provisions, create_pod, create_pod_if_room
from hasteward.kit.lease import holder_of, is_dead_here
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, ApiNotFound, Json, PodRef
from hasteward.streams.wrapper import READ_MARK, STREAM_MARK

#: tell the service meshes Istio and Linkerd to leave a pod alone
NO_SIDECAR_LABELS = {"sidecar.istio.io/inject": "false"}
NO_SIDECAR_ANNOTATIONS = {**NO_SIDECAR_LABELS, "linkerd.io/inject": "disabled"}
_CONTAINER = "helper"
_POLL_SECONDS = 0.5
_TRIES = 5
#: how long a pod may be Unschedulable: its volume may still be provisioned, or a node may get free capacity
_PLACING_SECONDS = 60.0
_LABELS = {"app.kubernetes.io/managed-by": "hasteward"}
_RUN = "hasteward.prplanit.com/run"
#: the process that created the pod: on the same machine one can check whether it is alive
_HOLDER = "hasteward.prplanit.com/holder"
#: names of the helper pods that this process is using; a process can have several runs
_IN_USE: set[str] = set()
_ENDED = frozenset({"Failed", "Succeeded"})
# Sleeps $1 seconds between checks and exits after ten checks in a row without a stream of ours in the pod.
# POSIX sh and /proc only. The brackets keep grep from matching its own command line. A stream's mark is
# followed by "-" and a digest, a read's by ":".
_STREAM_PATTERNS = " ".join(f"-e '[{mark[0]}]{mark[1:]}[-:]'" for mark in (STREAM_MARK, READ_MARK))
_EXIT_WHEN_IDLE = f"""
i=0
while [ "$i" -lt 10 ]; do
  sleep "$1"
  if grep -qs {_STREAM_PATTERNS} /proc/[0-9]*/cmdline; then i=0; else i=$((i + 1)); fi
done
"""
#: reasons of a waiting container that do not resolve by themselves
_PERMANENT = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "CreateContainerConfigError",
        "CreateContainerError",
    }
)


@dataclass(frozen=True, slots=True)
class Mount:
    """A PersistentVolumeClaim and where it is mounted."""

    claim: str
    path: str
    read_only: bool = True


@dataclass(frozen=True, slots=True)
class SecretMount:
    """Keys of a Secret, mounted as files. The kubelet reads them, so hasteward needs no right
    to the Secret.
    """

    secret: str
    path: str
    keys: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Scratch:
    """A temporary directory of `size` bytes that is deleted with the pod: on the node's disk, or on a volume
    of its own if `claim` is True (of `storage_class`, or the default class).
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
    volumes until the deadline.

    `labels` are for network policies and MUST NOT match a selector of the database's Services. `cluster` is
    recorded in labels, so that a later run finds the pod if this one dies. `scratch` are the only writable
    directories, apart from writable mounts. `environment` MUST NOT hold a secret.

    `provisions` are those of the member. A pod with a writable mount takes the member's place and has its
    resources; any other has its limits, requests little, and makes do with what a quota has left.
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
    """The pod's volumes and the container's mounts."""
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
    for number, one in enumerate(helper.scratch):
        source = (
            {"ephemeral": _ephemeral_volume(one)} if one.claim else {"emptyDir": {"sizeLimit": str(one.size)}}
        )
        volumes.append({"name": f"e{number}", **source})
        mounts.append({"name": f"e{number}", "mountPath": one.path})
    for number, (image, mounted) in enumerate(helper.provisions.images):
        volumes.append({"name": f"i{number}", "image": dict(image)})
        mounts.append({**mounted, "name": f"i{number}"})
    return volumes, mounts


def _ephemeral_volume(one: Scratch) -> Json:
    """A generic ephemeral volume: Kubernetes creates its claim with the pod and deletes it with the pod."""
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": str(one.size)}}}
    named = {"storageClassName": one.storage_class} if one.storage_class else {}
    return {"volumeClaimTemplate": {"metadata": {"labels": dict(_LABELS)}, "spec": {**spec, **named}}}


def _command(helper: Helper) -> list[str]:
    if helper.idle:
        return ["sh", "-c", _EXIT_WHEN_IDLE, "sh", str(max(1, helper.idle // 10))]
    return ["sleep", str(helper.seconds)]


def _node_affinity(node: str) -> Json:
    """Match the node's name, because the label `kubernetes.io/hostname` can differ from it."""
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    terms = [{"matchFields": [field]}]
    return {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}


def _container(helper: Helper, mounts: list[Json]) -> Json:
    container: Json = {
        "name": _CONTAINER,
        "image": helper.image,
        "command": _command(helper),
        "securityContext": {
            **({} if helper.user is None else {"runAsUser": helper.user}),
            **({} if helper.group is None else {"runAsGroup": helper.group}),
            "runAsNonRoot": helper.user != 0,
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "volumeMounts": mounts,
    }
    libraries = helper.provisions.library_path
    if environment := {**({"LD_LIBRARY_PATH": libraries} if libraries else {}), **helper.environment}:
        container["env"] = [{"name": name, "value": value} for name, value in environment.items()]
    resources = helper.provisions.resources(beside=all(mount.read_only for mount in helper.mounts))
    if on_node := [one.size for one in helper.scratch if not one.claim]:
        # with a request, the scheduler picks a node with enough space or reports that there is none
        for side in ("requests", "limits"):
            resources.setdefault(side, {})["ephemeral-storage"] = str(sum(on_node))
    if resources:
        container["resources"] = resources
    return container


def manifest(namespace: str, helper: Helper, run: str) -> Json:
    """The Kubernetes manifest of a helper pod, for `start_helper` and `MANIFEST`. It contains no secrets."""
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
    readers = helper.group if helper.fs_group is None else helper.fs_group
    if (helper.secrets or any(one.claim for one in helper.scratch)) and readers is not None:
        # files of a Secret and new volumes belong to root; the group gives the database's user access
        spec["securityContext"] = {"fsGroup": readers, "fsGroupChangePolicy": "OnRootMismatch"}
    if helper.node:
        spec["affinity"] = {"nodeAffinity": _node_affinity(helper.node)}
    if helper.account:
        spec["serviceAccountName"] = helper.account
    if helper.pull_secrets:
        spec["imagePullSecrets"] = [{"name": name} for name in helper.pull_secrets]
    if helper.tolerations:
        spec["tolerations"] = [dict(one) for one in helper.tolerations]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": helper.name,
            "namespace": namespace,
            "labels": {
                **helper.labels,
                **(_cluster_labels(helper.cluster) if helper.cluster is not None else {}),
                **_LABELS,
                **NO_SIDECAR_LABELS,
            },
            "annotations": {**NO_SIDECAR_ANNOTATIONS, _RUN: run, _HOLDER: holder_of(run)},
            **({"ownerReferences": [dict(helper.owner)]} if helper.owner else {}),
        },
        "spec": spec,
    }


@contextlib.contextmanager
def helper_pod(context: EngineContext, namespace: str, helper: Helper) -> Iterator[PodRef]:
    """Run a helper pod for the duration of the block. Raises RunFailed with the scheduler's or kubelet's
    message if it cannot start, and Refused if it is not admitted.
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
    """Run helper pods side by side for the duration of the block. The list has each pod, or its error.

    It has None for a pod that finds no room beside the first, in a quota or on a node. Try that pod again
    after the block.
    """
    with contextlib.ExitStack() as cleanup:
        pods: list[PodRef | HastewardError | None] = []
        for helper in helpers:
            cleanup.callback(_remove, context, namespace, helper.name)
            cleanup.callback(_IN_USE.discard, helper.name)
            _IN_USE.add(helper.name)
            pods.append(_create(context, namespace, helper, first=not pods))
        for index, pod in enumerate(pods):
            if isinstance(pod, PodRef):
                pods[index] = _started(context, pod, first=index == 0)
        yield pods


def _create(
    context: EngineContext, namespace: str, helper: Helper, *, first: bool
) -> PodRef | HastewardError | None:
    doing = helper.purpose or f"reading the files of {helper.mounts[0].claim} by a helper pod"
    context.reporter.emit(PhaseStarted("triage", doing))
    body = manifest(namespace, helper, context.run.id)
    try:
        if first:
            create_pod(context, namespace, body)
        elif not create_pod_if_room(context, namespace, body):
            return None
    except HastewardError as error:
        return error
    return PodRef(namespace, helper.name, _CONTAINER)


def _started(context: EngineContext, pod: PodRef, *, first: bool) -> PodRef | HastewardError | None:
    try:
        if not first:
            status = context.kubernetes.get(PODS, pod.namespace, pod.name).get("status") or {}
            if _unschedulable(status):
                return None
        _wait_until_running(context, pod.namespace, pod.name)
    except HastewardError as error:
        return error
    return pod


def start_helper(context: EngineContext, namespace: str, body: Json) -> PodRef:
    """Start the helper pod that `body` (of `manifest`) describes, unless it is running already.

    It runs until `end_helper` or its deadline. Raises RunFailed if it cannot start.
    """
    name = str(body["metadata"]["name"])
    phase = _phase(context, namespace, name)
    if phase in _ENDED:
        end_helper(context, namespace, name)
        phase = None
    if phase is None:
        create_pod(context, namespace, body)
    _wait_until_running(context, namespace, name)
    return PodRef(namespace, name, _CONTAINER)


def end_helper(context: EngineContext, namespace: str, name: str) -> None:
    """Delete a helper pod and wait until it is gone and has released its volumes. Raises RunFailed after a
    timeout.
    """
    deadline = context.clock.monotonic() + context.tuning.delete_seconds
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PODS, namespace, name)
    while _phase(context, namespace, name) is not None:
        if context.clock.monotonic() >= deadline:
            raise RunFailed(
                f"helper pod {name} was not deleted in time",
                hint=f"kubectl delete pod {name} -n {namespace}",
                code="helper.left",
            )
        context.clock.sleep(_POLL_SECONDS)


def is_helper(body: Mapping[str, Any]) -> bool:
    """Whether a pod is a helper pod of hasteward."""
    return _LABELS.items() <= dict((body.get("metadata") or {}).get("labels") or {}).items()


def left_helpers(context: EngineContext, cluster: ClusterRef) -> list[str]:
    """Names of the helper pods that dead runs left on `cluster`. Ended pods stay until somebody deletes them.

    A running pod may belong to a triage, which holds no Lease. So it counts only if its process is known to
    be dead, and if it mounts a claim; any other ends by itself.
    """
    selector = ",".join(f"{key}={value}" for key, value in (_LABELS | _cluster_labels(cluster)).items())
    return [
        str(body["metadata"]["name"])
        for body in context.kubernetes.list(PODS, cluster.namespace, labels=selector)
        if (body["metadata"].get("annotations") or {}).get(_RUN) != context.run.id
        and (
            (body.get("status") or {}).get("phase") in _ENDED or (_mounts_claim(body) and _is_abandoned(body))
        )
    ]


def _is_abandoned(body: Json) -> bool:
    """Whether the process that created the pod is dead. Pods without this annotation are of version 0.1.0."""
    holder = str((body["metadata"].get("annotations") or {}).get(_HOLDER) or "")
    if holder.partition(" ")[2] == holder_of("").partition(" ")[2]:
        return body["metadata"]["name"] not in _IN_USE
    return not holder or is_dead_here(holder)


def _mounts_claim(body: Json) -> bool:
    return any(
        {"persistentVolumeClaim", "ephemeral"} & set(volume) for volume in body["spec"].get("volumes") or ()
    )


def _cluster_labels(cluster: ClusterRef) -> dict[str, str]:
    return {
        "hasteward.prplanit.com/engine": cluster.engine,
        "hasteward.prplanit.com/cluster": cluster.name,
    }


def _phase(context: EngineContext, namespace: str, name: str) -> str | None:
    """The pod's phase; None if it does not exist."""
    try:
        pod = context.kubernetes.get(PODS, namespace, name)
    except ApiNotFound:
        return None
    return str((pod.get("status") or {}).get("phase") or "Pending")


def _wait_until_running(context: EngineContext, namespace: str, name: str) -> None:
    begun = context.clock.monotonic()
    deadline = begun + context.tuning.delete_seconds
    while True:
        pod = context.kubernetes.get(PODS, namespace, name)
        status = pod.get("status") or {}
        if status.get("phase") == "Running":
            return
        why = _failure(status)
        if not why and context.clock.monotonic() - begun >= _PLACING_SECONDS:
            why = _unschedulable(status)
        if why:
            raise RunFailed(f"the helper pod {name} cannot run: {why}", code="helper.failed")
        if context.clock.monotonic() >= deadline:
            text = f"the helper pod {name} was not running after {context.tuning.delete_seconds:.0f} s"
            raise RunFailed(text, hint="--delete-timeout gives it more time", code="helper.slow")
        context.clock.sleep(_POLL_SECONDS)


def _failure(status: Mapping[str, Any]) -> str:
    """Why the pod will not start; "" as long as it still may."""
    if status.get("phase") in _ENDED:
        return str(status.get("message") or status.get("reason") or f"it is {status['phase']}")
    for container in status.get("containerStatuses") or ():
        waiting = (container.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") in _PERMANENT:
            return f"{waiting['reason']}: {waiting.get('message') or 'no message'}"
    return ""


def _unschedulable(status: Mapping[str, Any]) -> str:
    """Why no node takes the pod. A new pod can be in this state until its volume is provisioned."""
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("reason") == "Unschedulable":
            return str(condition.get("message") or "it is unschedulable")
    return ""


def _remove(context: EngineContext, namespace: str, name: str) -> None:
    """Delete the pod, with retries. If the API server does not allow it, the pod ends at its deadline."""
    for attempt in range(1, _TRIES + 1):
        try:
            context.kubernetes.delete(PODS, namespace, name)
        except ApiNotFound:
            return
        except HastewardError as error:
            if attempt == _TRIES:
                text = (
                    f"the helper pod {name} could not be deleted ({error.message}); it ends at its deadline"
                )
                context.reporter.emit(Warned("helper.left", text))
                return
            context.clock.sleep(_POLL_SECONDS * attempt)
        else:
            return
