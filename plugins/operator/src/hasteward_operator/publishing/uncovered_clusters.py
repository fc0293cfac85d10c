"""Find the clusters without a policy that have not been reported yet.

The operator must not write to the objects of such clusters. So the status of the BackupPolicies stores a
single time: all clusters that were created by then have been reported.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import UTC, datetime, timedelta

from hasteward.domain.kubernetes_objects import parse_timestamp
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Json

#: the status field with the creation time of the newest cluster that was reported
NOTIFIED_FIELD = "uncoveredTold"
#: the time to annotate a new cluster, or all of them after the first policy was created
_TIME_TO_ASSIGN = timedelta(hours=1)
_LONG_AGO = datetime.fromtimestamp(0, UTC)


class UncoveredClusters:
    """Tracks which clusters without a policy have been reported."""

    def __init__(self) -> None:
        #: the value for the status field `NOTIFIED_FIELD`; None while no cluster has been reported
        self.notified_until: datetime | None = None

    def new(
        self, uncovered: Iterable[FoundCluster], policies: Collection[Json], now: datetime
    ) -> list[FoundCluster]:
        """Return the clusters without a policy that should be reported now, each only once.

        Users get `_TIME_TO_ASSIGN` to assign a policy, after creating the cluster or the first policy. A
        cluster counts as reported if it was created by `notified_until`. That time is also read from the
        status of the BackupPolicies in `policies`, so that it survives a restart.
        """
        cutoff = now - _TIME_TO_ASSIGN
        policy_creations = (
            parse_timestamp(body["metadata"].get("creationTimestamp")) or _LONG_AGO for body in policies
        )
        if min(policy_creations, default=now) > cutoff:
            return []
        times = [parse_timestamp((body.get("status") or {}).get(NOTIFIED_FIELD)) for body in policies]
        notified_until = max((time for time in (self.notified_until, *times) if time), default=None)
        to_report = []
        for cluster in uncovered:
            created = _creation_time(cluster)
            is_reported = notified_until is not None and created <= notified_until
            if not is_reported and created <= cutoff:
                to_report.append(cluster)
        self.notified_until = max(map(_creation_time, to_report), default=notified_until)
        return to_report


def _creation_time(cluster: FoundCluster) -> datetime:
    """Return when a cluster's object was created; `_LONG_AGO` if that is unknown."""
    if cluster.declared_by and cluster.declared_by.created:
        return cluster.declared_by.created
    return _LONG_AGO
