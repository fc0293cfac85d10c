"""Creates, awaits, keeps and removes scratch Clusters. Each has its own Lease while its run is alive."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    Json,
    KeptData,
    KeptKind,
    KeptServer,
    Known,
    PermissionDenied,
    PhaseStarted,
    PodRef,
    RunFailed,
    StepDone,
    Untried,
    Wait,
    Warned,
    attempt,
    kubectl,
    require_listed,
    temporary_lease,
)
from hasteward_cnpg.facts.objects import name_of, parse_cluster, parse_pod
from hasteward_cnpg.facts.recovery_job import (
    SIDECAR,
    RecoveryContainer,
    describe_recovery_pod,
    failure_of,
    logged_commit,
    recovery_container,
)
from hasteward_cnpg.facts.scratch_cluster import as_kept
from hasteward_cnpg.resources import (
    CLUSTERS,
    LABEL_KEPT,
    LABEL_RECOVERY_OF,
    all_pods_selector,
    pod_of,
)
from hasteward_cnpg.restore import run as restore
from hasteward_sql.postgresql import NO_EVENT_TRIGGERS, NO_FOREIGN_TABLES


def require_role(context: EngineContext, namespace: str, *verbs: str) -> None:
    """Raise PermissionDenied unless the caller may do all of `verbs` with Clusters in the namespace."""
    if missing := [verb for verb in verbs if not context.kubernetes.may(verb, CLUSTERS, namespace)]:
        raise PermissionDenied(
            f"this needs the role hasteward-recover in {namespace}, to {', '.join(missing)} Clusters",
            hint=f"kubectl create rolebinding hasteward-recover -n {namespace}"
            " --clusterrole=hasteward-recover --serviceaccount=NAMESPACE:NAME   # or --user=NAME;"
            f" with the chart's scope=namespace, the role is hasteward-recover-in-{namespace}",
            code="recovery.forbidden",
        )


@contextlib.contextmanager
def scratch_cluster(context: EngineContext, cluster: ClusterRef, body: Json) -> Iterator[ClusterRef]:
    """Create a scratch Cluster from `body`, yield it, and remove it afterwards unless it was marked as kept.

    Scratch Clusters left by dead runs are removed first, to free their share of a quota. The Lease keeps
    other runs from removing a scratch Cluster that is in use.
    """
    for other in scratch_clusters(context, cluster):
        if other.kind is KeptKind.LEFTOVER:
            with (
                _warn_if_not_removed(context, other.name),
                temporary_lease(context, replace(cluster, name=other.name)),
            ):
                _remove_unless_kept(context, cluster, other.name)
    scratch = replace(cluster, name=name_of(body))
    with temporary_lease(context, scratch):
        try:
            context.kubernetes.create(CLUSTERS, cluster.namespace, body)
            yield scratch
        finally:
            with _warn_if_not_removed(context, scratch.name):
                _remove_unless_kept(context, cluster, scratch.name)


@contextlib.contextmanager
def _warn_if_not_removed(context: EngineContext, name: str) -> Iterator[None]:
    """Turn a failure to remove the scratch Cluster `name` into a warning.

    Such a failure must neither stop a recovery nor hide its result. A held Lease is not reported, because it
    means that a live run uses the Cluster.
    """
    try:
        yield
    except HastewardError as error:
        if error.code != "lease.held":
            context.reporter.emit(Warned("recovery.left", f"Cluster {name} is not removed: {error.message}"))


def _remove_unless_kept(context: EngineContext, cluster: ClusterRef, name: str) -> None:
    """Remove the scratch Cluster `name` of `cluster`, if it exists and is not marked as kept."""
    servers = scratch_clusters(context, cluster)
    if any(server.name == name and server.kind is KeptKind.LEFTOVER for server in servers):
        _remove(context, cluster.namespace, name)


def _remove(context: EngineContext, namespace: str, name: str) -> None:
    """Delete a scratch Cluster, and wait until its PVCs are gone, which Kubernetes removes after its pods."""
    api = context.kubernetes
    wait = Wait(
        context, "recover", f"the PVCs of Cluster {name} to be deleted", context.tuning.delete_seconds
    )
    with contextlib.suppress(ApiNotFound):
        api.delete(CLUSTERS, namespace, name)
    while claims := api.list(PERSISTENT_VOLUME_CLAIMS, namespace, labels=all_pods_selector(name)):
        if wait.is_over:
            raise RunFailed(
                f"PVC {name_of(claims[0])} of the deleted Cluster still exists",
                hint=kubectl(f"describe pvc {name_of(claims[0])} -n {namespace}"),
                code="recovery.left",
            )
        wait.sleep(0.5)
    context.reporter.emit(StepDone("recover", f"scratch Cluster {name} and its volumes are removed"))


def await_recovery(context: EngineContext, scratch: ClusterRef) -> tuple[str, datetime | None]:
    """Wait until the scratch Cluster is ready. Return its instance, and the last commit's time if it was
    logged.

    Raise Untried if no recovery has been running for ``--stall-timeout``. A running recovery has no time
    limit, because it is silent while it downloads a base backup.
    """
    clock = context.clock
    namespace = scratch.namespace
    commit = None
    context.reporter.emit(PhaseStarted("recover", f"recovering in scratch Cluster {scratch.name}"))
    wait = Wait(context, "recover", "the scratch Cluster")
    last_active = clock.monotonic()
    while True:
        pods, state = _read_progress(context, scratch)
        for pod in pods:
            if container := recovery_container(pod):
                commit = logged_commit(_checked_log(context, pod, container)) or commit
                if container.is_running:
                    last_active = clock.monotonic()
            if parse_pod(pod).ready:
                return name_of(pod), commit
        if clock.monotonic() - last_active > context.tuning.stall_seconds:
            raise Untried(
                f"Cluster {scratch.name} made no progress for {context.tuning.stall_seconds:.0f} s:"
                f" {wait.explain(state)}",
                hint=Hint(
                    kubectl(f"get resourcequota,events -n {namespace}"), "   # --stall-timeout waits longer"
                ),
                code="recovery.scratch",
            )
        wait.sleep(1, state, pod=pod_of(scratch, name_of(pods[-1])) if pods else None)


def _read_progress(context: EngineContext, scratch: ClusterRef) -> tuple[Sequence[Json], str]:
    """Return the scratch Cluster's pods and a description of their state.

    During a temporary failure of the API server there are no pods, and the description is the error.
    """
    api = context.kubernetes
    try:
        phase = parse_cluster(api.get(CLUSTERS, scratch.namespace, scratch.name)).phase
        pods = api.list(PODS, scratch.namespace, labels=all_pods_selector(scratch.name))
    except HastewardError as error:
        if not error.retryable:
            raise
        return [], error.message
    state = ", ".join(describe_recovery_pod(pod) for pod in pods)
    if not state:
        state = f"it has no pod ({phase or 'the operator has not begun, or a quota is used up'})"
    return pods, state


def _checked_log(context: EngineContext, pod: Json, container: RecoveryContainer) -> str:
    """Return the log of the recovery's latest attempt. Raises the error of a recovery that cannot succeed."""
    log = _read_log(context, pod, container.name)
    evidence = log
    sidecar_log = ""
    if container.failures:
        sidecar_log = _read_log(context, pod, SIDECAR)
        # The container has been restarted, so the failure is in its previous log.
        if container.is_running:
            evidence = f"{log}\n{_read_log(context, pod, container.name, previous=True)}"
    if failure := failure_of(pod, evidence, sidecar_log):
        raise failure
    return log


