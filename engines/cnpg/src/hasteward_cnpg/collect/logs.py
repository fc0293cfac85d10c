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
    previous_lines = container_log(context, pod, previous=True) if previous else []
    return previous_lines + container_log(context, pod, previous=False)


def container_log(context: EngineContext, pod: PodRef, *, previous: bool) -> list[str]:
    """Return the last log lines of a container's current or `previous` run; no lines if the read fails."""
    try:
        return context.kubernetes.log(pod, previous=previous, lines=_LINES).splitlines()
    except HastewardError:
        return []
