"""Check for `doctor` whether a cluster's logs can be saved, and up to when they are."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from hasteward.app.output.report import as_hasteward_error
from hasteward.app.world import is_out_of_reach
from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import HastewardError
from hasteward.domain.moment import format_moment
from hasteward.domain.snapshots.log_chains import LogChain, log_chains
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.logs import LogSource
from hasteward.ports.optional import provides
from hasteward_pitr.log_setup import LogAdvice, LogJob
from hasteward_pitr.logs.exclusions import exclusion_error, unallowed
from hasteward_pitr.port import RecoveryOptions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.request import ClusterRequest, RepositoryRequest

#: The server must keep its logs for so many of the job's periods, and for at least this time.
_PERIODS = 3
_LEAST_KEPT = timedelta(hours=1)
_ADD_A_JOB = (
    'add [jobs.logs] with command = "backup" and method = "logs", or logsSchedule to the BackupPolicy'
)


class _SavedLogs(NamedTuple):
    """A cluster's `chains` of saved logs, newest first. They are unknown unless the repository `was_read`."""

    chains: Sequence[LogChain]
    was_read: bool


def has_logs(run: Execution, request: ClusterRequest) -> bool:
    """Return whether the cluster's kind of data has logs that can be saved."""
    return run.engine(request).saves_logs(request.options)


def read_logs(run: Execution, request: ClusterRequest) -> LogSource:
    """Look at the log as a run that saves it does. The error, if any, says what is missing."""
    return run.engine(request).hooks.logs(context=run.context(request), cluster=request.cluster, member="")


def check_settings(source: LogSource, period: timedelta = timedelta()) -> list[Check]:
    """Return the engine's checks of a log that is saved once in each `period`."""
    if not provides(source, LogAdvice):
        return []
    return list(source.checks(time_to_keep(period)))


def time_to_keep(period: timedelta = timedelta()) -> timedelta:
    """Return for how long a server must keep a log that is saved once in each `period`."""
    return max(_LEAST_KEPT, _PERIODS * period)


def other_archive(run: Execution, request: ClusterRequest) -> str:
    """Return the working archive that the server's own tools keep of its log, or "".

    Without a repository, a database that is recovered from base backups has no other recovery window.
    """
    engine = run.engine(request)
    if engine.logs_by_default(request.options) or not engine.supports("recovery_window"):
        return ""
    try:
        window = engine.hooks.recovery_window(
            context=run.context(request), cluster=request.cluster, options=RecoveryOptions()
        )
    except HastewardError:
        return ""  # the check of the window says why
    return window.source if window else ""


def check_saved_logs(
    run: Execution, request: ClusterRequest, repository: RepositoryRequest | None, jobs: Sequence[LogJob]
) -> list[Check]:
    """Return the checks of a cluster's saved logs. `jobs` are the log jobs of this machine, for any cluster.

    What keeps the logs from being saved is a problem only if a job is to save them.
    """
    own_jobs = [job for job in jobs if job.cluster == request.cluster]
    checks: list[Check] = []
    try:
        if has_logs(run, request):
            logs_repository = own_jobs[0].repository if own_jobs else repository
            for check in _check_cluster(run, request, logs_repository, own_jobs):
                checks.append(check)  # noqa: PERF402  an error must not discard the checks before it
    except Exception as failure:  # noqa: BLE001  it must not stop the checks of other clusters
        if own_jobs:
            error = as_hasteward_error(failure)
            text = f"job {own_jobs[0].name} cannot save the logs: {error.message}"
            checks.append(Check("logs", text, CheckStatus.PROBLEM, error.hint))
    return checks


def _check_cluster(
    run: Execution, request: ClusterRequest, repository: RepositoryRequest | None, jobs: Sequence[LogJob]
) -> Iterator[Check]:
    """Yield the checks of the logs in `repository`, of the cluster's log `jobs`, and of its server."""
    saved = _read_saved_logs(run, request, repository)
    if saved.chains:
        yield _describe_chain(saved.chains[0], request, jobs)
    source = read_logs(run, request)
    if saved.chains:
        yield from _check_jobs(source, jobs)
    elif jobs:
        if saved.was_read:
            text = f"no logs are saved yet; job {jobs[0].name} starts with the next backup or run"
            yield Check("logs", text)
        yield from _check_jobs(source, jobs)
    else:
        # In Kubernetes, a policy may save the logs to a repository that cannot be read here.
        is_on_host = request.via is not None
        if saved.was_read or is_on_host:
            loss = "its loss costs all writes since a backup"
            if archive := other_archive(run, request):
                loss = f"only {archive} has the writes since a backup"
            remedy = Hint("to save them: ", _save_logs(request.cluster)) if is_on_host else _ADD_A_JOB
            yield Check("logs", f"the server writes logs, but no job saves them: {loss}", remedy=remedy)
        if provides(source, LogAdvice):
            yield from source.checks(timedelta())


def _check_jobs(source: LogSource, jobs: Sequence[LogJob]) -> Iterator[Check]:
    """Yield a problem for each job that may not save the logs, and the checks of the server's settings."""
    for job in jobs:
        if names := unallowed(job.selection, job.may_contain, source.databases):
            text = f"job {job.name} cannot save the logs: {exclusion_error(names).message}"
            remedy = f"back up the whole server, or add to [jobs.{job.name}]: logs_may_contain = {names!r}"
            yield Check("logs", text, CheckStatus.PROBLEM, remedy)
    if jobs and jobs[0].only_copied:
        yield _copied_logs_check(jobs[0])
    yield from check_settings(source, min((job.period for job in jobs if job.period), default=timedelta()))


def _copied_logs_check(job: LogJob) -> Check:
    """Warn that the logs which outlast this machine are only as new as the last copy."""
    text = f"{', '.join(job.only_copied)} gets the logs only with each copy, and lacks the writes since then"
    remedy = Hint("to save them there too: ", _save_logs(job.cluster))
    if job.follows_copies:
        remedy = Hint("give it a section [repositories.NAME], and write that name into the copy job's `to`")
    return Check("logs", text, CheckStatus.WARNING, remedy)


def _save_logs(cluster: ClusterRef) -> Suggestion:
    return Suggestion("config init", save_logs=cluster.name)


def _read_saved_logs(
    run: Execution, request: ClusterRequest, repository: RepositoryRequest | None
) -> _SavedLogs:
    """Read the cluster's chains of saved logs, if there is a repository that can be read."""
    if repository is None or is_out_of_reach(repository):
        return _SavedLogs((), was_read=False)
    try:
        opened = run.repository(repository)
        opened.prefetch("snapshots")
        opened.open()
        return _SavedLogs(log_chains(opened.snapshots(), str(request.cluster)), was_read=True)
    except HastewardError:
        return _SavedLogs((), was_read=False)  # the check of the repository says why


def _describe_chain(chain: LogChain, request: ClusterRequest, jobs: Sequence[LogJob]) -> Check:
    """Say up to when the logs are saved. A run that finds nothing new counts, although it saves nothing."""
    if chain.open_break:
        text = f"the saved logs end at {format_moment(chain.until)}: {chain.open_break.record.reason}"
        return Check("logs", text, CheckStatus.WARNING, Suggestion("get status", request.cluster.flags))
    until = max([chain.until, *(job.succeeded for job in jobs[:1] if job.succeeded)])
    return Check("logs", f"the logs are saved up to {format_moment(until)}")
