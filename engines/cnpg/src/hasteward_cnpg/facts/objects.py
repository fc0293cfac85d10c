"""Parses the Cluster object, pods and volume claims."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from posixpath import normpath
from typing import Any

from hasteward import ClusterRef, Helper, Mount, Provisions
from hasteward_cnpg.evidence import ClaimState, ClusterFacts, ContainerState, FailedJoin, PodFacts
from hasteward_cnpg.facts.ages import age_of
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

_ENDED = frozenset({"Succeeded", "Failed"})
#: the operator's default, unless postgresUID and postgresGID are set
_USER = 26
#: The kubelet sets startTime and the first Ready condition together, with a resolution of a second. No server
#: becomes ready and unready again within that time.
_FIRST_SECONDS = 2.0


def mapping(value: Any) -> Mapping[str, Any]:
    """`value` if it is an object, else an empty one: missing parts of a Kubernetes object count as empty."""
    return value if isinstance(value, Mapping) else {}


def parse_cluster(body: Mapping[str, Any], now: datetime | None = None) -> ClusterFacts:
    """The facts of a Cluster; without `now` all ages are None."""
    status, spec = mapping(body.get("status")), mapping(body.get("spec"))
    annotations = mapping(mapping(body.get("metadata")).get("annotations"))
    fenced, note = parse_fences(str(annotations.get(FENCED_INSTANCES, "")))
    slots = mapping(mapping(spec.get("replicationSlots")).get("highAvailability"))
    source = replica_source(body) or ""
    externals = map(mapping, spec.get("externalClusters") or ())
    external = mapping(next((row for row in externals if row.get("name") == source), None))
    plugin = mapping(external.get("plugin"))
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
        source_archives=bool(external.get("barmanObjectStore") or (plugin and plugin.get("enabled", True))),
        sizes=_sizes(spec),
        legacy_synchronous=bool(spec.get("minSyncReplicas")),
        held=HELD_BY in annotations,
        reported_ready=frozenset(mapping(status.get("instancesStatus")).get("healthy") or ()),
        archives=_archives(spec),
        archive_error=_archive_error(_condition(status, "ContinuousArchiving")),
        slot_prefix=str(slots.get("slotPrefix") or SLOT_PREFIX),
        diverged=_diverged_replicas(status),
    )


def _diverged_replicas(status: Mapping[str, Any]) -> frozenset[str]:
    """A promoted member stays listed until the operator's next pass, but is not fenced for that."""
    primaries = {status.get("currentPrimary"), status.get("targetPrimary")}
    return frozenset(name for name in mapping(status.get("divergedInstances")) if name not in primaries)


def _archives(spec: Mapping[str, Any]) -> bool:
    """Whether the operator may archive WAL; otherwise its archive_command succeeds without doing anything.

    It offers each segment to every enabled plugin, whether that is marked with isWALArchiver or not.
    """
    by_plugin = any(mapping(row).get("enabled", True) for row in spec.get("plugins") or ())
    return by_plugin or bool(mapping(spec.get("backup")).get("barmanObjectStore"))


def _archive_error(condition: Mapping[str, Any]) -> str:
    if condition.get("status") != "False":
        return ""
    return without_secrets(str(condition.get("message") or condition.get("reason") or "no message"))


