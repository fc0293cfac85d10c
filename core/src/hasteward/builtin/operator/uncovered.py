"""Find the clusters without a policy of which nobody was told yet.

Their objects are not ours to write to. So the status of the BackupPolicies keeps one time: the clusters that
were created by then were told of.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import UTC, datetime, timedelta

from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Json

#: the field of the status
TOLD = "uncoveredTold"
#: the time to annotate a new cluster, or all of them after the first policy was created
_TIME_TO_ASSIGN = timedelta(hours=1)
_LONG_AGO = datetime.fromtimestamp(0, UTC)


class UncoveredClusters:
    """`told` is the value for the field `TOLD`; None while no cluster was told of."""

    def __init__(self) -> None:
        self.told: datetime | None = None

    def new(
        self, uncovered: Iterable[FoundCluster], policies: Collection[Json], now: datetime
    ) -> list[FoundCluster]:
        """Those to tell of now. Each is returned once."""
        settled = now - _TIME_TO_ASSIGN
        created = (_time(body["metadata"].get("creationTimestamp")) or _LONG_AGO for body in policies)
        if min(created, default=now) > settled:
            return []
        stored = (_time((body.get("status") or {}).get(TOLD)) for body in policies)
        told = max(filter(None, (self.told, *stored)), default=None)
        untold = (found for found in uncovered if told is None or _created(found) > told)
        due = [found for found in untold if _created(found) <= settled]
        self.told = max(map(_created, due), default=told)
        return due


def _created(found: FoundCluster) -> datetime:
    return (found.declared_by.created if found.declared_by else None) or _LONG_AGO


def _time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
