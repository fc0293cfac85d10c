"""Remember the last census of each repository: the times of each cluster's oldest and newest backup.

After a restart, the censuses are rebuilt from the history of tasks.
"""

from __future__ import annotations

from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RepositoryMissing
from hasteward.scheduling.census import Census, decode_census
from hasteward.scheduling.tasks import Outcome, Task, TaskKind

#: the errors which prove that the repository is not at its location; all others prove nothing
REPOSITORY_GONE_CODES = frozenset({RepositoryMissing.code, "repository.changed"})


def census_of(task: Task, outcome: Outcome) -> Census | None:
    """Return the census of a STATS task, which is empty if the repository is gone; None if there is none."""
    if task.kind is not TaskKind.STATS:
        return None
    if outcome.error in REPOSITORY_GONE_CODES:
        return Census(outcome.begun.replace(microsecond=0), {})
    return decode_census(outcome.facts.get("census"))


class Censuses:
    """The last census of each repository."""

    def __init__(self) -> None:
        self._last: dict[str, Census] = {}
        #: for `hasteward.scheduling.census.reconcile`, by repository
        self.previous: dict[str, datetime] = {}

    def ended(self, task: Task, outcome: Outcome) -> None:
        """Note a census, or a prune that may have removed all backups of the last census."""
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
