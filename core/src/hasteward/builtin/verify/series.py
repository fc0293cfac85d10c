"""The work of a verify job: drill the newest backup of each series of a cluster.

``latest`` is what a restore would take, which may be an old backup that holds more than the scheduled ones.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar, cast

from hasteward.app.report import error_data
from hasteward.app.world import is_out_of_reach
from hasteward.builtin.fleet import rules
from hasteward.builtin.verify.request import SeriesDrillData, VerifyData, VerifyRequest
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.selection import Selection
from hasteward.domain.snapshot import SnapshotFilter, SnapshotType, entries
from hasteward.domain.tags import selection_of
from hasteward.pipelines.catalog import LATEST

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.request import ClusterRequest

#: the `selection` tag of a series, and the snapshot to drill
_Target = tuple[str, str]


@dataclass(frozen=True, slots=True)
class VerifyEachSeries:
    """`scheduled` has the `selection` tag of each backup job, with the engine's options that it sets.
    Without any, the schedules that the backups record count. If a series has the tag `only`, the others are
    left out.
    """

    command: ClassVar[str] = "verify"
    request: VerifyRequest
    scheduled: Mapping[str, Mapping[str, Value]]
    only: str | None = None

    @property
    def cluster(self) -> ClusterRequest:
        """For observers."""
        return self.request.cluster

    def perform(self, run: Execution) -> VerifyData:
        """Drill all of them, and end as the worst has."""
        run.engine(self.cluster, Capability.DRILL)
        targets = self._targets(run)
        targets = [target for target in targets if target[0] == self.only] or targets
        if not targets:
            return cast("VerifyData", run.perform(self.request))
        outcomes: list[tuple[_Target, VerifyData | HastewardError]] = []
        for target in targets:
            try:
                outcomes.append((target, run.perform(self._request_for(*target))))
            except HastewardError as error:
                if error.exit_code == ExitCode.INTERRUPTED:
                    raise
                outcomes.append((target, error))
        return _joined(outcomes)

    def _request_for(self, tag: str, snapshot: str) -> VerifyRequest:
        cluster = replace(self.cluster, options={**self.cluster.options, **self.scheduled.get(tag, {})})
        selection = Selection.of(selection_of(tag))
        return replace(self.request, cluster=cluster, snapshot=snapshot, selection=selection)

    def _targets(self, run: Execution) -> list[_Target]:
        if is_out_of_reach(self.request.repository):
            # the claim's Job chooses; it may be of a release that knows no other way
            return [(tag, LATEST) for tag in self.scheduled]
        # damage that is known needs no drill
        newest = (
            next((entry for entry in series if not entry.damaged), series[0]).snapshot
            for series in self._series(run)
        )
        return list(dict.fromkeys((snapshot.tags.selection, snapshot.id) for snapshot in newest))

    def _series(self, run: Execution) -> list[rules.Series]:
        repository, cluster = run.repository(self.request.repository), self.cluster.cluster
        repository.prefetch("snapshots")
        repository.open()
        snapshots, now = repository.snapshots(), run.clock.now()
        wanted = SnapshotFilter(type=SnapshotType.BACKUP, clusters=(cluster,))
        backups = [entry for entry in entries(snapshots, now) if wanted.matches(entry.snapshot)]
        found = []
        for tag in self.scheduled:
            if series := rules.newest_series(backups, tag, now):
                found.append(series)
            elif backups:
                # no failure of the drill: the backup job may be new, and answers for itself
                name = rules.series_name(selection_of(tag))
                run.warn("verify.no_backup", f"the repository has no backup of {name} yet")
        if found:
            return found
        judged = rules.judge(backups, rules.retirements(snapshots).get(str(cluster), {}), now, "")
        found = [judgement.series for judgement in judged if judgement.series]
        if any(judgement.state is rules.BackupState.LATE for judgement in judged):
            # its job may go on with another selection, and without a recorded schedule
            found.append([entry for entry in backups if entry.proven])
        return found


def _joined(outcomes: Sequence[tuple[_Target, VerifyData | HastewardError]]) -> VerifyData:
    (_, worst), *rest = sorted(outcomes, key=lambda row: _rank(row[1]))
    others = tuple(
        SeriesDrillData(selection_of(tag), outcome.snapshot, outcome.verdict, outcome.differences, None)
        if isinstance(outcome, VerifyData)
        else SeriesDrillData(selection_of(tag), snapshot, None, (), error_data(outcome))
        for (tag, snapshot), outcome in rest
    )
    if isinstance(worst, VerifyData):
        return replace(worst, others=others)
    worst.message += "".join(f"; {other}" for other in others)
    raise worst


def _rank(outcome: VerifyData | HastewardError) -> int:
    """A backup that differs is worse than one that could not be tried."""
    if isinstance(outcome, HastewardError):
        return 1
    return 2 if outcome.status is ExitCode.OK else 0
