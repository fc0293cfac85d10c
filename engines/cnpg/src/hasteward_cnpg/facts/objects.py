"""Parses the Cluster object, pods and PVCs."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from posixpath import normpath
from typing import Any

from hasteward import ClusterRef, Helper, Mount, Provisions, find_condition, parse_timestamp
from hasteward_cnpg.evidence.cluster import ClaimState, ClusterFacts, ContainerState, FailedJoin, PodFacts
from hasteward_cnpg.facts.ages import age_of
from hasteward_cnpg.facts.names import claim_of
from hasteward_cnpg.facts.redaction import without_secrets
from hasteward_cnpg.resources import (
    BOOTSTRAP_CONTAINER,
    CONTAINER,
    EXTENSION_MOUNT,
    FENCED_INSTANCES,
    HELD_BY,
    HIBERNATION,
    LABEL_INSTANCE,
    LABEL_JOB_ROLE,
    MOUNT,
    RECONCILIATION,
    SLOT_PREFIX,
    VOLUME_STATUS,
    WAL_MOUNT,
)

_ENDED_PHASES = frozenset({"Succeeded", "Failed"})
#: the operator's default, unless postgresUID and postgresGID are set
_DEFAULT_ID = 26
#: The kubelet sets startTime and the first Ready condition together, with a resolution of a second. No server
#: becomes ready and unready again within that time.
_FIRST_SECONDS = 2.0


def mapping(value: Any) -> Mapping[str, Any]:
    """Return `value` if it is a mapping, else ``{}``, so that a missing part of an object reads as empty."""
    return value if isinstance(value, Mapping) else {}


def _find_by(rows: Iterable[Any] | None, key: str, value: str) -> Mapping[str, Any]:
    """Return the first entry of a list in a Kubernetes object whose `key` is `value`, or ``{}``."""
    for row in rows or ():
        if mapping(row).get(key) == value:
            return mapping(row)
    return {}


def parse_cluster(body: Mapping[str, Any], now: datetime | None = None) -> ClusterFacts:
    """Parse a Cluster object. Without `now`, all ages are None."""
    status = mapping(body.get("status"))
    spec = mapping(body.get("spec"))
    annotations = mapping(mapping(body.get("metadata")).get("annotations"))
    fenced, note = parse_fences(str(annotations.get(FENCED_INSTANCES, "")))
    slots = mapping(mapping(spec.get("replicationSlots")).get("highAvailability"))
    source = replica_source(body) or ""
    external = _find_by(spec.get("externalClusters"), "name", source)
    plugin = mapping(external.get("plugin"))
    source_has_plugin = plugin and plugin.get("enabled", True)
    return ClusterFacts(
        instances=int(spec.get("instances") or 0),
        instance_names=tuple(str(name) for name in status.get("instanceNames") or ()),
        current_primary=str(status.get("currentPrimary") or ""),
        target_primary=str(status.get("targetPrimary") or ""),
        phase=str(status.get("phase") or ""),
        fenced=fenced,
        fence_note=note,
        hibernated=str(annotations.get(HIBERNATION, "")).lower() == "on",
        reconciliation_off=str(annotations.get(RECONCILIATION, "")).lower() == "disabled",
        primary_age=age_of(status.get("currentPrimaryTimestamp"), now),
        target_age=age_of(status.get("targetPrimaryTimestamp"), now),
        source=source,
        source_streams=bool(external.get("connectionParameters")),
        source_archives=bool(external.get("barmanObjectStore") or source_has_plugin),
        sizes=_declared_sizes(spec),
        legacy_synchronous=bool(spec.get("minSyncReplicas")),
        held=HELD_BY in annotations,
        reported_ready=frozenset(mapping(status.get("instancesStatus")).get("healthy") or ()),
        archives=_may_archive(spec),
        archive_error=_archive_error(find_condition(status, "ContinuousArchiving")),
        slot_prefix=str(slots.get("slotPrefix") or SLOT_PREFIX),
        diverged=_diverged_replicas(status),
    )


def _diverged_replicas(status: Mapping[str, Any]) -> frozenset[str]:
    """Return the members that the operator lists as diverged, except the current and the target primary.

    A promoted member stays listed until the operator's next pass, but the operator does not fence it for
    that.
    """
    primaries = {status.get("currentPrimary"), status.get("targetPrimary")}
    return frozenset(name for name in mapping(status.get("divergedInstances")) if name not in primaries)


def _may_archive(spec: Mapping[str, Any]) -> bool:
    """Return whether the operator may archive WAL; otherwise its archive_command succeeds but does nothing.

    The operator offers each segment to every enabled plugin, whether it is marked with isWALArchiver or not.
    """
    by_plugin = any(mapping(row).get("enabled", True) for row in spec.get("plugins") or ())
    return by_plugin or bool(mapping(spec.get("backup")).get("barmanObjectStore"))


def _archive_error(condition: Mapping[str, Any]) -> str:
    """Return the redacted message of a failing ``ContinuousArchiving`` condition, or "" if it is not
    failing.
    """
    if condition.get("status") != "False":
        return ""
    return without_secrets(str(condition.get("message") or condition.get("reason") or "no message"))


def _declared_sizes(spec: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """Return a pair such as ``("walStorage", "10Gi")`` for each volume that the Cluster's spec declares.

    The size is "" if it is given only in a PVC template.
    """
    return tuple((field, str(volume.get("size") or "")) for field, volume in _declared_volumes(spec).items())


def declared_claims(
    spec: Mapping[str, Any], member: str, *, default_class: str | None = None
) -> dict[str, dict[str, Any]]:
    """Return the storage class and size of each PVC that a Cluster's `spec` gives a member, by PVC name."""
    claims = {}
    for volume_field, volume in _declared_volumes(spec).items():
        template = mapping(volume.get("pvcTemplate"))
        requests = mapping(mapping(template.get("resources")).get("requests"))
        claims[claim_of(member, volume_field)] = {
            "storageClassName": volume.get("storageClass")
            or template.get("storageClassName")
            or default_class,
            "resources": {"requests": {"storage": volume.get("size") or requests.get("storage", 0)}},
        }
    return claims


