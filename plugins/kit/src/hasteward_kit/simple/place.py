"""Find the host or the container in which the commands of a simple engine run."""

from __future__ import annotations

import re

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    InvalidInput,
    Refused,
)
from hasteward.ports.context import (
    EngineContext,
)
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import PODS, Json, PodRef

_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_APP_LABELS = ("app.kubernetes.io/instance", "app.kubernetes.io/name", "app")


def find_place(context: EngineContext, cluster: ClusterRef) -> Place:
    """Return the host of ``--via``, or else the database's container in the cluster's pod."""
    if context.via is None:
        pod = find_pod(context, cluster)
        return PodRef(cluster.namespace, pod["metadata"]["name"], container_of(context, pod))
    for option in ("pod", "container"):
        if context.options.get(option):
            raise InvalidInput(
                f"--{option} and --via exclude each other", hint=f"omit --{option}", code="option.invalid"
            )
    return context.via


def find_pod(context: EngineContext, cluster: ClusterRef) -> Json:
    """Return the pod with the cluster's name, or the only pod of its StatefulSet or app.

    A simple engine cannot tell a primary from a replica. So several pods are refused, even if only one runs.
    """
    name = str(context.options.get("pod") or cluster.name)
    listed = context.kubernetes.list(PODS, cluster.namespace)
    pods = {pod["metadata"]["name"]: pod for pod in listed if not _has_ended(pod)}
    if name in pods:
        return pods[name]
    matching = [pod_name for pod_name, pod in pods.items() if _belongs_to(pod, name)]
    if not matching:
        raise InvalidInput(
            f"no pod in namespace {cluster.namespace} has the name or the app label {name}",
            hint="give --pod NAME, or --via '' for a server on this machine",
            code="pod.unknown",
        )
    if len(matching) > 1:
        raise Refused(
            f"{name} has several pods: {', '.join(matching)}",
            hint="name the primary with --pod",
            code="pod.not_one",
        )
    return pods[matching[0]]


def _has_ended(pod: Json) -> bool:
    return (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}


def _belongs_to(pod: Json, name: str) -> bool:
    labels = pod["metadata"].get("labels") or {}
    is_of_stateful_set = re.fullmatch(rf"{re.escape(name)}-\d+", pod["metadata"]["name"])
    return bool(is_of_stateful_set) or any(labels.get(label) == name for label in _APP_LABELS)


def container_of(context: EngineContext, pod: Json) -> str:
    """Return the container of ``--container``, or the pod's default or only one."""
    names = [str(container["name"]) for container in pod["spec"]["containers"]]
    default = (
        names[0] if len(names) == 1 else (pod["metadata"].get("annotations") or {}).get(_DEFAULT_CONTAINER)
    )
    chosen = str(context.options.get("container") or default)
    if chosen not in names:
        raise InvalidInput(
            f"pod {pod['metadata']['name']} has the containers {', '.join(names)}",
            hint="give one of them with --container",
            code="container.unknown",
        )
    return chosen
