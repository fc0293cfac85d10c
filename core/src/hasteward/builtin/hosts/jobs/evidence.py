"""What the jobs should have done by now, and what their history and the repositories show of it."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import product

from hasteward.builtin.fleet import rules
from hasteward.builtin.fleet.contents import Listings, RepositoryContents
from hasteward.builtin.hosts.jobs.history import JobAttempt, JobHistory
from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
from hasteward.cli.inputs import Inputs
from hasteward.cli.repositories import named_repository
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.gaps import SAVED_WITH_GAP
from hasteward.domain.history import current_gaps
from hasteward.domain.snapshot import SnapshotType
from hasteward.domain.tags import selection_of
from hasteward.ports.request import RepositoryRequest
from hasteward.scheduling.evidence import Evidence, Fact, FailedRun, Obstacle, Scheduled
from hasteward.scheduling.promise import PATIENCE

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
        """When its last successful run began; when it ended, if others have failed since."""
        last = self.last
        if last is None or last.begun > self.now + PATIENCE:
            return None
        if last.skipped and self.planned.job.promise in _SHOWN_BY_REPOSITORY:
            return last.succeeded
        return last.succeeded if last.failures and last.error not in SAVED_WITH_GAP else last.begun

    def failure(self) -> Iterator[FailedRun]:
        """Its last run, if that has failed."""
        job, last = self.planned.job, self.last
        if last and last.failures:
            cause = last.message or f"it has ended with exit status {last.status}"
            again = shlex.join(["hasteward", "run", job.name, "--failed"])
            since = last.failing_since or last.begun
            yield FailedRun(
                job.promise, self.repository, last.error, cause, again, since, last.succeeded, last.hint
            )

    def scheduled(self, *times: datetime | None, took: timedelta = timedelta()) -> Iterator[Scheduled]:
        """That it is due again after the last of `times`, unless it only runs by hand."""
        job, last = self.planned.job, self.last
        if job.schedule is None:
            return
        done = max((time for time in times if time and time <= self.now + PATIENCE), default=None)
        if last and last.succeeded:
            took = max(took, last.succeeded - last.begun)  # with the jobs before it
        patience = PATIENCE + took * rules.SLOWER
        hint = "to see whether jobs start by themselves: hasteward timer status"
        if last and last.skipped:
            hint = f"this machine has skipped it, because {last.skipped}; run it on the primary's machine"
            if job.promise != "backup":
                patience = _PATIENCE_WITH_PEER
        yield Scheduled(
            job.promise,
            self.repository,
            done,
            done and job.schedule.next(done),
            shlex.join(["hasteward", "run", job.name]),
            patience,
            hint=hint,
        )


@dataclass(frozen=True, slots=True)
class _Scope:
    """What a job works on. Its own repository comes before the targets of a copy."""

    planned: PlannedJob
    clusters: Sequence[ClusterRef]
    repositories: Sequence[RepositoryRequest]
    selection: str | None


def job_evidence(inputs: Inputs, listings: Listings) -> Iterator[Evidence]:
    """Of all jobs of the file. Asks no database."""
    scopes = []
    try:
        file = Jobs(inputs)
        for planned in file.planned():
            try:
                scopes.append(_scope(file, planned, inputs))
            except HastewardError as error:
                yield _cannot_run(f"job {planned.job.name}", error)
    except HastewardError as error:
        yield _cannot_run("the jobs", error)
    listings.read(request for scope in scopes for request in scope.repositories)
    survey = _Survey(scopes, listings, inputs.execution.clock.now())
    for scope in scopes:
        yield from survey.of(scope)


def _cannot_run(what: str, error: HastewardError) -> Evidence:
    said = error.code, f"{what} cannot run", error.message
    return Evidence("", (Obstacle("configuration", *said, "hasteward run --dry-run"),))


def _scope(file: Jobs, planned: PlannedJob, inputs: Inputs) -> _Scope:
    job, own = planned.job, Inputs(planned.settings, inputs.execution)
    # a disk for copies by hand is usually not connected
    repositories = [own.repository()] if planned.repository and job.schedule else []
    if repositories and job.command == "copy" and own.settings.text("type") != SnapshotType.DIVERGED:
        repositories += [named_repository(own, name) for name in own.settings.items("to")]
    is_dump = job.command == "backup" and planned.repository and own.settings.integer("instance") is None
    selection = file.selection_of(planned) if is_dump and not planned.clusters[0].problem else None
    return _Scope(planned, list(filter(None, map(file.ref, planned.clusters))), repositories, selection)


class _Survey:
    """Compares the jobs with the repositories. Where one cannot be read, the history alone tells."""

    def __init__(self, scopes: Sequence[_Scope], listings: Listings, now: datetime) -> None:
        self._listings, self._now = listings, now
        self._selections: dict[tuple[ClusterRef, str], set[str]] = defaultdict(set)
        for scope in scopes:
            if scope.selection is not None and scope.repositories:
                self._selections[scope.clusters[0], scope.repositories[0].location].add(scope.selection)

    def of(self, scope: _Scope) -> Iterator[Evidence]:
        planned, contents = scope.planned, next(iter(self._listings.read(scope.repositories[:1])), None)
        name = contents.name if contents else planned.repository
        job, command = (
            JobRecord(planned, JobHistory(planned.key).last(), name, self._now),
            planned.job.promise,
        )
        subject = scope.clusters[0] if planned.job.verb.about_cluster else name
        facts: list[Fact] = [*job.failure()]
        if contents is None or contents.unread:
            may_have_run = contents is not None and (job.last is None or bool(job.last.skipped))
            facts += (
                replace(fact, due=self._now) if may_have_run else fact for fact in job.scheduled(job.done)
            )
            # it is not known that the backups of this cluster can be restored
            facts += contents.facts(self._now) if contents and command == "backup" else ()
        elif scope.selection is not None:
            facts += self._backups(job, scope.clusters[0], scope.selection, contents)
        elif command == "verify":
            for series in self._series(scope.clusters[0], contents) or [()]:
                facts += job.scheduled(job.done, *(entry.verdict.time for entry in series if entry.verdict))
        elif command == "copy" and (copies := list(self._copies(job, scope, contents))):
            yield from copies
            facts += job.scheduled(job.done) if job.last else ()
        else:
            facts += job.scheduled(job.done, contents.checked if command == "check" else None)
        yield Evidence(subject, tuple(facts))

    def _backups(
        self, job: JobRecord, cluster: ClusterRef, selection: str, contents: RepositoryContents
    ) -> Iterator[Fact]:
        """Only the repository counts: a backup that succeeded may have been removed since."""
        backups = contents.backups.get(str(cluster), ())
        series, name = (
            rules.newest_series(backups, selection, self._now),
            rules.series_name(selection_of(selection)),
        )
        if not series:
            yield from (replace(fact, series=name if backups else "") for fact in job.scheduled())
            return
        newest, is_only = series[0].snapshot, len(self._selections[cluster, contents.location]) == 1
        took = newest.ended - newest.made if newest.ended and newest.made else timedelta()
        yield from (
            replace(fact, series="" if is_only else name) for fact in job.scheduled(newest.time, took=took)
        )
        naming = contents.naming(cluster, job.planned.clusters[0].name)
        yield from rules.soundness(series, naming, current_gaps(series))

    def _series(self, cluster: ClusterRef, contents: RepositoryContents) -> list[rules.Series]:
        """Those that the jobs make, or else those that another machine continues."""
        backups, retired = contents.backups.get(str(cluster), ()), contents.retired.get(str(cluster), {})
        selections = sorted(self._selections[cluster, contents.location])
        found = [rules.newest_series(backups, selection, self._now) for selection in selections]
        found = found or [judged.series for judged in rules.judge(backups, retired, self._now, "")]
        return list(filter(None, found))

    def _copies(self, job: JobRecord, scope: _Scope, source: RepositoryContents) -> Iterator[Evidence]:
        """A copy is due at the job's first time after the oldest backup that the target still waits for."""
        targets = [target for target in self._listings.read(scope.repositories[1:]) if not target.unread]
        for target, cluster in product(targets, scope.clusters):
            for series in self._series(cluster, source):
                selection = series[0].snapshot.tags.selection
                copies = rules.newest_series(target.backups.get(str(cluster), ()), selection, self._now)
                last = copies[0].snapshot.time if copies else None
                waiting = [entry.snapshot for entry in series if last is None or entry.snapshot.time > last]
                since = waiting[-1].time if waiting else None
                # without any copy, only a series that is newer than the job's last run has time
                is_new = since and job.last and job.last.succeeded and since > job.last.succeeded
                for fact in job.scheduled(since if last or is_new else None):
                    yield Evidence(cluster, (replace(fact, repository=target.name, last=last),))
