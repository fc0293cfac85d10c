"""Creates, awaits, keeps and removes scratch Clusters. Each has its own Lease while its run is alive."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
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
    Warned,
    attempt,
    require_listed,
    temporary_lease,
)
from hasteward_cnpg import restore
from hasteward_cnpg.facts.objects import name_of, parse_cluster, parse_pod
from hasteward_cnpg.facts.recovery_job import (
    SIDECAR,
    RecoveryContainer,
    failure_of,
    logged_commit,
    recovery_container,
    state_of,
)
from hasteward_cnpg.facts.scratch_cluster import as_kept
from hasteward_cnpg.resources import (
    CLUSTERS,
    LABEL_KEPT,
    LABEL_RECOVERY_OF,
    all_pods_selector,
)


def require_role(context: EngineContext, namespace: str, *verbs: str) -> None:
    """Refuses unless the caller may do all of `verbs` with Clusters."""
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
    """Create it, after those of dead runs have freed their share of a quota. It ends unless it is kept."""
    for data in scratch_clusters(context, cluster):
        if data.kind is KeptKind.LEFTOVER:
            with _or_warn(context, data.name), temporary_lease(context, replace(cluster, name=data.name)):
                _remove_unless_kept(context, cluster, data.name)
    scratch = replace(cluster, name=name_of(body))
    with temporary_lease(context, scratch):
        try:
            context.kubernetes.create(CLUSTERS, cluster.namespace, body)
            yield scratch
        finally:
            with _or_warn(context, scratch.name):
                _remove_unless_kept(context, cluster, scratch.name)


@contextlib.contextmanager
def _or_warn(context: EngineContext, name: str) -> Iterator[None]:
    """A removal that fails must neither stop a recovery nor hide its result."""
    try:
        yield
    except HastewardError as error:
        if error.code != "lease.held":
            context.reporter.emit(Warned("recovery.left", f"Cluster {name} is not removed: {error.message}"))


def _remove_unless_kept(context: EngineContext, cluster: ClusterRef, name: str) -> None:
    if any(
        data.name == name and data.kind is KeptKind.LEFTOVER for data in scratch_clusters(context, cluster)
    ):
        _remove(context, cluster.namespace, name)


def _remove(context: EngineContext, namespace: str, name: str) -> None:
    """The Cluster owns its claims, and they go after its pods."""
    api, deadline = context.kubernetes, context.clock.monotonic() + context.tuning.delete_seconds
    with contextlib.suppress(ApiNotFound):
        api.delete(CLUSTERS, namespace, name)
    while claims := api.list(PERSISTENT_VOLUME_CLAIMS, namespace, labels=all_pods_selector(name)):
        if context.clock.monotonic() > deadline:
            raise RunFailed(
                f"claim {name_of(claims[0])} of the deleted Cluster still exists",
                hint=f"kubectl describe pvc {name_of(claims[0])} -n {namespace}",
                code="recovery.left",
            )
        context.clock.sleep(0.5)
    context.reporter.emit(StepDone("recover", f"scratch Cluster {name} and its volumes are removed"))


def await_recovery(context: EngineContext, scratch: ClusterRef) -> tuple[str, datetime | None]:
    """The ready instance, and the last commit if it was seen in the log of the recovery.

    A recovery that runs has no time limit: it is silent while it downloads a base backup.
    """
    api, clock, namespace = context.kubernetes, context.clock, scratch.namespace
    commit, reported, active = None, "", clock.monotonic()
    while True:
        try:
            phase = parse_cluster(api.get(CLUSTERS, namespace, scratch.name)).phase
            pods = api.list(PODS, namespace, labels=all_pods_selector(scratch.name))
            state = (
                ", ".join(map(state_of, pods))
                or f"it has no pod ({phase or 'the operator has not begun, or a quota is used up'})"
            )
        except HastewardError as error:
            if not error.retryable:
                raise
            pods, state = [], error.message
        for pod in pods:
            if container := recovery_container(pod):
                commit = logged_commit(_checked_log(context, pod, container)) or commit
                if container.is_running:
                    active = clock.monotonic()
            if parse_pod(pod).ready:
                return name_of(pod), commit
        if state != reported:
            context.reporter.emit(PhaseStarted("recover", f"waiting for the scratch Cluster: {state}"))
            reported = state
        if clock.monotonic() - active > context.tuning.stall_seconds:
            raise Untried(
                f"Cluster {scratch.name} made no progress for {context.tuning.stall_seconds:.0f} s: {state}",
                hint=f"kubectl get resourcequota,events -n {namespace}   # --stall-timeout waits longer",
                code="recovery.scratch",
            )
        clock.sleep(1)


def _checked_log(context: EngineContext, pod: Json, container: RecoveryContainer) -> str:
    """Return the log of the recovery's latest attempt. Raises the error of a recovery that cannot succeed."""
    log = _log(context, pod, container.name)
    evidence, sidecar_log = log, ""
    if container.failures:
        sidecar_log = _log(context, pod, SIDECAR)
        if container.is_running:
            evidence = f"{log}\n{_log(context, pod, container.name, previous=True)}"
    if failure := failure_of(pod, evidence, sidecar_log):
        raise failure
    return log


def _log(context: EngineContext, pod: Json, name: str, *, previous: bool = False) -> str:
    """Return the end of a container's log; "" if it cannot be read, or the pod has no such container."""
    container = PodRef(pod["metadata"]["namespace"], name_of(pod), name)
    log = attempt("the log", lambda: context.kubernetes.log(container, previous=previous, lines=200))
    return log.value if isinstance(log, Known) else ""


def keep(context: EngineContext, scratch: ClusterRef, member: str) -> KeptServer:
    """From now on only `discard` removes it."""
    namespace = scratch.namespace
    context.kubernetes.patch(
        CLUSTERS, namespace, scratch.name, {"metadata": {"labels": {LABEL_KEPT: "true"}}}
    )
    return KeptServer(scratch.name, f"kubectl exec -n {namespace} {member} -it -c postgres -- psql")


def scratch_clusters(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """Return the scratch Clusters of `cluster`: those that are kept, in use, or left by a killed run."""
    selector = f"{LABEL_RECOVERY_OF}={cluster.name}"
    try:
        bodies = context.kubernetes.list(CLUSTERS, cluster.namespace, labels=selector)
    except ApiForbidden:  # a role that may restore, but not recover
        return ()
    return tuple(filter(None, map(as_kept, bodies)))


def list_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """Scratch Clusters, also of a source that is down or gone, and what restores have left on the primary."""
    servers = scratch_clusters(context, cluster)
    try:
        return (*servers, *restore.list_kept(context, cluster))
    except HastewardError as error:
        if not servers:
            raise
        context.reporter.emit(Warned("kept.unread", f"only recovered servers are listed: {error.message}"))
        return servers


def discard(context: EngineContext, cluster: ClusterRef, chosen: Sequence[KeptData]) -> None:
    """Refuses a scratch Cluster whose run is alive."""
    servers = [data for data in scratch_clusters(context, cluster) if data in chosen]
    if servers:
        require_role(context, cluster.namespace, "delete")
    if others := [data for data in chosen if data not in servers]:
        restore.discard(context, cluster, others)
    for data in servers:
        with temporary_lease(context, replace(cluster, name=data.name)):
            require_listed([data], scratch_clusters(context, cluster))
            context.check_lease()
            _remove(context, cluster.namespace, data.name)
