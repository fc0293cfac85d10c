"""What observers and messages learn of the jobs."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from hasteward.app.run_parts import Assignment, failing, parts_of
from hasteward.builtin.hosts.jobs.history import JobHistory
from hasteward.builtin.hosts.jobs.results import JobsData
from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
from hasteward.builtin.hosts.jobs.text import JobView, key_hints
from hasteward.builtin.hosts.jobs.watch_state import WatchState, watch_key
from hasteward.cli.assignment import described, sends_messages
from hasteward.cli.clusters import uncovered_data
from hasteward.cli.inputs import Inputs
from hasteward.config.tables import tables
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.run import RunPart
from hasteward.scheduling.evidence import Uncovered


def job_parts(
    inputs: Inputs, file: Jobs, jobs: Sequence[tuple[PlannedJob, JobView]], data: JobsData
) -> list[RunPart]:
    """The jobs that have come to an end, then what they have found. An interrupted one is still to do."""
    ended = [
        parts_of(_assignment(planned, view, inputs), done.answer)
        for (planned, view), done in zip(jobs, data.jobs, strict=True)
        if done.answer and done.answer.exit_code != ExitCode.INTERRUPTED and not done.skipped
    ]
    parts = [own for own, *_ in ended] + [part for _, *found in ended for part in found]
    is_whole = not data.dry_run and data.status is not ExitCode.INTERRUPTED
    if is_whole and sends_messages(inputs.settings) and any(job.command == "backup" for job in data.jobs):
        from hasteward.builtin.hosts.jobs.status_parts import uncovered_part

        uncovered = (*_without_job(inputs, file), *uncovered_data(inputs))
        parts += (uncovered_part(inputs.settings, fact) for fact in uncovered)
    return parts


def host_parts(inputs: Inputs, file: Jobs, *, is_idle: bool) -> list[RunPart]:
    """Return what ``get status`` reports about this host, if anybody would hear of it.

    That reads the repositories, so an idle host does it only once an hour.
    """
    settings, run = inputs.settings, inputs.execution
    has_ping = "ping_url" in settings and settings.text("ping_url")
    if run.dry_run or not (sends_messages(settings) or has_ping):
        return []
    if is_idle and not WatchState.load(file.path).is_due(run.clock.now()):
        return []
    # late, because most starts of the timer end above
    from hasteward.builtin.hosts.jobs.watch import HostWatch

    try:
        return HostWatch(inputs, file, _all(file)).parts()
    except KeyboardInterrupt:
        if is_idle:
            raise
        return []  # the run ends anyway, and still needs its `post_hook` and its message


def remind(inputs: Inputs, file: Jobs) -> None:
    """While nothing is due: a job that runs once a month must not be wrong for a month without a word."""
    if sends_messages(inputs.settings) and not inputs.execution.dry_run:
        parts = host_parts(inputs, file, is_idle=True)
        inputs.execution.plugins.collect("remind", inputs=inputs, standing=standing(file), parts=parts)


def _assignment(planned: PlannedJob, view: JobView, inputs: Inputs) -> Assignment:
    job, last = view.job, JobHistory(planned.key).last()
    about_cluster = planned.job.verb.about_cluster
    work = Assignment(
        job.key,
        job.about,
        job.cluster_name if about_cluster else "",
        inputs.execution.recorder.advice,
        view.complete(shlex.join(["hasteward", "run", job.name, "--failed"])),
        succeeded=last.succeeded if last else None,
        is_job=True,
    )
    work = described(work, planned.settings, view.complete)
    return replace(work, advice=lambda hint: [*(lines := work.advice(hint)), *key_hints(lines, view.keys)])


def _all(file: Jobs) -> list[PlannedJob]:
    """None if a job is wrong that this run has not asked for."""
    with suppress(HastewardError):
        return file.planned()
    return []


def standing(file: Jobs) -> frozenset[str]:
    """For `RunOutcome`: what a job has found does not hold any longer than it is scheduled."""
    keys = [planned.key for planned in _all(file) if planned.job.schedule]
    failed = (key for key in keys if (last := JobHistory(key).last()) and last.failures)
    return frozenset({*keys, *map(failing, failed), watch_key(file.path)})


def _without_job(inputs: Inputs, file: Jobs) -> Iterator[Uncovered]:
    covered = {planned.cluster for planned in _all(file) if planned.job.command == "backup"}
    for name in tables(inputs.settings.file, "clusters") if covered else ():
        if name not in covered:
            text = f"no backup job has [clusters.{name}] among its clusters"
            yield Uncovered(name, text, "hasteward get jobs")
