"""The operator's choice of the bootstrap source, including its flaws."""

from __future__ import annotations

from typing import Any

from hasteward_lab.mariadb.files import ZERO
from hasteward_lab.mariadb.level import Level

Object = dict[str, Any]


class NoSourceError(Exception):
    """No pod can be the bootstrap source; the message is the operator's."""


def choose(recovery: Object, pods: list[str], level: Level) -> tuple[str, Object]:
    """Return the pod to bootstrap from and its position, or raise NoSourceError.

    The highest seqno wins, except that older operator versions take the first pod that is safe to bootstrap.
    No version compares UUIDs between pods.
    """
    states = recovery.get("state") or {}
    recovered = recovery.get("recovered") or {}
    if not _can_choose(states, recovered, pods, level):
        raise NoSourceError("recovery status not completed")
    if not level.skips_empty:
        for pod in pods:
            if states.get(pod, {}).get("safeToBootstrap"):
                return pod, states[pod]
    best: tuple[str, Object] | None = None
    highest_seqno = 0
    for pod in pods:
        if level.skips_empty and (_is_empty(states.get(pod)) or _is_empty(recovered.get(pod))):
            continue
        for position in (states.get(pod), recovered.get(pod)):
            # Ties go to the highest ordinal. An unknown position (-1) never wins.
            if position and position["seqno"] >= highest_seqno:
                best = pod, position
                highest_seqno = position["seqno"]
    if best is None:
        raise NoSourceError("bootstrap source not found")
    return best


def _can_choose(states: Object, recovered: Object, pods: list[str], level: Level) -> bool:
    """Return whether enough is known to choose a source.

    Either a pod is safe to bootstrap, or every pod has a seqno or is empty, and not all are empty.
    """
    for state in states.values():
        if state["safeToBootstrap"] and (state["seqno"] >= 0 or not level.skips_empty):
            return True
    empty = [pod for pod in pods if _is_empty(recovered.get(pod))]
    known = [pod for pod in pods if _seqno(states, pod) >= 0 or _seqno(recovered, pod) >= 0 or pod in empty]
    return len(known) == len(pods) and len(empty) < len(pods)


def _is_empty(position: Object | None) -> bool:
    """Return whether a position belongs to a member without data."""
    return position is not None and position["uuid"] == ZERO and position["seqno"] == -1


def _seqno(positions: Object, pod: str) -> int:
    return int(positions.get(pod, {}).get("seqno", -1))
