"""The requests of ``get kept`` and ``discard``, and their results."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode
from hasteward.ports.request import ClusterRequest
from hasteward_commands import permissions
from hasteward_commands.kept.pipeline import discard, list_kept
from hasteward_kit.domain.kept_data import KeptData, KeptKind, Unwanted, still_in_use

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class KeptRow(Result):
    """Data that the run `run` has set aside at `time`.

    `of` names the data that it came from. `size` is in bytes. Unknown values are null. `way_back` is the
    command that makes the data live again, if `undo` cannot. `caution` is a reason why `discard` removes it
    only if it is named.
    """

    name: str
    of: str
    kind: KeptKind
    run: str
    time: datetime | None
    age_seconds: int | None
    size: int | None
    way_back: str = ""
    caution: str = ""


def _rows(kept: Iterable[KeptData], now: datetime) -> tuple[KeptRow, ...]:
    return tuple(
        KeptRow(
            data.name,
            data.of,
            data.kind,
            data.run,
            data.time,
            data.age(now),
            data.size,
            data.way_back,
            data.caution,
        )
        for data in kept
    )


@dataclass(frozen=True, slots=True)
class KeptListData(Result):
    """What restores have left in the cluster, oldest first."""

    cluster: ClusterData
    kept: tuple[KeptRow, ...]


@dataclass(frozen=True, slots=True)
class SkippedRow(Result):
    """Kept data that was not discarded, because it is open, was written to, or has to be named."""

    name: str
    reason: str


@dataclass(frozen=True, slots=True)
class DiscardData(Result):
    """The result of `discard`. `kept` lists the data that was discarded, or would be in a dry run."""

    cluster: ClusterData
    kept: tuple[KeptRow, ...]
    dry_run: bool
    plan: PlanData | None
    skipped: tuple[SkippedRow, ...] = ()

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if some data was skipped."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """An error for each skipped item. A dry run has none, because its plan gives the reasons."""
        if self.dry_run:
            return ()
        return tuple(error_data(still_in_use({row.name: row.reason})) for row in self.skipped)


@dataclass(frozen=True, slots=True)
class KeptRequest:
    """List what restores have left in a cluster."""

    command: ClassVar[str] = "get kept"
    cluster: ClusterRequest

    def perform(self, run: Execution) -> KeptListData:
        """Ask the engine for the data that restores have kept in the cluster."""
        engine = run.engine(self.cluster)
        cluster = self.cluster.cluster
        context = run.context(self.cluster)
        if context.via is None:
            permissions.connect(context.kubernetes, cluster.namespace)
        return KeptListData(
            ClusterData.of(cluster), _rows(list_kept(engine, context, cluster), run.clock.now())
        )


@dataclass(frozen=True, slots=True)
class DiscardRequest:
    """Remove what restores have left in a cluster; with `force`, also what is open or was written to."""

    command: ClassVar[str] = "discard"
    cluster: ClusterRequest
    unwanted: Unwanted = field(default_factory=Unwanted)
    force: bool = False

    def perform(self, run: Execution) -> DiscardData:
        """Remove the selected kept data. Raises Refused unless the plan is confirmed."""
        engine = run.engine(self.cluster)
        cluster = self.cluster.cluster
        permissions.require(run, self.cluster, engine, Capability.RESTORE)
        result = discard(engine, run.context(self.cluster), cluster, self.unwanted, force=self.force)
        skipped = tuple(SkippedRow(name, reason) for name, reason in result.skipped.items())
        return DiscardData(
            ClusterData.of(cluster),
            _rows(result.removed, run.clock.now()),
            run.dry_run,
            run.recorder.plan,
            skipped,
        )
