"""Reads the logs of members. A log that cannot be read counts as empty."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, HastewardError, PodRef
from hasteward_cnpg.resources import pod_of

_LINES = 400


def log_lines(
    context: EngineContext, cluster: ClusterRef, member: str, *, previous: bool = True
) -> list[str]:
    """Return the last lines of the member's log; with `previous`, the previous container's come first."""
    pod = pod_of(cluster, member)
    earlier = container_log(context, pod, previous=True) if previous else []
    return earlier + container_log(context, pod, previous=False)


def container_log(context: EngineContext, pod: PodRef, *, previous: bool) -> list[str]:
    """The last lines of a container's current run, or of its previous run."""
    try:
        return context.kubernetes.log(pod, previous=previous, lines=_LINES).splitlines()
    except HastewardError:
        return []
