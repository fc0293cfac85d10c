"""Remember the last census of each repository: the times of each cluster's oldest and newest backup.

After a restart, the censuses are rebuilt from the history of tasks.
"""

from __future__ import annotations

from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RepositoryMissing
from hasteward_monitoring.scheduling.census import Census, decode_census
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind

#: the errors which prove that the repository is not at its location; all others prove nothing
REPOSITORY_GONE_CODES = frozenset({RepositoryMissing.code, "repository.changed"})


def census_of(task: Task, outcome: Outcome) -> Census | None:
    """Return which clusters have backups in a repository, as a STATS task has reported it.

    The census is empty if the repository is gone. Return None for other tasks, and if none was reported.
    """
    if task.kind is not TaskKind.STATS:
        return None
    if outcome.error in REPOSITORY_GONE_CODES:
        return Census(outcome.begun.replace(microsecond=0), {})
    return decode_census(outcome.facts.get("census"))


class Censuses:
    """The last census of each repository."""

    def __init__(self) -> None:
        self._last: dict[str, Census] = {}
        #: by repository, the time of the last census or of a later prune that may have removed backups
        self.previous: dict[str, datetime] = {}

    def ended(self, task: Task, outcome: Outcome) -> None:
        """Remember the census of a STATS task, or the time of a prune that may have removed backups.

        The next census must find a backup from before the time in `previous`, or the cluster's backups count
        as vanished. A prune moves that time forward, so that its removals raise no alarm.
        """
        if census := census_of(task, outcome):
            self._last[task.repository] = census
            self.previous[task.repository] = census.time
        elif task.kind is TaskKind.PRUNE and outcome.facts.get("removed") != 0:
            self.previous[task.repository] = outcome.ended

    def newest_backup(self, cluster: ClusterRef, repository: str) -> datetime | None:
        """Return the time of the cluster's newest backup; None if none is known."""
        census = self._last.get(repository)
        span = census.span_of(str(cluster)) if census else None
        return span.newest if span else None
