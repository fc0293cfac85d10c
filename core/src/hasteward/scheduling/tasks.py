"""Tasks: the runs that a schedule starts, each for one cluster or one repository."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.domain.option import Value
from hasteward.scheduling.promise import Promise, TaskKind

__all__ = ["Outcome", "Purpose", "Series", "Subject", "Task", "TaskKind"]

#: errors whose codes begin with these words are about the repository, not about a cluster
_REPOSITORY_ERRORS = frozenset({"repository", "restic", "rclone", "resource"})


#: the tasks of one schedule: their kind, cluster, repository and target; or of one object: its owner last
Series = tuple[TaskKind, ClusterRef | None, str, str]
#: a cluster, or the name of a repository
Subject = ClusterRef | str


class Purpose(StrEnum):
    """What a task does about an interrupted repair."""

    #: finish or undo it, and repair what is left
    RESUME = "resume"
    #: only undo what is safe to undo
    UNPAUSE = "unpause"


@dataclass(frozen=True, slots=True)
class Task:
    """`due` is the time in the schedule, not the start time. The retry of a failed task is due when its delay
    ends.

    `repository` is the name of a BackupRepository, and `target` that of the one to copy to. `cluster` is None
    if the task is only about a repository.

    `owner` is the DatabaseBackup or DatabaseRestore that asks for the task, as ``NAME/UID``; a plan adds
    ``/GENERATION``. `values` are its settings for the command, known only until the task has started.
    `purpose` is set for a repair that follows an interrupted one.
    """

    kind: TaskKind
    due: datetime
    cluster: ClusterRef | None = None
    repository: str = ""
    target: str = ""
    owner: str = ""
    values: Mapping[str, Value] = field(default_factory=dict, compare=False)
    purpose: Purpose | None = None

    @property
    def series(self) -> Series:
        """The series of the task."""
        return self.kind, self.cluster, self.repository, self.owner or self.target

    @property
    def subject(self) -> Subject:
        """What the task is about."""
        return self.cluster or self.repository

    @property
    def promise(self) -> Promise:
        """The promise that the task keeps for its subject."""
        return Promise(self.kind, self.repository, self.target)

    @property
    def name(self) -> str:
        """The name for the task's Kubernetes object. It is unique, and the same for all replicas."""
        cluster = self.cluster
        about = (cluster.engine, cluster.namespace, cluster.name) if cluster else ("", "", "")
        digest = hashlib.sha256("\0".join((*about, *self.series[2:])).encode()).hexdigest()
        text = re.sub("[^a-z0-9]+", "-", (cluster.name if cluster else self.repository).lower())[:24]
        return "-".join(
            filter(None, (self.kind, text.strip("-"), digest[:8], f"{self.due.astimezone(UTC):%Y%m%d%H%M}"))
        )


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a task has ended. `status` is None if it is not known, for example because the pod was killed.

    `error`, `message` and `hint` are those of the error. `facts` come from `hasteward.app.summary`.
    `published` is set after `Runner.mark_published` was called, by any replica.
    """

    status: ExitCode | None
    begun: datetime
    ended: datetime
    error: str = ""
    message: str = ""
    facts: Mapping[str, Any] = field(default_factory=dict, hash=False)
    published: bool = field(default=False, compare=False)
    hint: str = ""

    @property
    def succeeded(self) -> bool:
        """Whether the exit code is 0."""
        return self.status is ExitCode.OK

    @property
    def is_done(self) -> bool:
        """Whether it has succeeded, or has saved a backup and reports the gaps of that."""
        return self.succeeded or (self.status is ExitCode.PARTIAL and bool(self.facts.get("gaps")))

    @property
    def is_repository_error(self) -> bool:
        """Whether the task has failed because of its repository."""
        return self.error.partition(".")[0] in _REPOSITORY_ERRORS
