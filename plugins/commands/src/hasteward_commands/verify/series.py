"""The work of a verify job: run a restore test on the newest backup of each series of a cluster.

Testing ``latest`` is not enough. That is what a restore would take, which may be an old backup that holds
more than the scheduled backups do.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar, NamedTuple, cast

from hasteward.app.output.report import error_data
from hasteward.app.world import is_out_of_reach
from hasteward.domain.backups.history import retirements
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.recovery.request import LATEST
from hasteward.domain.snapshots.listing import SnapshotFilter, SnapshotType, entries
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_of
from hasteward_commands.fleet import rules
from hasteward_commands.verify.request import SeriesDrillData, VerifyData, VerifyRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.request import ClusterRequest


class _SeriesTarget(NamedTuple):
    """The snapshot to test for one series."""

    selection_tag: str
    snapshot: str


class _SeriesOutcome(NamedTuple):
    target: _SeriesTarget
    result: VerifyData | HastewardError


@dataclass(frozen=True, slots=True)
class VerifyEachSeries:
    """Run `request` once for each series of the cluster's backups.

    `scheduled` maps the `selection` tag of each backup job to the engine options that the job sets. If it is
    empty, the schedules recorded in the backups are used. If a series has the tag `only`, the other series
    are left out.
    """

    command: ClassVar[str] = "verify"
    request: VerifyRequest
    scheduled: Mapping[str, Mapping[str, Value]]
    only: str | None = None

    @property
    def cluster(self) -> ClusterRequest:
        """The cluster, for observers."""
        return self.request.cluster

    def perform(self, run: Execution) -> VerifyData:
        """Test every series, even if some fail, and return or raise the worst result.

        A series is the backups of one selection of the cluster, such as certain databases. If a series has
        the tag `only`, the others are skipped. If no series is found, `request` runs unchanged.
        """
        run.engine(self.cluster, Capability.DRILL)
        targets = self._targets(run)
        if not targets:
            return cast("VerifyData", run.perform(self.request))
        selected = [target for target in targets if target.selection_tag == self.only]
        outcomes = []
        for target in selected or targets:
            try:
                result = run.perform(self._request_for(target.selection_tag, target.snapshot))
            except HastewardError as error:
                if error.exit_code == ExitCode.INTERRUPTED:
                    raise
                result = error
            outcomes.append(_SeriesOutcome(target, result))
        return _combine_outcomes(outcomes)

    def _request_for(self, tag: str, snapshot: str) -> VerifyRequest:
        """Return the request to test `snapshot` with the selection and engine options of the series `tag`."""
        cluster = replace(self.cluster, options={**self.cluster.options, **self.scheduled.get(tag, {})})
        selection = Selection.of(selection_of(tag))
        return replace(self.request, cluster=cluster, snapshot=snapshot, selection=selection)

    def _targets(self, run: Execution) -> list[_SeriesTarget]:
        """Return the snapshot to test for each series: its newest backup that is not known to be damaged."""
        if is_out_of_reach(self.request.repository):
            # The repository is on a PVC, and cannot be listed here. The Job that mounts it chooses.
            return [_SeriesTarget(tag, LATEST) for tag in self.scheduled]
        targets = []
        for series in self._series(run):
            undamaged = [entry for entry in series if not entry.damaged and not entry.snapshot.is_rejected]
            newest = undamaged[0] if undamaged else series[0]
            target = _SeriesTarget(newest.snapshot.tags.selection, newest.snapshot.id)
            if target not in targets:
                targets.append(target)
        return targets

    def _series(self, run: Execution) -> list[rules.Series]:
        """Return the series of backups to test: one for the selection of each scheduled backup job.

        If no such job has a backup, the series are derived from the backups in the repository.
        """
        repository = run.repository(self.request.repository)
        cluster = self.cluster.cluster
        repository.prefetch("snapshots")
        repository.open()
        snapshots = repository.snapshots()
        now = run.clock.now()
        wanted = SnapshotFilter(type=SnapshotType.BACKUP, clusters=(cluster,))
        backups = [entry for entry in entries(snapshots, now) if wanted.matches(entry.snapshot)]
        to_test = []
        for tag in self.scheduled:
            if series := rules.newest_series(backups, tag, now):
                to_test.append(series)
            elif backups:
                # This does not fail the test: the backup job may be new, and it reports its own failures.
                name = rules.series_name(selection_of(tag))
                run.warn("verify.no_backup", f"the repository has no backup of {name} yet")
        if to_test:
            return to_test
        assessments = rules.assess_backups(backups, retirements(snapshots).get(str(cluster), {}), now, "")
        to_test = [assessment.series for assessment in assessments if assessment.series]
        if any(assessment.state is rules.BackupState.LATE for assessment in assessments):
            # The job of a late series may have continued with another selection and no recorded schedule.
            # So test the newest backup of all too.
            to_test.append([entry for entry in backups if entry.proven])
        return to_test


def _combine_outcomes(outcomes: Sequence[_SeriesOutcome]) -> VerifyData:
    """Return the worst result with the other results attached. If the worst is an error, raise it."""
    worst_first = sorted(outcomes, key=lambda outcome: _rank(outcome.result))
    worst = worst_first[0].result
    others = tuple(_series_data(outcome) for outcome in worst_first[1:])
    if isinstance(worst, VerifyData):
        return replace(worst, others=others)
    worst.message += "".join(f"; {other}" for other in others)
    raise worst


def _series_data(outcome: _SeriesOutcome) -> SeriesDrillData:
    target, result = outcome
    selection = selection_of(target.selection_tag)
    if isinstance(result, VerifyData):
        return SeriesDrillData(selection, result.snapshot, result.verdict, result.differences, error=None)
    return SeriesDrillData(selection, target.snapshot, verdict=None, differences=(), error=error_data(result))


def _rank(outcome: VerifyData | HastewardError) -> int:
    """Return a sort key, worst first: a backup that differs, a test that could not run, then a success."""
    if isinstance(outcome, HastewardError):
        return 1
    return 2 if outcome.status is ExitCode.OK else 0
