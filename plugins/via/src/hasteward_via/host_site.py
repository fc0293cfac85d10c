"""A host behind the port `Site`."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.domain.errors import InvalidInput
from hasteward.domain.lock_holder import work_words
from hasteward.ports.host import HostRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.repair import RepairPlan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import PodRef
    from hasteward.ports.site import JournalStore


class HostSite:
    """Implements `hasteward.ports.site.Site`."""

    @contextmanager
    def lock(self, context: EngineContext, cluster: ClusterRef) -> Iterator[Callable[[], None]]:
        """Hold a lock on this machine.

        It cannot see runs that reach the target in another way, so engines add a lock at the target
        (`EngineInfo.locks`).
        """
        del cluster
        run = context.run
        holder = f"run={run.id} {work_words(run.command, run.started)}"
        with context.host.lock(replace(context.via or HostRef(), holder=holder)):
            yield lambda: None  # unlike a Lease, the lock cannot expire

    def journal(self, context: EngineContext, cluster: ClusterRef) -> JournalStore:
        """Raise InvalidInput."""
        del context, cluster
        raise InvalidInput(
            "a repair stores its journal in Kubernetes, so it does not work with --via",
            hint="omit --via; backup and restore support it",
            code="via.no_journal",
        )

    def is_repair_interrupted(self, context: EngineContext, cluster: ClusterRef) -> bool:
        """Return False."""
        del context, cluster
        return False

    def require_admission(self, context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
        """Do nothing: a host has no admission."""

    def abandoned_helpers(self, context: EngineContext, cluster: ClusterRef) -> list[str]:
        """Return no names: a host has no pods."""
        del context, cluster
        return []

    def end_helper(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        """Do nothing: a host has no pods."""

    def holdup(self, context: EngineContext, pod: PodRef) -> None:
        """Return None: a host has no pods."""
