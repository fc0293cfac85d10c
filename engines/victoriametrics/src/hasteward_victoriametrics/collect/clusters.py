"""Finds servers in Kubernetes, and the container in which a program runs."""

from __future__ import annotations

import re
from dataclasses import replace

from hasteward import (
    PODS,
    ClusterRef,
    EngineContext,
    FoundCluster,
    InvalidInput,
    Json,
    Kind,
    Place,
    PodRef,
    Reading,
    Refused,
    Resource,
    Value,
    list_clusters,
)
from hasteward_victoriametrics.resources import NAME, OPTIONS

STATEFUL_SETS = Resource("apps", "v1", "statefulsets")
_PREFIX = "clinic.hasteward.prplanit.com/"


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """List the VictoriaMetrics servers in `namespace`, or in all namespaces if it is empty."""
    return list_clusters(
        context, STATEFUL_SETS, namespace, _describe_server, labels=f"{_PREFIX}engine={NAME}"
    )


def _describe_server(body: Json) -> FoundCluster:
    """Describe the server of a StatefulSet, with the engine's options from its annotations.

    An annotation cannot set ``pod``, because it could then point to somebody else's pod.
    """
    cluster = FoundCluster.of(NAME, STATEFUL_SETS, body)
    annotated = body["metadata"].get("annotations") or {}
    options: dict[str, Value] = {}
    for option in OPTIONS:
        # An option with `verbs` belongs to a single command, and is no setting of the server.
        if option.verbs or option.name == "pod":
            continue
        key = _PREFIX + option.name.replace("_", "-")
        text = annotated.get(key)
        if not text:
            continue
        if option.form and not re.fullmatch(option.form, text):
            return replace(cluster, problem=f"the annotation {key} is invalid: {option.help}")
        options[option.name] = tuple(text.split()) if option.kind is Kind.LIST else text
    spec = body.get("spec") or {}
    return replace(cluster, options=options, paused=spec.get("replicas") == 0)


def place_of(context: EngineContext, cluster: ClusterRef, program: str) -> Place:
    """Return where to run `program`: on the ``--via`` host, or in a container of the server's only pod.

    Without ``--container``, that is the pod's only container, or else the container named like the program.
    """
    if context.via is not None:
        return context.via
    name = str(context.options.get("pod") or cluster.name)
    all_pods = context.kubernetes.list(PODS, cluster.namespace)
    pods = {pod["metadata"]["name"]: pod for pod in all_pods if name in _selecting_names(pod)}
    if not pods:
        raise InvalidInput(
            f"namespace {cluster.namespace} has no pod named {name}, nor one of such a workload",
            hint="name it with --pod, or a host with --via",
            code="pod.unknown",
        )
    if len(pods) > 1:
        raise Refused(
            f"{name} has several pods, each with data of its own: {', '.join(sorted(pods))}",
            hint="name each of them with -c, in a run of its own",
            code="pod.not_one",
        )
    name, pod = pods.popitem()
    containers = [spec["name"] for spec in pod["spec"]["containers"]]
    default_container = containers[0] if len(containers) == 1 else program
    container = context.options.get("container") or default_container
    if container not in containers:
        raise InvalidInput(
            f"pod {name} has no container {container}",
            hint=f"name the one that has {program} with --container: {', '.join(containers)}",
            code="pod.container",
        )
    return PodRef(cluster.namespace, name, str(container))


def _selecting_names(pod: Json) -> set[str]:
    """Return the names that select a pod: its own, and its StatefulSet's or Deployment's.

    A pod that has ended has none. The name of a Deployment is that of its ReplicaSet without the hash.
    """
    if (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}:
        return set()
    owners = {owner["kind"]: owner["name"] for owner in pod["metadata"].get("ownerReferences") or ()}
    return {
        pod["metadata"]["name"],
        owners.get("StatefulSet", ""),
        owners.get("ReplicaSet", "").rpartition("-")[0],
    }