def _read_log(context: EngineContext, pod: Json, name: str, *, previous: bool = False) -> str:
    """Return the end of a container's log; "" if it cannot be read, or the pod has no such container."""
    container = PodRef(pod["metadata"]["namespace"], name_of(pod), name)
    log = attempt("the log", lambda: context.kubernetes.log(container, previous=previous, lines=200))
    return log.value if isinstance(log, Known) else ""


def keep_scratch_cluster(
    context: EngineContext, scratch: ClusterRef, member: str, known: Collection[str] = ()
) -> KeptServer:
    """Label the scratch Cluster as kept, so that only `discard` removes it, and return how to connect.

    People will query it, so its foreign tables and login triggers are turned off, as far as these settings
    are `known` to its server. An unknown one would keep it from starting.
    """
    namespace = scratch.namespace
    settings = {
        name: value for name, value in (NO_FOREIGN_TABLES | NO_EVENT_TRIGGERS).items() if name in known
    }
    patch = {"metadata": {"labels": {LABEL_KEPT: "true"}}, "spec": {"postgresql": {"parameters": settings}}}
    context.kubernetes.patch(CLUSTERS, namespace, scratch.name, patch)
    return KeptServer(scratch.name, kubectl(f"exec -n {namespace} {member} -it -c postgres -- psql"))


def scratch_clusters(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """Return the scratch Clusters of `cluster`: those that are kept, in use, or left by a killed run."""
    selector = f"{LABEL_RECOVERY_OF}={cluster.name}"
    try:
        bodies = context.kubernetes.list(CLUSTERS, cluster.namespace, labels=selector)
    except ApiForbidden:  # a role that may restore, but not recover
        return ()
    servers = (as_kept(body) for body in bodies)
    return tuple(server for server in servers if server)


def list_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List the cluster's scratch Clusters, and the data that restores have left on its primary.

    If the cluster is down or gone, its scratch Clusters are still listed, with a warning.
    """
    servers = scratch_clusters(context, cluster)
    try:
        return (*servers, *restore.list_kept(context, cluster))
    except HastewardError as error:
        if not servers:
            raise
        context.reporter.emit(Warned("kept.unread", f"only recovered servers are listed: {error.message}"))
        return servers


def discard(context: EngineContext, cluster: ClusterRef, chosen: Sequence[KeptData]) -> None:
    """Delete the chosen scratch Clusters, and drop the other chosen data on the primary.

    A scratch Cluster whose run is still alive is refused, because that run holds its Lease.
    """
    servers = [data for data in scratch_clusters(context, cluster) if data in chosen]
    if servers:
        require_role(context, cluster.namespace, "delete")
    if others := [data for data in chosen if data not in servers]:
        restore.discard(context, cluster, others)
    for data in servers:
        with temporary_lease(context, replace(cluster, name=data.name)):
            # Check again under the Lease that the Cluster is still as it was listed.
            require_listed([data], scratch_clusters(context, cluster))
            context.check_lease()
            _remove(context, cluster.namespace, data.name)
