"""Finds the pods that could change a member's files. A read counts only if they stay the same."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import PODS, ClusterRef, EngineContext, Json
from hasteward_galera.facts.objects import is_gated, mapping, pvcs_in_use
from hasteward_galera.resources import CONTAINER, claim_of


@dataclass(frozen=True, slots=True)
class VolumeUser:
    """A pod on a member's volume. `restarts` and `running` have an entry for each container that counts.

    The restart counts reveal a server that has run between two readings.
    """

    pod: str
    uid: str
    restarts: tuple[int | None, ...]
    running: tuple[bool, ...]


def volume_users(context: EngineContext, cluster: ClusterRef, member: str) -> list[VolumeUser]:
    """Return the member's own pod and the pods that mount its PVC. Raises the Api* errors.

    Gated pods and hasteward's own pods do not count. In the member's own pod, only the server's container
    counts.
    """
    pods = context.kubernetes.list(PODS, cluster.namespace)
    return [_parse_user(pod, member) for pod in pods if _may_write(pod, member)]


def _may_write(pod: Json, member: str) -> bool:
    is_on_volume = pod["metadata"]["name"] == member or claim_of(member) in pvcs_in_use(pod)
    is_ours = mapping(pod["metadata"].get("labels")).get("app.kubernetes.io/managed-by") == "hasteward"
    return is_on_volume and not is_ours and not is_gated(mapping(pod.get("spec")))


def _parse_user(pod: Json, member: str) -> VolumeUser:
    metadata = pod["metadata"]
    containers = mapping(pod.get("status")).get("containerStatuses") or ()
    if metadata["name"] == member:
        containers = [container for container in containers if container.get("name") == CONTAINER]
    return VolumeUser(
        pod=metadata["name"],
        uid=str(metadata.get("uid")),
        restarts=tuple(container.get("restartCount") for container in containers),
        running=tuple("running" in mapping(container.get("state")) for container in containers),
    )