def _sizes(spec: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """The declared size of each kind of volume; "" if it is only in a template."""
    kinds = {field: spec.get(field) for field in ("storage", "walStorage") if spec.get(field)}
    for row in spec.get("tablespaces") or ():
        kinds[f"tablespaces {mapping(row).get('name')}"] = mapping(row).get("storage")
    return tuple((field, str(mapping(declared).get("size") or "")) for field, declared in kinds.items())


def replica_source(body: Mapping[str, Any]) -> str | None:
    """The cluster that a replica cluster follows; None for a primary cluster."""
    replica = mapping(mapping(body.get("spec")).get("replica"))
    if not replica:
        return None
    enabled = replica.get("enabled")
    itself = str(replica.get("self") or name_of(body))
    primary = str(replica.get("primary") or "")
    follows = bool(enabled) if enabled is not None else bool(primary) and primary != itself
    return str(replica.get("source") or primary or "another one") if follows else None


def parse_fences(text: str) -> tuple[frozenset[str], str]:
    """The fenced names, and why the annotation is invalid (the operator ignores invalid JSON)."""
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
    """The state of the container that runs the server, found by name; without `now` it has no age."""
    status = mapping(body.get("status"))
    entry = _container_status(body, CONTAINER)
    state = mapping(entry.get("state"))
    found = next((s for s in ContainerState if s.value in state), ContainerState.MISSING)
    detail = mapping(state.get(found.value))
    # without a Ready condition the pod has not been ready since its creation
    seen = bool(_condition(status, "Ready"))
    since = _unready_since(status) if seen else mapping(body.get("metadata")).get("creationTimestamp")
    if _fresh(status):
        # a clone in the init container may take hours, which are not the server's time to start
        since = _termination(_container_status(body, BOOTSTRAP_CONTAINER), "state").get("finishedAt") or since
    return PodFacts(
        phase=str(status.get("phase") or "Unknown"),
        terminating="deletionTimestamp" in mapping(body.get("metadata")),
        container=found,
        reason=str(detail.get("reason") or status.get("reason") or ""),
        ready=entry.get("ready") is True,
        restarts=int(entry.get("restartCount") or 0),
        age=age_of(mapping(state.get("running")).get("startedAt"), now),
        unready=age_of(since, now),
        fresh=_fresh(status),
        last=_ended(_termination(entry, "lastState")),
        unplaced=_unplaced(_condition(status, "PodScheduled")),
    )


def _container_status(pod: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """The status of a container or an init container; empty if the pod has none of that name."""
    for kind in ("containerStatuses", "initContainerStatuses"):
        for container in mapping(pod.get("status")).get(kind) or ():
            if mapping(container).get("name") == name:
                return mapping(container)
    return {}


def _termination(container: Mapping[str, Any], state: str) -> Mapping[str, Any]:
    return mapping(mapping(container.get(state)).get("terminated"))


def _condition(status: Mapping[str, Any], kind: str) -> Mapping[str, Any]:
    rows = (mapping(row) for row in status.get("conditions") or ())
    return next((row for row in rows if row.get("type") == kind), {})


def _unplaced(row: Mapping[str, Any]) -> str:
    """The message of the scheduler, if it finds no node."""
    if row.get("status") != "False" or row.get("reason") != "Unschedulable":
        return ""
    return str(row.get("message") or "it is unschedulable")


def _unready_since(status: Mapping[str, Any]) -> Any:
    """When the pod stopped being ready, or was created if it never was; None while it is ready."""
    found = _condition(status, "Ready")
    return found.get("lastTransitionTime") if found.get("status") == "False" else None


def _fresh(status: Mapping[str, Any]) -> bool | None:
    """Whether the pod was never ready: the kubelet reports a new pod as not ready at once."""
    try:
        since = datetime.fromisoformat(str(_unready_since(status)))
        begun = datetime.fromisoformat(str(status.get("startTime")))
        return (since - begun).total_seconds() < _FIRST_SECONDS
    except (ValueError, TypeError):
        return None


def _ended(last: Mapping[str, Any]) -> str:
    """Exit status and reason of the previous container; "" if there is none."""
    if "exitCode" not in last:
        return ""
    reason = str(last.get("reason") or "")
    return f"exit {last['exitCode']}{f', {reason}' if reason else ''}"


def name_of(body: Mapping[str, Any]) -> str:
    """``metadata.name``."""
    return str(mapping(body.get("metadata")).get("name") or "")


def uid_of(body: Mapping[str, Any] | None) -> str:
    """``metadata.uid``; "" without an object."""
    return str(mapping(mapping(body).get("metadata")).get("uid") or "")


@dataclass(frozen=True, slots=True)
class Volumes:
    """The claims of data volumes by member, and those that were detached from the cluster on purpose.

    `seeding` are members whose volume is filled by the operator, now or soon. `identities` are the
    UIDs: a new volume gets the name of the deleted one.
    """

    claims: Mapping[str, ClaimState]
    detached: tuple[str, ...]
    seeding: frozenset[str] = frozenset()
    identities: Mapping[str, str] = field(default_factory=dict)

    @property
    def owners(self) -> frozenset[str]:
        """Members with a data volume that is not being deleted."""
        return frozenset(name for name, state in self.claims.items() if state is not ClaimState.TERMINATING)


def parse_volumes(bodies: list[dict[str, Any]]) -> Volumes:
    """Parse the claims of data volumes."""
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
    """Whether the pod has the init container that fills volumes, and its server has never started."""
    declared = mapping(pod.get("spec")).get("initContainers") or ()
    if not any(mapping(container).get("name") == BOOTSTRAP_CONTAINER for container in declared):
        return False
    server = parse_pod(pod)
    waits = server.container in {ContainerState.WAITING, ContainerState.MISSING}
    return waits and not server.restarts and not server.last


def failed_join(member: str, pods: Iterable[Mapping[str, Any]]) -> FailedJoin | None:
    """The last failure of the newest pod that seeds the member; None without one, or after a success."""
    workers = [pod for pod in pods if _seeding_container(member, pod)]
    if not workers:
        return None
    newest = max(workers, key=lambda pod: str(pod["metadata"].get("creationTimestamp")))
    name = _seeding_container(member, newest)
    container = _container_status(newest, name)
    ended = _termination(container, "state") or _termination(container, "lastState")
    if not ended.get("exitCode"):
        return None
    return FailedJoin(
        name_of(newest), name, _ended(ended), retrying="running" in mapping(container.get("state"))
    )


def _seeding_container(member: str, pod: Mapping[str, Any]) -> str:
    """The pod's container that seeds the member, or "". A Job's container is named after its role."""
    labels = mapping(mapping(pod.get("metadata")).get("labels"))
    if labels.get(LABEL_INSTANCE) != member:
        return ""
    return BOOTSTRAP_CONTAINER if is_bootstrapping(pod) else str(labels.get(LABEL_JOB_ROLE) or "")


def seeding_job(member: str, jobs: Iterable[Mapping[str, Any]]) -> str:
    """What seeds a volume, from the pods of the operator's Jobs or the member's own pod."""
    body = _job_pod(member, jobs)
    if body is None:
        return "its operator is seeding it, or will soon (no pod of the Job runs now)"
    if why := _job_unplaced(body):
        return f"pod {name_of(body)} is to seed it, and cannot be scheduled: {why}"
    if is_bootstrapping(body):
        return f"its operator is seeding it (init container {BOOTSTRAP_CONTAINER})"
    return f"its operator is seeding it (pod {name_of(body)} is {_job_phase(body)})"


def unplaced_job(member: str, jobs: Iterable[Mapping[str, Any]]) -> str:
    """The name of the pod that is to seed a volume, if it cannot be scheduled."""
    body = _job_pod(member, jobs)
    return name_of(body) if body is not None and _job_unplaced(body) else ""


def _job_pod(member: str, jobs: Iterable[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    for body in jobs:
        if _seeding_container(member, body) and _job_phase(body) not in _ENDED:
            return body
    return None


def _job_phase(body: Mapping[str, Any]) -> str:
    return str(mapping(body.get("status")).get("phase") or "Pending")


def _job_unplaced(body: Mapping[str, Any]) -> str:
    return _unplaced(_condition(mapping(body.get("status")), "PodScheduled"))


def _claim_state(body: Mapping[str, Any], metadata: Mapping[str, Any]) -> ClaimState:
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
        """A pod called `name` on the member's volumes of data and WAL, set up like the member's own."""
        claims = {member: MOUNT} | ({f"{member}-wal": self.wal_mount} if self.wal_volume else {})
        return Helper(
            name=name,
            image=self.image,
            mounts=tuple(Mount(claim, path, read_only=read_only) for claim, path in claims.items()),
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
    """The extensions in image volumes. What an ImageCatalog says of them is only in the status."""
    found: dict[str, Mapping[str, Any]] = {}
    for side, part in (("status", "pgDataImageInfo"), ("spec", "postgresql")):
        for row in mapping(mapping(cluster.get(side)).get(part)).get("extensions") or ():
            found[row["name"]] = {**row, **found.get(row["name"], {})}
    return list(found.values())


def _provisions(cluster: Mapping[str, Any], pod: Mapping[str, Any]) -> Provisions:
    """The instance manager adds the libraries of extensions as it starts the server, so no pod shows them."""
    rows = extensions_of(cluster)
    found = Provisions.of(pod or _declared_pod(mapping(cluster.get("spec")), rows), CONTAINER)
    paths = [
        normpath(f"{EXTENSION_MOUNT}/{row['name']}/{path}")
        for row in rows
        for path in row.get("ld_library_path") or ()
    ]
    return replace(found, library_path=":".join(filter(None, (found.library_path, *paths))))


def _declared_pod(spec: Mapping[str, Any], rows: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
    """The resources and extension images of a member's pod as the Cluster declares them, if none exists."""
    mounts = [{"name": row["name"], "mountPath": f"{EXTENSION_MOUNT}/{row['name']}"} for row in rows]
    return {
        "containers": [{"name": CONTAINER, "resources": spec.get("resources"), "volumeMounts": mounts}],
        "volumes": [{"name": row["name"], "image": row.get("image")} for row in rows],
    }


def _identity(
    model: Mapping[str, Any], containers: Sequence[Mapping[str, Any]], field: str, declared: Any
) -> int | None:
    """The user or group ID of the server, from its pod: platforms may assign a range per namespace.

    If the pod sets none, the platform assigns it, also for our pod.
    """
    own = next((one for one in containers if one.get("name") == CONTAINER), {})
    contexts = [mapping(one.get("securityContext")) for one in (own, model)]
    found = next((context[field] for context in contexts if context.get(field) is not None), None)
    if found is not None:
        return int(found)
    if any(contexts) and declared is None:
        return None
    return int(declared or _USER)


def helper_facts(
    cluster: Mapping[str, Any], pod: Mapping[str, Any] | None, others: Mapping[str, Mapping[str, Any]]
) -> HelperFacts:
    """From the member's pod, else another member's, and the Cluster. Raises ValueError if no image is known.

    The image is the running one: `spec.imageName` is empty when an image catalog is used.
    """
    spec, status = mapping(cluster.get("spec")), mapping(cluster.get("status"))
    model = mapping(mapping(pod or next(iter(others.values()), None)).get("spec"))
    containers = [mapping(one) for one in model.get("containers") or ()]
    image = next((str(one.get("image") or "") for one in containers if one.get("name") == CONTAINER), "")
    image = image or str(status.get("image") or spec.get("imageName") or "")
    if not image:
        raise ValueError("no image is known that a helper pod could run")
    return HelperFacts(
        image=image,
        node=str(mapping(mapping(pod).get("spec")).get("nodeName") or ""),
        user=_identity(model, containers, "runAsUser", spec.get("postgresUID")),
        group=_identity(model, containers, "runAsGroup", spec.get("postgresGID")),
        fs_group=mapping(model.get("securityContext")).get("fsGroup"),
        account=str(model.get("serviceAccountName") or ""),
        wal_volume=bool(spec.get("walStorage")),
        wal_mount=WAL_MOUNT,
        pull_secrets=tuple(str(mapping(one).get("name")) for one in model.get("imagePullSecrets") or ()),
        tolerations=tuple(mapping(one) for one in model.get("tolerations") or ()),
        provisions=_provisions(cluster, model),
    )
