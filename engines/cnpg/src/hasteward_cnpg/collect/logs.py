"""Reads the logs of members. A log that cannot be read counts as empty."""

from __future__ import annotations

import contextlib

from hasteward import ClusterRef, EngineContext, HastewardError
from hasteward_cnpg.resources import pod_of

_LINES = 400


def log_lines(
    context: EngineContext, cluster: ClusterRef, member: str, *, previous: bool = True
) -> list[str]:
    """The last lines of the member's container; with `previous`, after those of the one before."""
    lines: list[str] = []
    for earlier in (True, False) if previous else (False,):
        with contextlib.suppress(HastewardError):
            lines += context.kubernetes.log(
                pod_of(cluster, member), previous=earlier, lines=_LINES
            ).splitlines()
    return lines
