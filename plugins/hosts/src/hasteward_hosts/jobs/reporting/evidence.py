"""What the jobs should have done by now, and what their history and the repositories show of it."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import product

from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import NAME
from hasteward.domain.backups.history import current_gaps
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.snapshots.gaps import SAVED_WITH_GAP
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.snapshots.tags import selection_of, tag_text, text_tag
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.fleet import rules
from hasteward_commands.inference.repositories import named_repository
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.reporting.log_jobs import scheduled_logs
from hasteward_hosts.jobs.state.former_clusters import FormerClusters
from hasteward_hosts.jobs.state.history import JobAttempt, JobHistory, job_key
from hasteward_monitoring.listings import Listings, RepositoryContents
from hasteward_monitoring.scheduling.evidence import Evidence, Fact, FailedRun, Obstacle, Scheduled, Uncovered
from hasteward_monitoring.scheduling.promise import PATIENCE

#: the repository shows whether any machine has done these jobs, so a skip does not count as done
_SHOWN_BY_REPOSITORY = frozenset({"backup", "verify", "check"})
#: how long another machine may take for a job that this one has skipped; only a backup records its duration
_PATIENCE_WITH_PEER = timedelta(hours=12)


@dataclass(frozen=True, slots=True)
class JobRecord:
    """A job with its `last` run on this machine. `repository` is the name under which it is judged."""

    planned: PlannedJob
    last: JobAttempt | None
    repository: str
    now: datetime

    @property
    def done(self) -> datetime | None:
        """When the job last counted as done on this machine, from which its next due time follows.

        That is the start of the last attempt if it succeeded or saved a backup with a gap, otherwise the time
        of the last success. A skipped attempt counts as done, unless the repository can show whether another
        machine has done the job. None if the job was never done, or the clock has been set back since.
        """
        last = self.last
        if last is None or last.begun > self.now + PATIENCE:
            return None
        if last.skipped and self.planned.job.promise in _SHOWN_BY_REPOSITORY:
            return last.succeeded
        return last.succeeded if last.failures and last.error not in SAVED_WITH_GAP else last.begun

    def failure(self) -> Iterator[FailedRun]:
        """Yield the job's last run as a fact, if it has failed."""
        job = self.planned.job
        last = self.last
        if last and last.failures:
            cause = last.message or f"it exited with status {last.status}"
            retry_command = Suggestion("run", arguments=[job.name], failed=True)
            since = last.failing_since or last.begun
            yield FailedRun(
                job.promise,
                self.repository,
                last.error,
                cause,
                retry_command,
                since,
                last.succeeded,
                last.hint,
            )

    def scheduled(self, *times: datetime | None, took: timedelta = timedelta()) -> Iterator[Scheduled]:
        """Yield the fact that says when the job is due again; nothing if it only runs by hand.

        `times` are when it is known to have been done; the latest counts, unless it lies in the future.
        `took` is its last duration: a slow job gets more `patience` before it is reported as late.
        """
        job = self.planned.job
        last = self.last
        if job.schedule is None:
            return
        done = max((time for time in times if time and time <= self.now + PATIENCE), default=None)
        if last and last.succeeded:
            took = max(took, last.succeeded - last.begun)  # includes the earlier jobs of that run
        patience = PATIENCE + took * rules.SLOWER
        hint: str = Hint("to see whether jobs start by themselves: ", Suggestion("timer status"))
        if last and last.skipped:
            hint = f"this machine has skipped it, because {last.skipped}; run it on the primary's machine"
            if job.promise != "backup":
                patience = _PATIENCE_WITH_PEER
        yield Scheduled(
            job.promise,
            self.repository,
            last=done,
            due=job.schedule.next(done) if done else None,
            next=Suggestion("run", arguments=[job.name]),
            patience=patience,
            hint=hint,
            has_never_run=last is None,
        )


@dataclass(frozen=True, slots=True)
class _JobScope:
    """What a job works on. Its own repository comes before the targets of a copy."""

    planned: PlannedJob
    clusters: Sequence[ClusterRef]
    repositories: Sequence[RepositoryRequest]
    selection: str | None


def job_evidence(inputs: Inputs, listings: Listings) -> Iterator[Evidence]:
    """Yield evidence for all configured jobs, from their history and the repositories. No database is
    asked.
    """
    scopes = []
    is_file_valid = True
    try:
        file = Jobs(inputs)
        for planned in file.planned():
            try:
                scope = _scope(file, planned, inputs)
                scopes.append(scope)
                _require_former_clusters(file, scope)
            except HastewardError as error:
                is_file_valid = False
                yield _cannot_run(f"job {planned.job.name}", error)
    except HastewardError as error:
        is_file_valid = False
        yield _cannot_run("the jobs", error)
    listings.read(request for scope in scopes for request in scope.repositories)
    survey = _JobSurvey(scopes, listings, inputs.execution.clock.now())
    for scope in scopes:
        yield from survey.evidence_for(scope)
    if is_file_valid:
        yield from _clusters_without_their_job(file.path, scopes, listings)


