"""The interface for running tasks, which `JobRunner` and `InsideRunner` implement."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Protocol

from hasteward.ports.discovery import FoundCluster
from hasteward_monitoring.scheduling.tasks import Outcome, Task
from hasteward_operator.policies.rules import ClusterPolicy


class Runner(Protocol):
    """Runs tasks. All methods raise the Api* errors."""

    def start(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> bool:
        """Start a task; return False if any replica has started it before.

        `cluster` and `policy` are None for a task that is only about a repository.
        """

    def tasks(self, names: Collection[str] | None = None) -> Mapping[Task, Outcome | None]:
        """Return all known tasks, or those with these names. The outcome is None while a task is running."""

    def mark_published(self, task: Task) -> None:
        """Save that the outcome of a task was published. From now on, it may be removed from the history."""

    def remove(self, task: Task) -> None:
        """Remove a task that has ended from the history."""
