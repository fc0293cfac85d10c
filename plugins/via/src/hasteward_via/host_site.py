"""A host behind the port `Site`."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.domain.errors import Refused
from hasteward.domain.lock_holder import work_words
from hasteward.ports.host import HostRef
from hasteward.ports.optional import provides

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.repair import RepairPlan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import PodRef
    from hasteward.ports.site import JournalStore
    from hasteward_via.journal_files import JournalFiles


class HostSite:
    """Implements `hasteward.ports.site.Site`."""

    @contextmanager
    def lock(self, context: EngineContext, cluster: ClusterRef) -> Iterator[Callable[[], None]]:
        """Hold a lock on this machine.

        It cannot see runs that reach the target in another way, so engines add a lock at the target
        (`EngineInfo.locks`).
        """
        run = context.run
        holder = f"run={run.id} {work_words(run.command, run.started)}"
        with _locked(context, cluster, replace(context.via or HostRef(), holder=holder)):
            yield lambda: None  # unlike a Lease, the lock cannot expire

    def journal(self, context: EngineContext, cluster: ClusterRef) -> JournalStore:
        """Return the journal's file."""
        from hasteward_via.journal import FileStore

        return FileStore(_journal_files(context), cluster)

    def is_repair_interrupted(self, context: EngineContext, cluster: ClusterRef) -> bool:
        """Return whether there is a journal while no run has the host to itself, as a live repair does.

        The test takes the lock for a moment, as a reader, so a backup neither hides the answer nor is
        disturbed. Raises if the journal or the lock cannot be read.
        """
        if not _has_open_journal(context, cluster):
            return False
        # Without the state folder, our locks would be in a temporary one, where the repair has none.
        _journal_files(context).require_writable()
        try:
            with _locked(context, cluster, replace(context.via or HostRef(), reader=f"journal of {cluster}")):
                # Read again: a run that has just ended has removed its journal before it released the lock.
                return _has_open_journal(context, cluster)
        except Refused as error:
            if error.code != "lock.held":
                raise
            return False

    def require_admission(self, context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
        """Raise DependencyError if the plan's journal could not be written."""
        del cluster
        if plan.treatments:
            _journal_files(context).require_writable()

    def abandoned_helpers(self, context: EngineContext, cluster: ClusterRef) -> list[str]:
        """Return no names: a host has no pods."""
        del context, cluster
        return []

    def end_helper(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        """Do nothing: a host has no pods."""

    def holdup(self, context: EngineContext, pod: PodRef) -> None:
        """Return None: a host has no pods."""


@contextmanager
def _locked(context: EngineContext, cluster: ClusterRef, host: HostRef) -> Iterator[None]:
    """Hold the host's lock. Prefixes that differ only in a password share a journal, and so a second lock."""
    with ExitStack() as locks:
        locks.enter_context(context.host.lock(host))
        if host.shown_prefix != host.prefix:
            any_password = replace(host, prefix=(*host.shown_prefix, str(cluster)), name=str(host))
            locks.enter_context(context.host.lock(any_password))
        yield


def _journal_files(context: EngineContext) -> JournalFiles:
    from hasteward.app.state import state_folder
    from hasteward_via.journal_files import HostWithJournalFiles, JournalFolder

    if provides(context.host, HostWithJournalFiles):
        return context.host.journal_files
    return JournalFolder(state_folder("journals"))


def _has_open_journal(context: EngineContext, cluster: ClusterRef) -> bool:
    """Return whether there is a journal, unless its run has ended and only postponed some acts."""
    from hasteward.pipelines.common.journal import has_only_postponed, load_journal

    journal = load_journal(context, cluster)
    return journal is not None and not has_only_postponed(journal.records)
