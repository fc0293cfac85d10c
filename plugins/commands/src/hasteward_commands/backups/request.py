"""List the snapshots of a repository."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.domain.backups.history import open_gaps
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.listing import SnapshotFilter, SnapshotType, entries
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.backups.saved_logs import LogPeriodData, log_periods
from hasteward_commands.gap_output import GapData, gaps_data
from hasteward_commands.hold_output import HoldData, holds_data
from hasteward_commands.holds import Holds
from hasteward_monitoring.listing_cache import opened_listing

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class SnapshotData(Result):
    """A snapshot. It is `proven` if its manifest confirms its content. `size` is null if it was not recorded.

    `identity` are the identifiers of the cluster by kind, empty if they were not recorded. `verdict` is the
    result of the last drill (``verified``, ``sealed``, ``loads``, ``differs``) and `verdictTime` its time,
    null if there was none. `forecastSeconds` estimates the duration of a restore from earlier drills.

    `damaged` means that a check has found that it cannot be restored. `selection` is what it holds, empty if
    that is the whole cluster or was not recorded. If it is of an empty or much smaller successor of another
    cluster, `predecessor` is the id of the last backup of that one. `incomplete` are the databases in it that
    a restore or a migration was changing. A recovered snapshot is dated by its last commit, and `expires`.
    `branch` names the timeline or the GTIDs that the server was on, and is empty if that was not recorded.
    `holds` keep it from being pruned, even after it expires.
    A `suspect` snapshot is newer than damage that a check has found, and may need the damaged data too.
    """

    id: str
    time: datetime
    type: str
    engine: str
    namespace: str
    cluster: str
    path: str
    size: int | None
    proven: bool
    job: str
    run: str
    reason: str
    identity: dict[str, str]
    verdict: str | None
    verdict_time: datetime | None
    forecast_seconds: float | None
    damaged: bool = False
    selection: tuple[str, ...] = ()
    predecessor: str = ""
    incomplete: tuple[str, ...] = ()
    gaps: tuple[GapData, ...] = ()
    expires: datetime | None = None
    branch: str = ""
    holds: tuple[HoldData, ...] = ()
    suspect: bool = False


@dataclass(frozen=True, slots=True)
class BackupsData(Result):
    """All snapshots that match, newest first. `damageFound` is the time when a check found damage in the
    repository that is still there, else null. `openGaps` are the ids of the gaps that the newest backup of a
    series has, and nobody has accepted. `logs` are the saved logs of these clusters, and `pieces` is the
    number of snapshots with saved logs in the whole repository.
    """

    repository: str
    location: str
    backups: tuple[SnapshotData, ...]
    damage_found: datetime | None = None
    open_gaps: tuple[str, ...] = ()
    logs: tuple[LogPeriodData, ...] = ()
    pieces: int = 0

    @property
    def matches_nothing(self) -> bool:
        """Whether no backup matched the filter. The command line then suggests other backups."""
        return not self.backups


@dataclass(frozen=True, slots=True)
class BackupsRequest:
    """List the snapshots of a repository. An empty filter matches all."""

    command: ClassVar[str] = "get backups"
    repository: RepositoryRequest
    engine: str = ""
    namespace: str = ""
    cluster: str = ""
    type: str = ""

    def perform(self, run: Execution) -> BackupsData:
        """List the matching snapshots, including snapshots that other tools have made."""
        repository = run.repository(self.repository)
        snapshots = opened_listing(repository, self.repository.location)
        wanted = SnapshotFilter(self._engine(run), self.namespace, self.cluster, self.type)
        info = repository.open()
        damage = known_damage(snapshots)
        matching = [entry for entry in entries(snapshots, run.clock.now()) if wanted.matches(entry.snapshot)]
        holds = Holds(snapshots)
        rows = tuple(
            SnapshotData(
                id=entry.snapshot.id,
                time=entry.snapshot.time,
                type=entry.snapshot.tags.type,
                engine=entry.snapshot.tags.engine,
                namespace=entry.snapshot.tags.namespace,
                cluster=entry.snapshot.tags.cluster,
                path=entry.snapshot.path,
                size=entry.snapshot.size,
                proven=entry.proven,
                job=entry.snapshot.tags.job,
                run=entry.snapshot.tags.run,
                reason=entry.snapshot.tags.reason,
                identity=entry.snapshot.identifiers,
                verdict=entry.verdict.result if entry.verdict else None,
                verdict_time=entry.verdict.time if entry.verdict else None,
                forecast_seconds=None if entry.forecast is None else round(entry.forecast, 1),
                damaged=entry.damaged,
                suspect=entry.suspect and not entry.verified,
                selection=entry.snapshot.selection,
                predecessor=entry.predecessor.id if entry.predecessor else "",
                incomplete=entry.snapshot.incomplete,
                gaps=gaps_data(entry.gaps),
                expires=entry.snapshot.expires,
                branch=position.name if (position := BranchPosition.of(entry.snapshot.tags.branch)) else "",
                holds=holds_data(holds.in_force(entry.snapshot, run.clock.now())),
            )
            for entry in matching
        )
        still_open = tuple(gap.id for gap in open_gaps(matching))
        return BackupsData(
            info.id,
            info.location,
            rows,
            damage.found if damage else None,
            still_open,
            logs=log_periods(snapshots, matching, wanted),
            pieces=sum(snapshot.tags.type == SnapshotType.LOGS for snapshot in snapshots),
        )

    def _engine(self, run: Execution) -> str:
        """Return the engine filter in lower case, unless an installed engine has exactly the given name."""
        name = self.engine
        return name if name == name.lower() or name in run.plugins.engines else name.lower()
