"""``hasteward get jobs``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.cli.command import Command, Work
from hasteward.domain.errors import ExitCode
from hasteward_hosts.jobs.settings import NEVER, TIMING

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
    `skipped` is why this machine left the job to another one the last time, or why logs had to wait. The
    `command` of a job that saves logs is ``logs``.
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
        """Return this object, which is both request and result: the jobs have been read already."""
        del run
        return self


def scheduled_jobs(inputs: Inputs) -> tuple[ScheduledJob, ...]:
    """Return the configured jobs with their last and next run. Raises InvalidInput for an invalid file."""
    from hasteward_hosts.jobs.config.retention import kept_backups
    from hasteward_hosts.jobs.config.tables import Jobs
    from hasteward_hosts.jobs.state.history import JobHistory, next_time

    if not inputs.settings.file.tables.get("jobs"):
        return ()
    now = inputs.execution.clock.now()
    file = Jobs(inputs)
    jobs = []
    for planned in file.planned():
        last = JobHistory(planned.key).last()
        schedule = planned.job.schedule
        job = ScheduledJob(
            name=planned.job.name,
            command=planned.job.promise if planned.job.saves_logs else planned.job.command,
            cluster=planned.cluster,
            repository=planned.repository,
            schedule=schedule.text if schedule else NEVER,
            last=last.begun if last else None,
            exit_code=last.status if last else None,
            next=next_time(schedule, last, now),
            zone=schedule.zone if schedule else "",
            clusters=tuple(file.full_names(planned)),
            keeps=kept_backups(planned.settings) if planned.job.command == "prune" else "",
            skipped=last.skipped if last else "",
        )
        jobs.append(job)
    return tuple(jobs)


def _text(data: ScheduledJobs, paint: Paint) -> Iterable[str]:
    """Return the table of ``get jobs``."""
    from hasteward.cli.render.units import moment, table

    def row(job: ScheduledJob) -> tuple[str, ...]:
        ending = paint.bad(f"failed (exit {job.exit_code})") if job.exit_code else paint.good("done")
        if job.skipped:
            ending = paint.dim("skipped")
        last = (moment(job.last), ending) if job.last else ("never", "")
        upcoming = ""
        if job.next is not None:
            upcoming = moment(job.next) if job.next > data.at else paint.warn("due")
        return job.name, job.cluster, job.repository, job.schedule, *last, upcoming

    header = ("JOB", "CLUSTER", "REPOSITORY", "SCHEDULE", "LAST", "STATUS", "NEXT")
    return table(header, list(map(row, data.jobs))) if data.jobs else ["No jobs are configured."]


def _work(inputs: Inputs) -> Work:
    """Return the work of ``get jobs``. An unreadable configuration file is not shown as "no jobs"."""
    inputs.warn_of_unread_file()
    jobs = ScheduledJobs(scheduled_jobs(inputs), inputs.execution.clock.now())
    if inputs.settings.file.unread:
        return Work(jobs, lambda _data, _paint: ["The jobs cannot be read."])
    return Work(jobs, _text)


COMMAND = Command(
    _work,
    "For each job, cluster and repository, shows the last result and the next scheduled run. Only runs by"
    " this user on this machine are known.",
    settings=TIMING,
    exit_codes={ExitCode.INVALID: "the configuration file is invalid"},
    data=ScheduledJobs,
    examples=("hasteward get jobs", "hasteward get jobs --output json"),
)
