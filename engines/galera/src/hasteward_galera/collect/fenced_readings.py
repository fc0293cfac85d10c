"""Keeps what a run has read from the volumes, for as long as no server can have changed them."""

from __future__ import annotations

from dataclasses import replace
from typing import cast

from hasteward import ClusterRef, EngineContext, Known, Unread
from hasteward_galera.analyse.hazard import is_stopped_behind_gate
from hasteward_galera.evidence import Evidence, MemberEvidence

_MEMO_KEY = "fenced readings"
_Readings = dict[tuple[object, ...], MemberEvidence]


def forget_readings(context: EngineContext, cluster: ClusterRef) -> None:
    """Drop the cached readings of the members' volumes, because their files may change."""
    context.memo.pop((cluster, _MEMO_KEY), None)


class FencedReadings:
    """A cache of the files that this run has read while the scheduling gate kept all servers from starting.

    The cache is emptied unless `evidence` shows that the gate is still in place.
    """

    def __init__(self, context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> None:
        """Reuse this run's earlier readings if our gate still keeps all servers stopped, else drop them.

        Without the gate, a server may have changed the files since they were read.
        """
        self._readings: _Readings = {}
        #: the StatefulSet's generation; part of the cache key, so that a gate lifted in between is noticed
        self._generation = ""
        stateful_set = evidence.stateful_set
        if is_stopped_behind_gate(evidence) and isinstance(stateful_set, Known) and stateful_set.value.gated:
            self._readings = cast("_Readings", context.memo.setdefault((cluster, _MEMO_KEY), {}))
            self._generation = stateful_set.value.generation
        else:
            forget_readings(context, cluster)

    def keep(self, member: MemberEvidence) -> None:
        """Remember the member's files and position, unless a read has failed."""
        if not isinstance(member.files, Unread) and not isinstance(member.recovered, Unread):
            self._readings[self._cache_key(member)] = member

    def recall(self, member: MemberEvidence) -> MemberEvidence | None:
        """Return the member with the files that were read before; None if they have to be read."""
        cached = self._readings.get(self._cache_key(member))
        if cached is None:
            return None
        return replace(member, files=cached.files, recovered=cached.recovered, volume=cached.volume)

    def _cache_key(self, member: MemberEvidence) -> tuple[object, ...]:
        """Return the member's cache key, which changes if the member gets a pod without the scheduling gate.

        Such a pod could have changed the files, so an older reading must not be found any more.
        """
        claim = member.claim.value if isinstance(member.claim, Known) else None
        volume = (claim.uid, claim.capacity, claim.users) if claim is not None else None
        return (member.name, self._generation, member.gated_pod, volume)
