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

    `asked_by` names who requested the run if that was not the user of the process, for example ``schedule``.

    `part_of` is set if something else reports this run's result to people: ``run`` for one of that command's
    jobs, ``worker`` in the Job that mounts a PVC, ``serve`` for the operator's triage, ``program`` for a call
    of `hasteward.app.front.run`. Vetoes apply to such runs too, but an observer that sends notifications
    skips them.

    For the command ``run``, `jobs` has the name and the command of each job, and `clusters` the full names of
    the jobs' clusters. The command of a job that saves logs is ``logs``. `method` is that of ``--method``.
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
    method: str = ""


@dataclass(frozen=True, slots=True)
class RunPart:
    """The outcome of one part of a run, such as the backup of one cluster.

    `key` is the same in every run that does this work. If the work failed, `error` is the code, and `text`
    holds the lines that give the cause and the next command.

    A finding of the work, such as a gap, is a part of its own. It is resolved when a later part `covers` its
    `scope` and does not find it again. `job` names the work that will check again. `topic` names what has
    then recovered, as in "shop: backup".

    `kind` is ``notice`` for a message that is sent once and is not an alarm, ``accepted`` for a gap that a
    person has accepted, and ``explained`` for a failure that other parts describe in more detail. It is
    ``mistake`` for a command that a person has mistyped or not confirmed at a terminal, which is no news.
    """

    key: str
    title: str
    error: str = ""
    text: tuple[str, ...] = ()
    topic: str = ""
    kind: Literal["", "notice", "accepted", "explained", "mistake"] = ""
    scope: str = ""
    covers: tuple[str, ...] = ()
    job: str = ""

    @property
    def is_alarm(self) -> bool:
        """Whether the part needs attention: it has an error, and is of no special `kind`."""
        return bool(self.error) and not self.kind

    @property
    def is_from_status(self) -> bool:
        """Whether the part is a finding of ``get status``, as opposed to a result of the run's own work."""
        return self.scope.startswith(STATUS_SCOPE)


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """The outcome of a run. `error` is the error's stable code and `message` its text; both are "" without
    one.

    `report` is the run report as JSON: the result and every event. `parts` are the run itself, each of its
    jobs, and their findings. Neither contains secrets. A part of an earlier run remains valid if its `job` is
    in `standing`.
    """

    status: ExitCode
    seconds: float
    error: str = ""
    message: str = ""
    report: str = field(default="", repr=False)
    parts: tuple[RunPart, ...] = field(default=(), repr=False, compare=False)
    standing: frozenset[str] = field(default=frozenset(), repr=False, compare=False)
