"""``hasteward get jobs``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.document import Result
from hasteward.builtin.hosts.jobs.settings import NEVER, TIMING
from hasteward.cli.command import Command, Work
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint


@dataclass(frozen=True, slots=True)
class ScheduledJob(Result):
    """A job for one cluster and one repository, with the names of their tables.

    `last` is when it last ran on this machine, and `exitCode` how that ended. `next` is when it is due, which
    may be in the past; null if it only runs by hand. `zone` is that of the schedule. `clusters` are those
    that it is limited to, as ENGINE/NAMESPACE/NAME. `keeps` is the retention of a prune, in words.
    `skipped` is why this machine left the job to another one the last time.
    """

    name: str
    command: str
    cluster: str
    repository: str
    schedule: str
    last: datetime | None
    exit_code: int | None
    next: datetime | None
    zone: str = ""
    clusters: tuple[str, ...] = ()
    keeps: str = ""
    skipped: str = ""


@dataclass(frozen=True, slots=True)
class ScheduledJobs(Result):
    """The jobs in the order of the file, as they stood `at` this time."""

    command: ClassVar[str] = "get jobs"
    jobs: tuple[ScheduledJob, ...]
    at: datetime

    def perform(self, run: Execution) -> ScheduledJobs:
        """Nothing more needs to be read."""
        del run
        return self


def scheduled_jobs(inputs: Inputs) -> tuple[ScheduledJob, ...]:
    """The jobs of the configuration file; none if it has none. Raises InvalidInput if it is wrong."""
    from hasteward.builtin.hosts.jobs.history import JobHistory, next_time
    from hasteward.builtin.hosts.jobs.retention import kept_backups
    from hasteward.builtin.hosts.jobs.tables import Jobs

    if not inputs.settings.file.tables.get("jobs"):
        return ()
    now, file, found = inputs.execution.clock.now(), Jobs(inputs), []
    for one in file.planned():
        last, schedule = JobHistory(one.key).last(), one.job.schedule
        names = one.job.name, one.job.command, one.cluster, one.repository
        begun, status = (last.begun, last.status) if last else (None, None)
        text, zone = (schedule.text, schedule.zone) if schedule else (NEVER, "")
        due, clusters = next_time(schedule, last, now), tuple(file.full_names(one))
        keeps = kept_backups(one.settings) if one.job.command == "prune" else ""
        skipped = last.skipped if last else ""
        found.append(ScheduledJob(*names, text, begun, status, due, zone, clusters, keeps, skipped))
    return tuple(found)


def _text(data: ScheduledJobs, paint: Paint) -> Iterable[str]:
    from hasteward.cli.render.units import moment, table

    def row(one: ScheduledJob) -> tuple[str, ...]:
        ending = paint.bad(f"failed ({one.exit_code})") if one.exit_code else paint.good("done")
        if one.skipped:
            ending = paint.dim("skipped")
        last = (moment(one.last), ending) if one.last else ("never", "")
        upcoming = "" if one.next is None else moment(one.next) if one.next > data.at else paint.warn("due")
        return one.name, one.cluster, one.repository, one.schedule, *last, upcoming

    header = ("JOB", "CLUSTER", "REPOSITORY", "SCHEDULE", "LAST", "STATUS", "NEXT")
    return table(header, list(map(row, data.jobs))) if data.jobs else ["No jobs are configured."]


def _work(inputs: Inputs) -> Work:
    inputs.warn_of_unread_file()
    jobs = ScheduledJobs(scheduled_jobs(inputs), inputs.execution.clock.now())
    return Work(jobs, (lambda *_: ["The jobs cannot be read."]) if inputs.settings.file.unread else _text)


COMMAND = Command(
    _work,
    "For each cluster and repository: how the job last ended for this user on this machine, and when `run"
    " --due` or `serve --local` starts it next.",
    settings=TIMING,
    exit_codes={ExitCode.INVALID: "the configuration file is invalid"},
    data=ScheduledJobs,
    examples=("hasteward get jobs", "hasteward get jobs --output json"),
)
