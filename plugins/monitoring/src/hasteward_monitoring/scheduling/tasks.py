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
from hasteward_monitoring.scheduling.promise import Promise, TaskKind

__all__ = ["Outcome", "Purpose", "Series", "Subject", "Task", "TaskKind"]

#: errors whose codes begin with these words are about the repository, not about a cluster
_REPOSITORY_ERRORS = frozenset({"repository", "restic", "rclone", "resource"})


#: What the tasks of one schedule have in common: kind, cluster, repository and target. For a task that an
#: object asks for, the owner takes the place of the target.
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
    """One run for a cluster or a repository.

    `due` is the time in the schedule, not the start time. The retry of a failed task is due when its delay
    ends.

    `repository` is the name of a BackupRepository, and `target` the destination of a copy. `cluster` is None
    if the task is only about a repository.

    `owner` is the DatabaseBackup or DatabaseRestore that asks for the task, as ``NAME/UID``; a plan adds
    ``/GENERATION``. `values` are its settings for the command, known only until the task has started.
    `purpose` is set for a repair that follows an interrupted one. `memo` is a text that the scheduler saves
    with the task, and gets back with its outcome.
    """

    kind: TaskKind
    due: datetime
    cluster: ClusterRef | None = None
    repository: str = ""
    target: str = ""
    owner: str = ""
    values: Mapping[str, Value] = field(default_factory=dict, compare=False)
    purpose: Purpose | None = None
    memo: str = field(default="", compare=False)

    @property
    def series(self) -> Series:
        """The key that this task shares with the earlier and later tasks of its schedule or owner."""
        return self.kind, self.cluster, self.repository, self.owner or self.target

    @property
    def subject(self) -> Subject:
        """The task's cluster, or the name of its repository if it has no cluster."""
        return self.cluster or self.repository

    @property
    def promise(self) -> Promise:
        """The promise that the task keeps for its subject."""
        return Promise(self.kind, self.repository, self.target)

    @property
    def name(self) -> str:
        """The name of the task's Kubernetes object, as in ``backup-shop-1a2b3c4d-202603010200``.

        It is unique to the task, and all replicas of the operator compute the same name.
        """
        cluster = self.cluster
        cluster_parts = (cluster.engine, cluster.namespace, cluster.name) if cluster else ("", "", "")
        identity = "\0".join((*cluster_parts, self.repository, self.owner or self.target))
        digest = hashlib.sha256(identity.encode()).hexdigest()
        subject_name = cluster.name if cluster else self.repository
        slug = re.sub("[^a-z0-9]+", "-", subject_name.lower())[:24].strip("-")
        parts = (self.kind, slug, digest[:8], f"{self.due.astimezone(UTC):%Y%m%d%H%M}")
        return "-".join(part for part in parts if part)


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a task has ended. `status` is None if it is not known, for example because the pod was killed.

    `error`, `message` and `hint` are those of the error. `facts` come from `hasteward.app.output.summary`.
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
        """Whether the task has succeeded, or has saved a backup with gaps, or new logs after a break."""
        has_saved = bool(self.facts.get("gaps") or self.facts.get("logsUntil"))
        return self.succeeded or (self.status is ExitCode.PARTIAL and has_saved)

    @property
    def is_repository_error(self) -> bool:
        """Whether the task has failed because of its repository."""
        return self.error.partition(".")[0] in _REPOSITORY_ERRORS
