"""The hooks of point-in-time recovery."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import EngineHooks, hookspec

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from hasteward.cli.inputs import Inputs
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.context import (
        EngineContext,
    )
    from hasteward.ports.logs import LogSource
    from hasteward_pitr.log_setup import LogJob
    from hasteward_pitr.port import LoggedChange, PlannedRecovery, RecoveryOptions, RecoveryWindow


class RecoveryEngineHooks(EngineHooks):
    """Hooks by which an engine saves logs, and recovers to a point in time."""

    @hookspec
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan how a scratch server gets the data of a past moment, from the logs that the database keeps.

        The hook itself MUST NOT change anything. Its `start` runs without the cluster's Lease, and MUST NOT
        change the cluster's data. The server MUST NOT touch anything outside itself (archiving, replication,
        subscriptions, events, jobs, paths). Unless it is kept, it MUST be removed at the end, or after a kill
        by the next recovery. Both raise Refused if the logs do not lead to exactly that moment, and core then
        names the nearest backup; Untried if the server's surroundings are at fault. A refusal that would stop
        any restore has a code that begins with ``restore.``, and names no backup. Optional.
        """
        raise NotImplementedError

    @hookspec
    def recovery_window(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> RecoveryWindow | None:
        """Say from when to when `recover` can work, for ``hasteward triage``, ``doctor`` and ``get status``.

        MUST NOT change anything, and MUST be quick: it need not read the logs. Return None if this kind of
        data has no logs. Raise Refused if there is no window, with what to do as the hint; its code is
        ``recovery.off`` if the logs are not switched on. Optional.
        """
        raise NotImplementedError

    @hookspec
    def changes(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        since: datetime,
        rows: int,
        *,
        options: RecoveryOptions | None = None,
    ) -> tuple[LoggedChange, ...]:
        """List the transactions `since` then that dropped or truncated something, or updated or deleted at
        least so many `rows` of a table, oldest first. `recover` MUST take their ids. `options` give access
        to the saved logs.

        MUST NOT change anything, and MUST NOT give out the content of a row. Optional.
        """
        raise NotImplementedError

    @hookspec
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> LogSource:
        """List the log files of one server, so that ``hasteward backup --method logs`` can save what is new.

        `recover` replays these logs onto a dump, or onto a base backup. `member` is the member whose log was
        saved or dumped last, or "". If it is gone for good, return the log of another one; if it may be back
        soon, raise. MUST NOT change anything, take a lock or need more privileges than `dump` and reading the
        log. Raises Refused with the code ``recovery.off`` or ``recovery.log_filtered`` if the server does not
        log every change. An engine with the hook `layout` also sets `DumpLayout.saves_logs`. Optional.
        """
        raise NotImplementedError


class RecoveryHooks:
    """The hook by which a plugin names its jobs that save logs."""

    @hookspec
    def log_jobs(self, inputs: Inputs) -> Sequence[LogJob]:
        """Return the jobs of this machine that save logs, so that ``doctor`` checks what they need.

        It MUST NOT ask a database, nor raise for an invalid job.
        """
        raise NotImplementedError
