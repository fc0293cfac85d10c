"""The checks that a backup puts off, so that the server is asked while restic opens the repository."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed
from hasteward.domain.events import StepDone
from hasteward.domain.snapshots.relation import has_changed
from hasteward.pipelines.snapshots.hold import must_wait
from hasteward.pipelines.snapshots.ownership import LONG_WAIT_SECONDS, read_identity
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository


class RepositoryBusy(Exception):
    """Opening the repository has shown that another command needs it to itself."""


class BackupStart:
    """One attempt at a backup, from reading the cluster's `identity` until the dump starts."""

    def __init__(
        self,
        engine: Engine,
        context: EngineContext,
        cluster: ClusterRef,
        repository: Repository,
        *,
        is_open: bool = False,
    ) -> None:
        """Ask for the cluster's identity. With `is_open`, an earlier attempt has checked the repository."""
        self._engine = engine
        self._context = context
        self._cluster = cluster
        self._repository = repository
        self._is_open = is_open
        self.identity = read_identity(engine, context, cluster)
        self._identified_at = context.clock.monotonic()

    def before_plan(self) -> None:
        """Raise unless the repository opens and is the expected one. Raise RepositoryBusy during a prune."""
        if self._is_open:
            return
        info = self._repository.open()
        self._is_open = True
        text = f"repository {info.id[:10]} at {info.location} is open"
        self._context.reporter.emit(StepDone("repository", text, routine=True))
        if must_wait(self._repository):
            raise RepositoryBusy

    def before_dump(self) -> None:
        """After a long wait, raise if the snapshot's tags no longer describe the cluster."""
        if self._context.clock.monotonic() - self._identified_at <= LONG_WAIT_SECONDS:
            return
        current = read_identity(self._engine, self._context, self._cluster)
        if self.identity and current and has_changed(self.identity, current):
            raise RunFailed(
                f"{self._cluster} was replaced, filled or failed over while the backup waited to start;"
                " nothing was saved",
                hint="run the same command again",
                code="backup.cluster_changed",
            )
