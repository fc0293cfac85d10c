"""The requests of ``get kept`` and ``discard``, and their results."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app import rights
from hasteward.app.document import Result
from hasteward.app.results import ClusterData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.kept import KeptData, KeptKind, Unwanted
from hasteward.pipelines.kept import discard, list_kept
from hasteward.ports.request import ClusterRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class KeptRow(Result):
    """Data that `run` has left at `time`; `of` says whose it is. `size` is in bytes. What is not known is
    null.
    """

    name: str
    of: str
    kind: KeptKind
    run: str
    time: datetime | None
    age_seconds: int | None
    size: int | None


def _rows(kept: Iterable[KeptData], now: datetime) -> tuple[KeptRow, ...]:
    return tuple(
        KeptRow(data.name, data.of, data.kind, data.run, data.time, data.age(now), data.size) for data in kept
    )


@dataclass(frozen=True, slots=True)
class KeptListData(Result):
    """What restores have left in the cluster, oldest first."""

    cluster: ClusterData
    kept: tuple[KeptRow, ...]


@dataclass(frozen=True, slots=True)
class DiscardData(Result):
    """`kept` is what was discarded, or would be in a dry run."""

    cluster: ClusterData
    kept: tuple[KeptRow, ...]
    dry_run: bool
    plan: PlanData | None


@dataclass(frozen=True, slots=True)
class KeptRequest:
    """List what restores have left in a cluster."""

    command: ClassVar[str] = "get kept"
    cluster: ClusterRequest

    def perform(self, run: Execution) -> KeptListData:
        """Ask the engine."""
        engine, cluster = run.engine(self.cluster), self.cluster.cluster
        context = run.context(self.cluster)
        if context.via is None:
            rights.connect(context.kubernetes, cluster.namespace)
        return KeptListData(
            ClusterData.of(cluster), _rows(list_kept(engine, context, cluster), run.clock.now())
        )


@dataclass(frozen=True, slots=True)
class DiscardRequest:
    """Remove what restores have left in a cluster."""

    command: ClassVar[str] = "discard"
    cluster: ClusterRequest
    unwanted: Unwanted = field(default_factory=Unwanted)

    def perform(self, run: Execution) -> DiscardData:
        """Remove it. Raises Refused unless the plan is confirmed."""
        engine, cluster = run.engine(self.cluster), self.cluster.cluster
        rights.require(run, self.cluster, engine, Capability.RESTORE)
        chosen = discard(engine, run.context(self.cluster), cluster, self.unwanted)
        return DiscardData(
            ClusterData.of(cluster), _rows(chosen, run.clock.now()), run.dry_run, run.recorder.plan
        )
