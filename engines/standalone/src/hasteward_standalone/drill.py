"""The scratch server of ``hasteward verify`` and ``import``, for each kind of database."""

from __future__ import annotations

from contextlib import AbstractContextManager

from hasteward import (
    PODS,
    ClusterRef,
    DrillOptions,
    DumpFile,
    EngineContext,
    ForeignDump,
    Json,
    Manifest,
    Place,
    PodRef,
    ScratchPod,
    ScratchServer,
    helper_like,
    in_a_pod,
    on_this_machine,
)
from hasteward_standalone.collect.location import container_of, find_place, is_running, selected_pods
from hasteward_standalone.facts.settings import StandaloneSettings, check_superuser, parse_settings
from hasteward_standalone.operations import operations_on


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Provide the scratch server of a restore test.

    It runs on this machine with ``--via`` or ``--programs`` and for a restic tree, and otherwise in a pod
    that is modelled on the database's pod.
    """
    wanted = parse_settings(context.options)
    kind = operations_on(context, cluster, wanted).scratch_server()
    check_superuser(wanted, as_superuser=options.as_superuser)
    if options.programs or context.via is not None or manifest.tree:
        return on_this_machine(kind, context, cluster, manifest, options)
    pod = describe_scratch_pod(context, cluster, options, kind.port)
    return in_a_pod(
        kind, context, cluster, manifest, options, helper=pod.helper, pods=pod.pods, hosts=pod.hosts
    )


def read_foreign(context: EngineContext, cluster: ClusterRef, file: DumpFile, database: str) -> ForeignDump:
    """Read another tool's dump as one of the cluster's ``--db-type``."""
    return operations_on(context, cluster, parse_settings(context.options)).read_foreign(file, database)


def describe_scratch_pod(
    context: EngineContext, cluster: ClusterRef, options: DrillOptions, port: int
) -> ScratchPod:
    """Describe a pod like the database's. `port` is the default port of its servers."""
    wanted = parse_settings(context.options)
    if wanted.selector:
        pods = selected_pods(context, cluster, wanted.selector)
        where: Place = _any_member(cluster, wanted, pods)
    else:
        where = find_place(context, cluster, wanted)
        pods = context.kubernetes.list(PODS, cluster.namespace)
    assert isinstance(where, PodRef)  # noqa: S101  the caller handles a host; for the type checker
    model = [pod for pod in pods if pod["metadata"]["name"] == where.name]
    helper = helper_like(model[0], where.container, options)
    addresses = [member.address for member in wanted.each_host()]
    hosts = [f"{address.host}:{address.port or port}" for address in addresses if address.remote]
    sources = pods if wanted.selector else model
    return ScratchPod(context, cluster, options, helper, pods=sources, port=port, hosts=hosts)


def _any_member(cluster: ClusterRef, wanted: StandaloneSettings, pods: list[Json]) -> PodRef:
    """Return any member's container, as the model for the scratch pod. This works without a primary.

    A selector may also match poolers and Jobs, so the pods of StatefulSets come first.
    """
    members = [pod for pod in pods if _is_of_stateful_set(pod)] or pods
    running = [pod for pod in members if is_running(pod)] or members
    return container_of(cluster, running[0], wanted)


def _is_of_stateful_set(pod: Json) -> bool:
    return any(owner.get("kind") == "StatefulSet" for owner in pod["metadata"].get("ownerReferences") or ())
