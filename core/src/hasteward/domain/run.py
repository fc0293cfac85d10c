"""A run as observers see it."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from hasteward.domain.errors import ExitCode

#: begins the `scope` of the parts that come from the host's status, and not from the work of a run
STATUS_SCOPE = "status "


@dataclass(frozen=True, slots=True)
class RunInfo:
    """A run that is about to begin. Fields that do not apply to its command are "".

    `asked_by` is set if it was not the user of the process, for example to ``schedule``.

    `part_of` is set if something else answers to people for this run: ``run`` for one of its jobs, ``worker``
    in the Job that mounts a claim, ``serve`` for the operator's triage, ``program`` for a call of
    `hasteward.app.front.run`. Vetoes hold there too; an observer that sends messages leaves these out.

    For ``run``, `jobs` has the name and the command of each job, and `clusters` the full names of theirs.
    """

    id: str
    verb: str
    started: datetime
    engine: str = ""
    namespace: str = ""
    cluster: str = ""
    dry_run: bool = False
    asked_by: str = ""
    part_of: str = ""
    jobs: tuple[tuple[str, str], ...] = ()
    clusters: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RunPart:
    """How a part of a run has ended, such as the backup of one cluster. `key` is the same whenever this work
    is done. If it failed, `error` is the code, and `text` the lines that tell people the cause and the next
    command.

    What the work has found, such as a gap, is a part of its own. It is over when a later part `covers` its
    `scope` and it is not found again. `job` names the work that will look again. `topic` says what is well
    again then, as in "shop: backup".

    A ``notice`` is told once and is no alarm. A gap can end as ``accepted``. A failure is ``explained`` if
    other parts say more about it.
    """

    key: str
    title: str
    error: str = ""
    text: tuple[str, ...] = ()
    topic: str = ""
    kind: Literal["", "notice", "accepted", "explained"] = ""
    scope: str = ""
    covers: tuple[str, ...] = ()
    job: str = ""

    @property
    def is_alarm(self) -> bool:
        """Whether it needs a person."""
        return bool(self.error) and not self.kind

    @property
    def is_from_status(self) -> bool:
        """Whether ``get status`` has found it, and not the work of the run."""
        return self.scope.startswith(STATUS_SCOPE)


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """How a run has ended. `error` is the stable code and `message` the text of the error, "" without one.

    `report` is the run report as JSON: the result and every event. `parts` are the run itself, each of
    its jobs, and what they have found. Neither contains secrets. Parts of earlier runs still hold if their
    `job` is among the `standing` ones.
    """

    status: ExitCode
    seconds: float
    error: str = ""
    message: str = ""
    report: str = field(default="", repr=False)
    parts: tuple[RunPart, ...] = field(default=(), repr=False, compare=False)
    standing: frozenset[str] = field(default=frozenset(), repr=False, compare=False)
