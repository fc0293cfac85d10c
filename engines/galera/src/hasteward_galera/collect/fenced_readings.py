"""Keeps what a run has read from the volumes, for as long as no server can have changed them."""

from __future__ import annotations

from dataclasses import replace
from typing import cast

from hasteward import ClusterRef, EngineContext, Known, Unread
from hasteward_galera.analyse.hazard import is_shut
from hasteward_galera.evidence import Evidence, MemberEvidence

_KEY = "fenced readings"
_Readings = dict[tuple[object, ...], MemberEvidence]


def forget_readings(context: EngineContext, cluster: ClusterRef) -> None:
    """Have the next deep triage of this run read all volumes again."""
    context.memo.pop((cluster, _KEY), None)


class FencedReadings:
    """The readings of this run that were made behind the scheduling gate, and still hold for `evidence`."""

    def __init__(self, context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> None:
        self._readings: _Readings = {}
        self._generation = ""
        stateful_set = evidence.stateful_set
        if is_shut(evidence) and isinstance(stateful_set, Known) and stateful_set.value.gated:
            self._readings = cast("_Readings", context.memo.setdefault((cluster, _KEY), {}))
            self._generation = stateful_set.value.generation
        else:
            forget_readings(context, cluster)

    def keep(self, member: MemberEvidence) -> None:
        """Remember the member's files and position, unless a read has failed."""
        if not isinstance(member.files, Unread) and not isinstance(member.recovered, Unread):
            self._readings[self._fence_of(member)] = member

    def recall(self, member: MemberEvidence) -> MemberEvidence | None:
        """Return the member with the files that were read before; None if they have to be read."""
        before = self._readings.get(self._fence_of(member))
        if before is None:
            return None
        return replace(member, files=before.files, recovered=before.recovered, volume=before.volume)

    def _fence_of(self, member: MemberEvidence) -> tuple[object, ...]:
        """Return a value that would have changed if the member had got a pod without the gate."""
        claim = member.claim.value if isinstance(member.claim, Known) else None
        volume = (claim.uid, claim.capacity, claim.users) if claim is not None else None
        return (member.name, self._generation, member.gated_pod, volume)
