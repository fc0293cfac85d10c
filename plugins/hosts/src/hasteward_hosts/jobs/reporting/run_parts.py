"""What observers and messages learn of the jobs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from hasteward.app.observing.assignment import Assignment
from hasteward.cli.assignment import describe_work, record_backup, sends_messages
from hasteward.cli.inputs import Inputs
from hasteward.config.tables import tables
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.run import RunPart
from hasteward.domain.suggestion import CommandHint, Suggestion
from hasteward_commands.uncovered_data import uncovered_data
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.reporting.configuration import fixed_part
from hasteward_hosts.jobs.reporting.log_jobs import has_stopped_log_job
from hasteward_hosts.jobs.results import JobsData
from hasteward_hosts.jobs.state.history import JobHistory
from hasteward_hosts.jobs.state.watch_state import WatchState, configuration_digest, watch_key
from hasteward_hosts.jobs.text import JobView, key_hints
from hasteward_monitoring.findings import failure_job_key, parts_of
from hasteward_monitoring.scheduling.evidence import Uncovered


def job_parts(
    inputs: Inputs, file: Jobs, jobs: Sequence[tuple[PlannedJob, JobView]], data: JobsData
) -> list[RunPart]:
    """Return the items of a run's notification: each finished job's outcome, and the problems it has found.

    After backup jobs, there is also a notice for any data on this machine that no job backs up. Skipped jobs
    are left out, and so are interrupted jobs, which are still to be done.
    """
    parts = []
    findings = []
    for (planned, view), done in zip(jobs, data.jobs, strict=True):
        if done.answer and done.answer.exit_code != ExitCode.INTERRUPTED and not done.skipped:
            # a message about logs must not speak of a backup
            answer = replace(done.answer, command=view.job.task) if view.job.saves_logs else done.answer
            work = _assignment(planned, view)
            if done.answer.command == "backup" and answer.success and not data.dry_run:
                record_backup(work, answer.timestamp)
            job_part, *job_findings = parts_of(work, answer)
            parts.append(job_part)
            findings += job_findings
    parts += findings
    ran_to_end = not data.dry_run and data.status is not ExitCode.INTERRUPTED
    has_backup = any(planned.job.promise == "backup" for planned, _view in jobs)
    if ran_to_end and sends_messages(inputs.settings) and has_backup:
        from hasteward_hosts.jobs.reporting.status_parts import uncovered_part

        uncovered = (*_clusters_without_job(inputs, file), *uncovered_data(inputs))
        parts += (uncovered_part(inputs.settings, fact) for fact in uncovered)
    return parts


def notify_of_logs(
    inputs: Inputs, file: Jobs, jobs: Sequence[tuple[PlannedJob, JobView]], data: JobsData
) -> None:
    """Let the plugins notify of what has changed for the log jobs, whose run has no observers."""
    run = inputs.execution
    if run.dry_run or not sends_messages(inputs.settings):
        return
    clean = run.recorder.clean
    parts = [
        replace(part, title=clean(part.title), topic=clean(part.topic), text=tuple(map(clean, part.text)))
        for part in job_parts(inputs, file, jobs, data)
    ]
    run.plugins.collect("remind", inputs=inputs, standing=standing_keys(file), parts=parts)


def host_parts(inputs: Inputs, file: Jobs, *, is_idle: bool) -> list[RunPart]:
    """Return the problems that ``get status`` finds on this host, if notifications or pings are configured.

    That reads the repositories. So if no job has run (`is_idle`), it is done only once an hour, when
    the configuration has changed, while a log job has stopped, and when an archiver begins or ceases to fail.
    """
    settings = inputs.settings
    run = inputs.execution
    has_ping = "ping_url" in settings and settings.text("ping_url")
    if run.dry_run or not (sends_messages(settings) or has_ping):
        return []
    jobs = _all_jobs(file)
    fixed = [fixed_part(file.path)] if jobs and not file.reload_error else []
    configuration = configuration_digest(settings.file.text, file.reload_error)
    if is_idle and not _is_check_due(inputs, WatchState.load(file.path), jobs, configuration):
        return fixed
    # imported only here, because most starts of the timer return above
    from hasteward_hosts.jobs.reporting.host_watch import HostWatch

    try:
        return [*fixed, *HostWatch(inputs, file, jobs).parts()]
    except KeyboardInterrupt:
        if is_idle:
            raise
        return []  # the run ends anyway, and still needs its `post_hook` and its message


def _is_check_due(inputs: Inputs, last: WatchState, jobs: Sequence[PlannedJob], configuration: int) -> bool:
    """Return whether a start of the timer that has run no job is to check the host."""
    now = inputs.execution.clock.now()
    if last.is_due(now, configuration, is_urgent=has_stopped_log_job(jobs, now)):
        return True
    if not (last.archivers and last.is_due(now, is_urgent=True)):
        return False
    from hasteward_hosts.jobs.reporting.archivers import has_archiver_changed

    return has_archiver_changed(inputs, last.archivers)


def remind(inputs: Inputs, file: Jobs) -> None:
    """Let the plugins notify of open problems while no job is due.

    Otherwise a monthly job could be broken for a month without a reminder.
    """
    if sends_messages(inputs.settings) and not inputs.execution.dry_run:
        parts = host_parts(inputs, file, is_idle=True)
        inputs.execution.plugins.collect("remind", inputs=inputs, standing=standing_keys(file), parts=parts)


def _assignment(planned: PlannedJob, view: JobView) -> Assignment:
    """Describe a job for notifications: its subject, its last success, and the command to retry it."""
    job = view.job
    last = JobHistory(planned.key).last()
    about_cluster = planned.job.verb.about_cluster
    work = Assignment(
        key=job.key,
        cluster=job.about,
        name=job.cluster_name if about_cluster else "",
        again=view.suggest(Suggestion("run", arguments=[job.name], failed=True)),
        succeeded=last.succeeded if last else None,
        is_job=True,
    )
    work = describe_work(work, planned.settings, view.suggest)

    def advice_with_table_keys(hint: str) -> list[str]:
        lines = work.advice(hint)
        explanations = (line for line in lines if not isinstance(line, CommandHint))
        return [*lines, *key_hints(explanations, view.keys)]

    return replace(work, advice=advice_with_table_keys)


def _all_jobs(file: Jobs) -> list[PlannedJob]:
    """Return all jobs of the file, or an empty list if any of them is invalid.

    A mistake in a job that this run has not selected must not make the run fail.
    """
    with suppress(HastewardError):
        return file.planned()
    return []


def standing_keys(file: Jobs) -> frozenset[str]:
    """Return the keys of the work whose earlier alarms still count, for `RunOutcome.standing`.

    The findings of a job count while it is scheduled, and its failure until it succeeds. The findings of the
    host's status check always count. So nobody is reminded of a job that was removed from the file.
    """
    keys = [planned.key for planned in _all_jobs(file) if planned.job.schedule]
    failed = (key for key in keys if JobHistory(key).has_failed())
    return frozenset({*keys, *map(failure_job_key, failed), watch_key(file.path)})


def _clusters_without_job(inputs: Inputs, file: Jobs) -> Iterator[Uncovered]:
    """Yield the file's clusters that no backup job includes; nothing if it has no backup job at all."""
    covered = {planned.cluster for planned in _all_jobs(file) if planned.job.promise == "backup"}
    if not covered:
        return
    for name in tables(inputs.settings.file, "clusters"):
        if name not in covered:
            text = f"no backup job has [clusters.{name}] among its clusters"
            yield Uncovered(name, text, Suggestion("get jobs"))