def _declared_volumes(spec: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    """Return the volumes of a Cluster's spec by field: ``storage``, ``walStorage``, ``tablespaces NAME``."""
    volumes = {field: mapping(spec.get(field)) for field in ("storage", "walStorage") if spec.get(field)}
    for tablespace in map(mapping, spec.get("tablespaces") or ()):
        volumes[f"tablespaces {tablespace.get('name')}"] = mapping(tablespace.get("storage"))
    return volumes


def replica_source(body: Mapping[str, Any]) -> str | None:
    """Return the name of the cluster that a replica cluster follows, or None for a primary cluster.

    ``spec.replica.enabled`` decides if it is set. Otherwise a Cluster is a replica if
    ``spec.replica.primary`` names another cluster.
    """
    replica = mapping(mapping(body.get("spec")).get("replica"))
    if not replica:
        return None
    own_name = str(replica.get("self") or name_of(body))
    primary = str(replica.get("primary") or "")
    is_replica = replica.get("enabled")
    if is_replica is None:
        is_replica = bool(primary) and primary != own_name
    if not is_replica:
        return None
    return str(replica.get("source") or primary or "another one")


def parse_fences(text: str) -> tuple[frozenset[str], str]:
    """Parse the fencing annotation, such as ``["pg-2"]``, into the fenced names and an error ("" if valid).

    An invalid annotation fences no member, because the operator ignores it.
    """
    if not text.strip():
        return frozenset(), ""
    try:
        names = json.loads(text)
    except ValueError:
        return frozenset(), f"the annotation {FENCED_INSTANCES} is not JSON: {text!r}"
    if not isinstance(names, list):
        return frozenset(), f"the annotation {FENCED_INSTANCES} is not a list: {text!r}"
    return frozenset(str(name) for name in names), ""


def parse_pod(body: Mapping[str, Any], now: datetime | None = None) -> PodFacts:
    """Parse the state of a pod and of its PostgreSQL container. Without `now`, all ages are None."""
    status = mapping(body.get("status"))
    container = _container_status(body, CONTAINER)
    state = mapping(container.get("state"))
    container_state = _parse_container_state(state)
    detail = mapping(state.get(container_state.value))
    last_termination = _termination(container, "lastState")
    return PodFacts(
        phase=str(status.get("phase") or "Unknown"),
        terminating="deletionTimestamp" in mapping(body.get("metadata")),
        container=container_state,
        reason=str(detail.get("reason") or status.get("reason") or ""),
        ready=container.get("ready") is True,
        restarts=int(container.get("restartCount") or 0),
        age=age_of(mapping(state.get("running")).get("startedAt"), now),
        unready=age_of(_server_unready_since(body), now),
        fresh=_was_never_ready(status),
        last=_describe_termination(last_termination),
        last_exit_status=last_termination.get("exitCode"),
        unplaced=_scheduler_message(find_condition(status, "PodScheduled")),
    )


def _parse_container_state(state: Mapping[str, Any]) -> ContainerState:
    """Parse a container's ``state``, whose only key names the state: ``{"running": {...}}``."""
    for candidate in ContainerState:
        if candidate.value in state:
            return candidate
    return ContainerState.MISSING


def _server_unready_since(pod: Mapping[str, Any]) -> Any:
    """Return the timestamp since which the pod's server counts as not ready, or None while it is ready."""
    status = mapping(pod.get("status"))
    if not find_condition(status, "Ready"):
        return mapping(pod.get("metadata")).get("creationTimestamp")
    if _was_never_ready(status):
        # A clone in the init container may take hours, which do not count as the server's startup time.
        bootstrap_end = _termination(_container_status(pod, BOOTSTRAP_CONTAINER), "state")
        if finished_at := bootstrap_end.get("finishedAt"):
            return finished_at
    return _unready_since(status)


def _container_status(pod: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Return the status of the pod's container or init container `name`, or ``{}`` if there is none."""
    status = mapping(pod.get("status"))
    for kind in ("containerStatuses", "initContainerStatuses"):
        if container := _find_by(status.get(kind), "name", name):
            return container
    return {}


def _termination(container: Mapping[str, Any], state: str) -> Mapping[str, Any]:
    """Return how a container terminated, or ``{}`` if it has not. `state` is "state" or "lastState"."""
    return mapping(mapping(container.get(state)).get("terminated"))


def _scheduler_message(condition: Mapping[str, Any]) -> str:
    """Return the scheduler's message if a ``PodScheduled`` condition says that no node fits, else ""."""
    if condition.get("status") != "False" or condition.get("reason") != "Unschedulable":
        return ""
    return str(condition.get("message") or "it is unschedulable")


def _unready_since(status: Mapping[str, Any]) -> Any:
    """Return when the pod stopped being ready, or when it started if it never was; None while it is ready."""
    ready = find_condition(status, "Ready")
    return ready.get("lastTransitionTime") if ready.get("status") == "False" else None


def _was_never_ready(status: Mapping[str, Any]) -> bool | None:
    """Return whether an unready pod has never been ready; None if it is ready or a timestamp is missing.

    The kubelet marks a new pod as not ready as soon as it starts. So the pod was never ready if its Ready
    condition last changed within about two seconds of its start time.
    """
    unready_since = parse_timestamp(_unready_since(status))
    started = parse_timestamp(status.get("startTime"))
    if unready_since is None or started is None:
        return None
    return (unready_since - started).total_seconds() < _FIRST_SECONDS


def _describe_termination(termination: Mapping[str, Any]) -> str:
    """Describe how a container terminated, as in ``exit 137, OOMKilled``; return "" if it has not."""
    if "exitCode" not in termination:
        return ""
    description = f"exit {termination['exitCode']}"
    if reason := termination.get("reason"):
        description += f", {reason}"
    return description


def name_of(body: Mapping[str, Any]) -> str:
    """Return the name of a Kubernetes object, or "" if it has none."""
    return str(mapping(body.get("metadata")).get("name") or "")


def uid_of(body: Mapping[str, Any] | None) -> str:
    """Return the UID of a Kubernetes object, or "" if `body` is None."""
    return str(mapping(mapping(body).get("metadata")).get("uid") or "")


@dataclass(frozen=True, slots=True)
class Volumes:
    """The data PVCs of a cluster."""

    #: the state of each member's PVC
    claims: Mapping[str, ClaimState]
    #: the names of the PVCs that were detached from the cluster on purpose
    detached: tuple[str, ...]
    #: the members whose volume the operator is filling, or will fill soon
    seeding: frozenset[str] = frozenset()
    #: the UID of each member's PVC, because a new PVC gets the name of the deleted PVC
    identities: Mapping[str, str] = field(default_factory=dict)

    @property
    def owners(self) -> frozenset[str]:
        """Members with a data volume that is not being deleted."""
        return frozenset(name for name, state in self.claims.items() if state is not ClaimState.TERMINATING)


def parse_volumes(bodies: list[dict[str, Any]]) -> Volumes:
    """Parse a cluster's data PVCs, and assign each PVC that is not detached to its member."""
    claims: dict[str, ClaimState] = {}
    identities: dict[str, str] = {}
    detached: list[str] = []
    seeding: set[str] = set()
    for body in bodies:
        metadata = mapping(body.get("metadata"))
        name = name_of(body)
        status = mapping(metadata.get("annotations")).get(VOLUME_STATUS)
        if status == "detached":
            detached.append(name)
            continue
        owner = str(mapping(metadata.get("labels")).get(LABEL_INSTANCE) or name)
        claims[owner] = _claim_state(body, metadata)
        identities[owner] = str(metadata.get("uid") or "")
        if status == "initializing" and claims[owner] is not ClaimState.TERMINATING:
            seeding.add(owner)
    return Volumes(claims, tuple(sorted(detached)), frozenset(seeding), identities)


def is_bootstrapping(pod: Mapping[str, Any]) -> bool:
    """Return whether the pod has the init container that fills volumes, and its server has never started."""
    init_containers = mapping(pod.get("spec")).get("initContainers")
    if not _find_by(init_containers, "name", BOOTSTRAP_CONTAINER):
        return False
    server = parse_pod(pod)
    is_waiting = server.container in {ContainerState.WAITING, ContainerState.MISSING}
    return is_waiting and not server.restarts and not server.last


def failed_join(member: str, pods: Iterable[Mapping[str, Any]]) -> FailedJoin | None:
    """Return the last failure of the newest pod that seeds (fills) the member's volume.

    Return None if there is no such pod, if it has not failed, or if its last attempt succeeded.
    """
    seeding_pods = [pod for pod in pods if _seeding_container(member, pod)]
    if not seeding_pods:
        return None
    newest = max(seeding_pods, key=lambda pod: str(pod["metadata"].get("creationTimestamp")))
    container_name = _seeding_container(member, newest)
    container = _container_status(newest, container_name)
    termination = _termination(container, "state") or _termination(container, "lastState")
    if not termination.get("exitCode"):
        return None
    return FailedJoin(
        name_of(newest),
        container_name,
        _describe_termination(termination),
        retrying="running" in mapping(container.get("state")),
    )


def _seeding_container(member: str, pod: Mapping[str, Any]) -> str:
    """Return the name of the pod's container that seeds (fills) the member's volume, or "" if it has none.

    That is the bootstrap init container of the member's own pod, or the container of an operator's Job, which
    is named after the Job's role.
    """
    labels = mapping(mapping(pod.get("metadata")).get("labels"))
    if labels.get(LABEL_INSTANCE) != member:
        return ""
    return BOOTSTRAP_CONTAINER if is_bootstrapping(pod) else str(labels.get(LABEL_JOB_ROLE) or "")


def describe_seeding(member: str, jobs: Iterable[Mapping[str, Any]]) -> str:
    """Describe for the user which pod is seeding (filling) the member's volume, or why none is.

    `jobs` are pods: the pods of the operator's Jobs, or the member's own pod.
    """
    pod = _active_seeding_pod(member, jobs)
    if pod is None:
        return "its operator is seeding it, or will soon (no pod of the Job runs now)"
    if why := _why_unschedulable(pod):
        return f"pod {name_of(pod)} is to seed it, and cannot be scheduled: {why}"
    if is_bootstrapping(pod):
        return f"its operator is seeding it (init container {BOOTSTRAP_CONTAINER})"
    return f"its operator is seeding it (pod {name_of(pod)} is {_pod_phase(pod)})"


def unschedulable_seeding_pod(member: str, jobs: Iterable[Mapping[str, Any]]) -> str:
    """Return the name of the pod that should seed the member's volume if it is unschedulable, else ""."""
    pod = _active_seeding_pod(member, jobs)
    return name_of(pod) if pod is not None and _why_unschedulable(pod) else ""


def _active_seeding_pod(member: str, pods: Iterable[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    """Return the first pod that seeds (fills) the member's volume and has not ended, or None."""
    for pod in pods:
        if _seeding_container(member, pod) and _pod_phase(pod) not in _ENDED_PHASES:
            return pod
    return None


def _pod_phase(pod: Mapping[str, Any]) -> str:
    return str(mapping(pod.get("status")).get("phase") or "Pending")


def _why_unschedulable(pod: Mapping[str, Any]) -> str:
    """Return the scheduler's message if no node fits the pod, else ""."""
    return _scheduler_message(find_condition(mapping(pod.get("status")), "PodScheduled"))


def _claim_state(body: Mapping[str, Any], metadata: Mapping[str, Any]) -> ClaimState:
    """Return the state of a PVC. A deletion overrides its phase, and an unknown phase counts as pending."""
    if "deletionTimestamp" in metadata:
        return ClaimState.TERMINATING
    phase = str(mapping(body.get("status")).get("phase") or "")
    return {"Bound": ClaimState.BOUND, "Lost": ClaimState.LOST}.get(phase, ClaimState.PENDING)


@dataclass(frozen=True, slots=True)
class HelperFacts:
    """What a helper pod needs to read a member's volume."""

    image: str
    node: str
    user: int | None
    group: int | None
    account: str
    wal_volume: bool
    wal_mount: str
    pull_secrets: tuple[str, ...]
    tolerations: tuple[Mapping[str, Any], ...]
    fs_group: int | None = None
    provisions: Provisions = field(default_factory=Provisions)

    def on_volumes(self, cluster: ClusterRef, member: str, name: str, *, read_only: bool = True) -> Helper:
        """Describe a helper pod `name` that mounts the member's data and WAL volumes as its own pod does."""
        mounts = [Mount(member, MOUNT, read_only=read_only)]
        if self.wal_volume:
            mounts.append(Mount(f"{member}-wal", self.wal_mount, read_only=read_only))
        return Helper(
            name=name,
            image=self.image,
            mounts=tuple(mounts),
            node=self.node,
            user=self.user,
            group=self.group,
            fs_group=self.fs_group,
            account=self.account,
            pull_secrets=self.pull_secrets,
            tolerations=self.tolerations,
            cluster=cluster,
            provisions=self.provisions,
        )


def extensions_of(cluster: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the Cluster's extensions that come in image volumes, merged from its status and its spec.

    What an ImageCatalog says about an extension is only in the status. If both set a field, the status wins.
    """
    reported = mapping(mapping(cluster.get("status")).get("pgDataImageInfo")).get("extensions") or ()
    declared = mapping(mapping(cluster.get("spec")).get("postgresql")).get("extensions") or ()
    by_name: dict[str, Mapping[str, Any]] = {}
    for extension in (*reported, *declared):
        name = extension["name"]
        by_name[name] = {**extension, **by_name.get(name, {})}
    return list(by_name.values())


def _provisions(cluster: Mapping[str, Any], pod_spec: Mapping[str, Any]) -> Provisions:
    """Return the resources, extension images and library path that a helper pod takes over from a member.

    `pod_spec` is empty if no member has a pod. The library paths of extensions always come from the Cluster:
    the instance manager adds them as it starts the server, so no pod shows them.
    """
    extensions = extensions_of(cluster)
    if not pod_spec:
        pod_spec = _declared_pod_spec(mapping(cluster.get("spec")), extensions)
    provisions = Provisions.of(pod_spec, CONTAINER)
    paths = [provisions.library_path] if provisions.library_path else []
    for extension in extensions:
        for path in extension.get("ld_library_path") or ():
            paths.append(normpath(f"{EXTENSION_MOUNT}/{extension['name']}/{path}"))
    return replace(provisions, library_path=":".join(paths))


def _declared_pod_spec(spec: Mapping[str, Any], extensions: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
    """Return a pod spec with the resources and extension images that the Cluster's `spec` declares.

    It stands in for the spec of a member's pod when no such pod exists.
    """
    mounts = [
        {"name": extension["name"], "mountPath": f"{EXTENSION_MOUNT}/{extension['name']}"}
        for extension in extensions
    ]
    return {
        "containers": [{"name": CONTAINER, "resources": spec.get("resources"), "volumeMounts": mounts}],
        "volumes": [{"name": extension["name"], "image": extension.get("image")} for extension in extensions],
    }


def _run_as_id(pod_spec: Mapping[str, Any], field: str, declared: Any) -> int | None:
    """Return the server's user or group ID for a helper pod; `field` is "runAsUser" or "runAsGroup".

    The ID in the member's pod wins over the ID `declared` in the Cluster, because platforms may assign a
    range per namespace. None means that the pod has a security context but no ID is set anywhere: the
    platform then assigns the ID, also to the helper pod.
    """
    container = _find_by(pod_spec.get("containers"), "name", CONTAINER)
    contexts = [mapping(container.get("securityContext")), mapping(pod_spec.get("securityContext"))]
    for context in contexts:
        if context.get(field) is not None:
            return int(context[field])
    if any(contexts) and declared is None:
        return None
    return int(declared or _DEFAULT_ID)


def helper_facts(
    cluster: Mapping[str, Any], pod: Mapping[str, Any] | None, others: Mapping[str, Mapping[str, Any]]
) -> HelperFacts:
    """Return the image, identity and placement for a helper pod on a member's volumes.

    They are copied from the member's `pod`; if it is None, from one of the `others` (except the node), or
    from the Cluster. The running image is preferred, because ``spec.imageName`` is empty when an image
    catalog is used. Raises ValueError if no image is known.
    """
    spec = mapping(cluster.get("spec"))
    status = mapping(cluster.get("status"))
    model_pod = pod or next(iter(others.values()), None)
    pod_spec = mapping(mapping(model_pod).get("spec"))
    container = _find_by(pod_spec.get("containers"), "name", CONTAINER)
    image = str(container.get("image") or status.get("image") or spec.get("imageName") or "")
    if not image:
        raise ValueError("no image is known that a helper pod could run")
    pull_secrets = pod_spec.get("imagePullSecrets") or ()
    return HelperFacts(
        image=image,
        node=str(mapping(mapping(pod).get("spec")).get("nodeName") or ""),
        user=_run_as_id(pod_spec, "runAsUser", spec.get("postgresUID")),
        group=_run_as_id(pod_spec, "runAsGroup", spec.get("postgresGID")),
        fs_group=mapping(pod_spec.get("securityContext")).get("fsGroup"),
        account=str(pod_spec.get("serviceAccountName") or ""),
        wal_volume=bool(spec.get("walStorage")),
        wal_mount=WAL_MOUNT,
        pull_secrets=tuple(str(mapping(secret).get("name")) for secret in pull_secrets),
        tolerations=tuple(mapping(toleration) for toleration in pod_spec.get("tolerations") or ()),
        provisions=_provisions(cluster, pod_spec),
    )
