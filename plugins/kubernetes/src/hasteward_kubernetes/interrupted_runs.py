"""Find what dead runs have left on a cluster: a repair's journal, or scratch clusters."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Kubernetes
from hasteward_kubernetes.journal import JournalSummary, journal_summary
from hasteward_kubernetes.lease import is_dead_here, lease_holder


@dataclass(frozen=True, slots=True)
class OpenRepair:
    """A repair whose journal exists. `holder` is the live holder of the cluster's Lease, or ""."""

    journal: JournalSummary
    holder: str

    @property
    def is_interrupted(self) -> bool:
        """Whether none of the repair's runs holds the Lease. A backup that has taken it does not count."""
        return not any(f"run={run}" in self.holder.split() for run in self.journal.workers)


def open_repair(kubernetes: Kubernetes, cluster: ClusterRef, now: datetime) -> OpenRepair | None:
    """Return the cluster's running or interrupted repair, or None. Raises the Api* errors.

    A repair that has ended and only postponed some acts does not count.
    """
    if journal_summary(kubernetes, cluster) is None:
        return None
    holder = _live_holder(kubernetes, cluster, now)
    # Read again: a run that has just ended has removed its journal before it released the Lease.
    journal = journal_summary(kubernetes, cluster)
    if journal is None or journal.only_postponed:
        return None
    return OpenRepair(journal, holder)


def abandoned_scratch(kubernetes: Kubernetes, source: FoundCluster, now: datetime) -> tuple[str, ...]:
    """Return the names of the temporary clusters that dead runs have made from `source` and left behind.

    A live run holds the Lease of its scratch cluster. Raises the Api* errors.
    """
    clusters = [replace(source.cluster, name=name) for name in source.scratch_clusters]
    return tuple(cluster.name for cluster in clusters if not _live_holder(kubernetes, cluster, now))


def _live_holder(kubernetes: Kubernetes, cluster: ClusterRef, now: datetime) -> str:
    """Return the holder of the cluster's Lease, or "" if it is free, expired or held by a dead process."""
    holder = lease_holder(kubernetes, cluster, now)
    return "" if is_dead_here(holder) else holder