def _clusters_without_their_job(
    file: str, scopes: Sequence[_JobScope], listings: Listings
) -> Iterator[Evidence]:
    """Yield evidence for each cluster that the jobs of this `file` have backed up, and no longer do.

    Its backups still record a schedule, by which it would count as protected until the next one is late. The
    job's history on this machine tells it from the jobs of other files and machines.
    """
    backed_up = {scope.clusters[0] for scope in scopes if scope.planned.job.promise == "backup"}
    repositories = {scope.planned.repository: scope.repositories[0] for scope in scopes if scope.repositories}
    for name, repository in repositories.items():
        (contents,) = listings.read([repository])
        for backups in contents.backups.values():
            tags = next((entry.snapshot.tags for entry in backups if entry.snapshot.tags.schedule), None)
            if tags is None or tags.host != text_tag(os.uname().nodename):
                continue
            cluster = ClusterRef(tags.engine, tags.namespace, tags.cluster)
            job, _, table = tag_text(tags.schedule_name).partition("/")
            if cluster not in backed_up and JobHistory(job_key(file, job, table, name)).last():
                text = f"no job of {file} backs it up any more"
                fact = Uncovered(str(cluster), text, Suggestion("get jobs"), has_lost_its_job=True)
                yield Evidence(cluster, (fact,))


def _require_former_clusters(file: Jobs, scope: _JobScope) -> None:
    """Raise the refusal that a prune or copy will meet when it is due, if the file has lost all clusters."""
    job = scope.planned.job
    if NAME in job.verb.settings and not (scope.clusters or job.all_clusters):
        former = FormerClusters(file.path, dry_run=True)
        former.refuse_widening(job=job.name, command=job.command, repository=scope.planned.repository)


def _cannot_run(what: str, error: HastewardError) -> Evidence:
    """Return a finding for ``get status``: a configuration error keeps `what` from running."""
    obstacle = Obstacle(
        about="configuration",
        code=error.code,
        summary=f"{what} cannot run",
        text=error.message,
        next=Suggestion("run", dry_run=True),
    )
    return Evidence("", (obstacle,))


def _scope(file: Jobs, planned: PlannedJob, inputs: Inputs) -> _JobScope:
    """Return what a job works on: its clusters, its repositories, and for a dump its `selection` tag.

    ``get status`` reads these repositories to see whether the job's results are there.
    """
    job = planned.job
    job_inputs = Inputs(planned.settings, inputs.execution)
    # Nothing is read for a job without a schedule: its repository may be a disk that is not connected.
    repositories = [job_inputs.repository()] if planned.repository and job.schedule else []
    if repositories and job.command == "copy" and job_inputs.settings.text("type") != SnapshotType.DIVERGED:
        repositories += [named_repository(job_inputs, name) for name in job_inputs.settings.items("to")]
    is_dump = (
        job.promise == "backup" and planned.repository and job_inputs.settings.integer("instance") is None
    )
    selection = file.selection_of(planned) if is_dump and not planned.clusters[0].problem else None
    return _JobScope(planned, file.refs(planned.clusters), repositories, selection)


