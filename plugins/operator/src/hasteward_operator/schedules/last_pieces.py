"""Spare the runs that save logs the listing of the repository, by telling them where the last has ended.

Such a run cannot see a newer backup, or that its chain has lost one. So a run lists the repository after
every other change of the cluster, after a failure, and once an hour.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind

#: a little less than an hour, because runs do not start to the second
_LISTING_INTERVAL = timedelta(minutes=55)
_CHANGING_KINDS = frozenset({TaskKind.BACKUP, TaskKind.RESTORE, TaskKind.REPAIR})


@dataclass(slots=True)
class _Progress:
    #: when the last run started that has listed the repository
    listed: datetime
    #: the snapshot of the last piece; "" until a run has reported it
    piece: str = ""


class LastPieces:
    """The last saved piece of each cluster's logs. A new leader knows none, and so starts with a listing."""

    def __init__(self) -> None:
        self._clusters: dict[ClusterRef, _Progress] = {}

    def starting(self, task: Task, now: datetime) -> Task:
        """Return a task that is about to start, with the setting ``last_piece`` if it need not list."""
        if task.kind is not TaskKind.LOGS or task.cluster is None:
            return task
        progress = self._clusters.get(task.cluster)
        if progress and progress.piece and abs(now - progress.listed) < _LISTING_INTERVAL:
            return replace(task, values={"last_piece": progress.piece})
        self._clusters[task.cluster] = _Progress(now)
        return task

    def ended(self, task: Task, outcome: Outcome) -> None:
        """Remember the piece that a run has reported, or make the next run list the repository."""
        if task.cluster not in self._clusters:
            return
        if task.kind is TaskKind.LOGS and outcome.succeeded:
            self._clusters[task.cluster].piece = str(outcome.facts.get("snapshot", ""))
        elif task.kind is TaskKind.LOGS or task.kind in _CHANGING_KINDS:
            self.forget(task.cluster)

    def forget(self, cluster: ClusterRef) -> None:
        """Make the cluster's next run list the repository, even if a run is active now."""
        self._clusters.pop(cluster, None)
