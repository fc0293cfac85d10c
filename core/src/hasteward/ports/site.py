"""Where a cluster runs: in Kubernetes, or on a host. That place keeps runs apart, and stores a journal."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import AbstractContextManager

    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.repair import RepairPlan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import PodRef


@dataclass(frozen=True, slots=True)
class JournalContent:
    """What is stored of a repair. `document` is JSON, which only core reads.

    `held` says why an undo has kept a fence. `resumed_by` is the last run that has taken the journal over.
    """

    document: str
    held: str = ""
    resumed_by: str = ""


class JournalConflict(Exception):
    """Another run has created, changed or removed the journal."""


class JournalStore(Protocol):
    """The place of one cluster's journal. What a method has written MUST outlast a kill of the process."""

    @property
    def name(self) -> str:
        """The journal's name in messages."""

    @property
    def kind(self) -> str:
        """What has that name, such as ``ConfigMap``."""

    @property
    def show_command(self) -> str:
        """The command that prints the journal."""

    @property
    def removal_advice(self) -> str:
        """How a person gives up a journal that no run can use, as a hint; "" if that is not advised."""

    def read(self, context: EngineContext) -> JournalContent | None:
        """Return the journal, or None if there is none. MUST raise if that is not known."""

    def create(self, context: EngineContext, content: JournalContent) -> None:
        """Store a new journal. Raises JournalConflict if there is one."""

    def replace(self, context: EngineContext, content: JournalContent) -> None:
        """Replace the journal. Raises JournalConflict if it is not what this store has last read or written.

        An earlier write of this store whose outcome an interruption has hidden MUST NOT count as a conflict.
        """

    def remove(self, context: EngineContext) -> None:
        """Delete the journal, if there is one."""


class PodHoldup(Protocol):
    """Why a pod does not start."""

    @property
    def text(self) -> str:
        """A clause that names the object at fault."""

    @property
    def evidence(self) -> tuple[str, ...]:
        """What Kubernetes has said, which may change with each attempt."""

    @property
    def remedy(self) -> str:
        """The commands that help, one on each line."""


class Site(Protocol):
    """What the pipelines need from the place where a cluster runs. A host has no pods."""

    def lock(self, context: EngineContext, cluster: ClusterRef) -> AbstractContextManager[Callable[[], None]]:
        """Keep other runs from the cluster. Yields a function that raises Refused once the lock is lost."""

    def journal(self, context: EngineContext, cluster: ClusterRef) -> JournalStore:
        """Return the place of the cluster's journal. MUST NOT read it."""

    def is_repair_interrupted(self, context: EngineContext, cluster: ClusterRef) -> bool:
        """Return whether the cluster has a journal whose runs are known to be dead."""

    def require_admission(self, context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
        """Raise if the site cannot carry the plan: a pod or PVC would not come, or a journal has no place."""

    def abandoned_helpers(self, context: EngineContext, cluster: ClusterRef) -> list[str]:
        """Return the names of the helper pods that dead runs have left on the cluster."""

    def end_helper(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        """Delete a helper pod, and wait until it is gone."""

    def holdup(self, context: EngineContext, pod: PodRef) -> PodHoldup | None:
        """Return the known cause that keeps a pod from starting. None also if a read fails."""