class _JobSurvey:
    """Compares the jobs with the repositories. If one cannot be read, only the job's history counts."""

    def __init__(self, scopes: Sequence[_JobScope], listings: Listings, now: datetime) -> None:
        """Collect the selections that the backup jobs save, by cluster and repository location."""
        self._listings = listings
        self._now = now
        #: a selection is the snapshot tag that says which databases or paths a backup holds
        self._selections: dict[tuple[ClusterRef, str], set[str]] = defaultdict(set)
        for scope in scopes:
            if scope.selection is not None and scope.repositories:
                self._selections[scope.clusters[0], scope.repositories[0].location].add(scope.selection)

    def evidence_for(self, scope: _JobScope) -> Iterator[Evidence]:
        """Yield the evidence for one job: its last failure, when it was last done, and when it is due.

        For a backup, verify, copy or check, the repository shows when it was done, by any machine. For other
        jobs, and if the repository cannot be read, only this machine's history counts.
        """
        planned = scope.planned
        contents = next(iter(self._listings.read(scope.repositories[:1])), None)
        name = contents.name if contents else planned.repository
        job = JobRecord(planned, JobHistory(planned.key).last(), name, self._now)
        command = planned.job.promise
        subject = scope.clusters[0] if planned.job.verb.about_cluster else name
        facts: list[Fact] = [*job.failure()]
        if planned.job.saves_logs:
            backups = contents.backups.get(str(subject), ()) if contents else ()
            backed_up = max((entry.snapshot.ended or entry.snapshot.time for entry in backups), default=None)
            facts += scheduled_logs(planned, job.last, name, backed_up=backed_up, now=self._now)
        elif contents is None or contents.unread:
            # Another machine may have done the job, which only the unreadable repository would show.
            # "Due now" keeps the job from being reported as missing or late.
            may_have_run = contents is not None and (job.last is None or bool(job.last.skipped))
            facts += (
                replace(fact, due=self._now) if may_have_run else fact for fact in job.scheduled(job.done)
            )
            if contents and command == "backup":
                # it is not known that the backups of this cluster can be restored
                facts += contents.facts(self._now)
        elif scope.selection is not None:
            facts += self._backup_facts(job, scope.clusters[0], scope.selection, contents)
        elif command == "verify":
            for series in self._series(scope.clusters[0], contents) or [()]:
                facts += job.scheduled(job.done, *(entry.verdict.time for entry in series if entry.verdict))
        elif command == "copy":
            copies = list(self._copy_evidence(job, scope, contents))
            yield from copies
            if job.last or not copies:
                facts += job.scheduled(job.done)
        else:
            facts += job.scheduled(job.done, contents.checked if command == "check" else None)
        yield Evidence(subject, tuple(facts))

    def _backup_facts(
        self, job: JobRecord, cluster: ClusterRef, selection: str, contents: RepositoryContents
    ) -> Iterator[Fact]:
        """Yield for ``get status`` when a backup job is due, and whether its backups are sound.

        The job's backups (its series) are those with the tag `selection`, which says what data they hold.
        Only the repository counts, not the job's history: a successful backup may have been removed since.
        """
        backups = contents.backups.get(str(cluster), ())
        series = rules.newest_series(backups, selection, self._now)
        name = rules.series_name(selection_of(selection))
        if not series:
            yield from (replace(fact, series=name if backups else "") for fact in job.scheduled())
            return
        newest = series[0].snapshot
        # Messages name the series only if the cluster has several.
        is_only = len(self._selections[cluster, contents.location]) == 1
        took = newest.ended - newest.made if newest.ended and newest.made else timedelta()
        yield from (
            replace(fact, series="" if is_only else name) for fact in job.scheduled(newest.time, took=took)
        )
        naming = contents.naming(cluster, job.planned.clusters[0].name)
        yield from rules.integrity_facts(series, naming, current_gaps(series))

    def _series(self, cluster: ClusterRef, contents: RepositoryContents) -> list[rules.Series]:
        """Return the cluster's series of backups that a verify or copy job has to cover in this repository.

        A series is the backups of the same databases or paths. Those that this file's backup jobs write to
        the repository count; if no job writes there, those of other machines do.
        """
        backups = contents.backups.get(str(cluster), ())
        retired = contents.retired.get(str(cluster), {})
        selections = sorted(self._selections[cluster, contents.location])
        all_series = [rules.newest_series(backups, selection, self._now) for selection in selections]
        all_series = all_series or [
            judged.series for judged in rules.assess_backups(backups, retired, self._now, max_age="")
        ]
        return [series for series in all_series if series]

    def _copy_evidence(
        self, job: JobRecord, scope: _JobScope, source: RepositoryContents
    ) -> Iterator[Evidence]:
        """Yield, for each target, cluster and series of a copy job, when the next copy is due.

        That is the job's first scheduled time after the oldest backup that the target still waits for.
        """
        targets = [target for target in self._listings.read(scope.repositories[1:]) if not target.unread]
        for target, cluster in product(targets, scope.clusters):
            for series in self._series(cluster, source):
                selection = series[0].snapshot.tags.selection
                copies = rules.newest_series(target.backups.get(str(cluster), ()), selection, self._now)
                last_copied = copies[0].snapshot.time if copies else None
                uncopied = [
                    entry.snapshot
                    for entry in series
                    if last_copied is None or entry.snapshot.time > last_copied
                ]
                oldest_uncopied = uncopied[-1].time if uncopied else None
                # A series without any copy is reported as missing at once (None), unless it began after
                # the job's last success: then the job has had no chance to copy it yet.
                is_new = (
                    oldest_uncopied
                    and job.last
                    and job.last.succeeded
                    and oldest_uncopied > job.last.succeeded
                )
                for fact in job.scheduled(oldest_uncopied if last_copied or is_new else None):
                    yield Evidence(cluster, (replace(fact, repository=target.name, last=last_copied),))
