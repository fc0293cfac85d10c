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
    """The servers of `namespace`, or of all namespaces for ""."""
    return list_clusters(context, STATEFUL_SETS, namespace, _found, labels=f"{_PREFIX}engine={NAME}")


def _found(body: Json) -> FoundCluster:
    """Annotations give the options, but cannot point to the pod of somebody else."""
    found = FoundCluster.of(NAME, STATEFUL_SETS, body)
    options: dict[str, Value] = {}
    for option in (one for one in OPTIONS if not one.verbs and one.name != "pod"):
        key = _PREFIX + option.name.replace("_", "-")
        if text := (body["metadata"].get("annotations") or {}).get(key):
            if option.form and not re.fullmatch(option.form, text):
                return replace(found, problem=f"the annotation {key} is invalid: {option.help}")
            options[option.name] = tuple(text.split()) if option.kind is Kind.LIST else text
    return replace(found, options=options, paused=(body.get("spec") or {}).get("replicas") == 0)


def place_of(context: EngineContext, cluster: ClusterRef, program: str) -> Place:
    """The host, or the container of the one pod: by default that which is named like the program."""
    if context.via is not None:
        return context.via
    name = str(context.options.get("pod") or cluster.name)
    everything = context.kubernetes.list(PODS, cluster.namespace)
    pods = {one["metadata"]["name"]: one for one in everything if name in _names(one)}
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
    ((name, pod),) = pods.items()
    containers = [one["name"] for one in pod["spec"]["containers"]]
    container = context.options.get("container") or (containers[0] if len(containers) == 1 else program)
    if container not in containers:
        raise InvalidInput(
            f"pod {name} has no container {container}",
            hint=f"name the one that has {program} with --container: {', '.join(containers)}",
            code="pod.container",
        )
    return PodRef(cluster.namespace, name, str(container))


def _names(pod: Json) -> set[str]:
    """The names of a pod and of its StatefulSet or Deployment; none if it has ended."""
    if (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}:
        return set()
    owners = {one["kind"]: one["name"] for one in pod["metadata"].get("ownerReferences") or ()}
    return {
        pod["metadata"]["name"],
        owners.get("StatefulSet", ""),
        owners.get("ReplicaSet", "").rpartition("-")[0],
    }
