"""The hooks of an engine: `triage`, `dump`, `restore` and `heal`, then the optional ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs.markers import hookspec
from hasteward.hookspecs.plugin import PluginSpec

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import AbstractContextManager
    from datetime import datetime

    from hasteward import (
        CompareOptions,
        DrillOptions,
        KeptData,
        LoggedChange,
        PlannedRecovery,
        RecoveryOptions,
        RecoveryWindow,
        RowComparison,
        ScratchServer,
    )
    from hasteward.domain.backups.contents import Contents
    from hasteward.domain.capability import DumpLayout, EngineInfo
    from hasteward.domain.check import Check
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.hosts.container import Container, ContainerUse
    from hasteward.domain.option import Value
    from hasteward.domain.reading import Reading
    from hasteward.domain.recovery.survival import LiveData
    from hasteward.domain.repair import RepairPlan, Target
    from hasteward.domain.report import TriageReport
    from hasteward.domain.snapshots.identity import Identity
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.domain.snapshots.selection import Selection
    from hasteward.ports.context import (
        Captures,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        HealRequest,
        NativeOutcome,
        PutBack,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
    )
    from hasteward.ports.discovery import FoundCluster, LocalCluster
    from hasteward.ports.logs import LogSource, SavedChain


class EngineSpec(PluginSpec):
    """Hooks of an engine. Only `info` is required: core reports any other missing hook as unsupported."""

    # The four main hooks

    @hookspec
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Report the cluster's health, with the evidence.

        MUST NOT change anything: it reads through the API and exec. A read that fails is `Unread`, and can
        only make the health undeterminable. ``context.depth`` limits what it may do: plain triage creates
        nothing; a deep one may run read-only helper pods on volumes that no pod uses. If the engine supports
        `plan`, the report MUST contain what the gates of a repair check: `ordinal`, `remediation`, `reason`
        and `branch` of every assessment, and `newest`, `primaries` and `donors`. Raises InvalidInput if the
        cluster does not exist.
        """
        raise NotImplementedError

    @hookspec
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Write a complete dump to `sink` and return its proof.

        MUST call ``context.approve(plan)`` before the first byte, and return a proof with
        ``planned_only=True`` if the answer is False. MUST NOT write to any file system in the pod. Every
        section MUST be proven before the hook returns (digest computed next to the database, exit status, end
        marker); if one is not, the hook raises. After SourceLost, core drops what was written and calls the
        hook again with a new sink, unless the user has named the member. A connection that ends in a table
        SHOULD raise ConnectionLost: such a backup is retried, until it is lost at the same table again.
        """
        raise NotImplementedError

    @hookspec
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Replace the cluster's data with the data of `source`, and keep the replaced data.

        MUST check every gate and then call ``context.approve(plan)`` before it changes anything. The live
        data MUST be replaced in one atomic step, after the digests of all sections were compared in the pod.
        If the process is killed at any point, either the old or the new data MUST be live, and the next
        restore removes what is left over. In the plan's `gives_up`, what differs from one run to the next (a
        size, the name of the kept data) follows an opening parenthesis; ``--confirm`` is bound to the rest.

        An engine that cannot replace the data atomically MUST say so in the plan, and SHOULD call
        ``context.save_live_data()`` first. If `options` name a database that the engine cannot restore by
        itself, it MUST raise InvalidInput. Core does that for a hook that takes no `options`.

        Others act after a kill, and while the plan waits for its confirmation. So look again before anything
        is dropped, and drop only what has a name of ours. What has a user's name is the user's, also if a
        killed restore made it: it is replaced only by a plan that gives it up, and then kept. Every restore
        SHOULD be recorded at its target, with `Restores` and `Plan.after`.
        """
        raise NotImplementedError

    @hookspec
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Execute the acts in ``order.journal``, or undo them. `hasteward.walk` does this, given a handler
        for each kind of act.

        A process that is dead may have begun an act already, so every act MUST be idempotent. Before an act
        that destroys data, the engine MUST check that the preconditions still hold and MUST call
        ``context.check_lease()``. Let errors propagate: core reports what remains to be done.
        """
        raise NotImplementedError

    # Describing the engine

    @hookspec
    def info(self) -> EngineInfo:
        """Describe the engine: its name, the rights it needs, and how it stores dumps. MUST be cheap and MUST
        NOT connect to anything.
        """
        raise NotImplementedError

    @hookspec
    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """File name and format of a dump, if they depend on the options. Otherwise core takes them from
        `info`.

        MUST NOT connect to anything. Raises InvalidInput if the options leave the format open.
        """
        raise NotImplementedError

    # Optional: planning a repair, and saving what it overwrites

    @hookspec
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan the acts that repair `targets`, the members that have passed all gates.

        MUST NOT change anything. Everything it needs is in `report`; `report.evidence` is what the engine's
        own `triage` put there. Every act is declared reversible or forward-only. If a target has `capture`
        set, there MUST be an act of kind ``capture`` after the act that proves the member's server stopped,
        and before any forward-only act.
        """
        raise NotImplementedError

    @hookspec
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan how to stop the members whose data can be read only while their server is down
        (``--deep=stop``). `report` is the result of a deep triage.

        MUST NOT change anything. Every act MUST be reversible: core calls `heal` to stop the members,
        `triage` to read their data, and `heal` again to undo the acts. MUST NOT stop the primary. Returns a
        plan without treatments if there is no member to stop, and raises Refused if stopping one would be
        unsafe.
        """
        raise NotImplementedError

    @hookspec
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of one member whose server is not running, with `captures`. `instance` is its
        ordinal.

        Core calls it if `dump` was asked for this member and raised an error with the code
        ``dump.member_unread``: a server that is down cannot be dumped, but may hold commits that no other
        member has. MUST call ``context.approve(plan)`` first and save nothing if the answer is False. MUST
        NOT stop a server or change the files. MUST raise with the code ``capture.running`` if a server is
        using the files, and with ``capture.moved`` if one has used them in the meantime.
        """
        raise NotImplementedError

    @hookspec
    def extract(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink
    ) -> DumpProof:
        """Make a dump, like `dump` does, from the files of a member that a repair has captured.

        `source` is a proven capture, in the format of `EngineInfo.capture`. MUST call
        ``context.approve(plan)`` before it creates anything, and return ``planned_only=True`` if the answer
        is False. It starts a temporary scratch server on the files, which MUST NOT connect to anything (no
        archiving, replication or scheduled jobs), MUST NOT be reachable by the database's clients, and MUST
        be removed in every case. The members of the cluster are not touched. Sections are proven as in
        `dump`.
        """
        raise NotImplementedError

    # Optional: finding and checking clusters

    @hookspec
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity | None:
        """Return identifiers that only this cluster has, and whether its server holds user data.

        Names do not identify a cluster: two clusters can have the same name and back up to the same
        repository. Core stores the identifiers with every snapshot, and `latest` then means the newest
        snapshot of this cluster. An identifier MUST be the same on every member, MUST NOT change as long as
        the data exists, and MUST NOT occur in another cluster. Return two kinds if you can: one that matches
        is enough. If the history can fork at a failover, also return the server's `BranchPosition`, so that
        the backups of an old primary cannot displace those of the new one.

        After a break in the logs, or if positions disagree, core needs evidence that the server still has the
        saved data. An engine with a position or with logs SHOULD therefore give `Identity.boot` and
        `BranchPosition.writes`, and one with logs also `Identity.origins`.

        MUST NOT change anything or need more privileges than `dump` and `restore`. Leave out identifiers that
        cannot be read. If the server does not answer, `data` MUST be Unread, never Known(False). Data that an
        earlier restore kept or loaded only in part is not user data. Return None if nothing tells this
        cluster from others. Optional: without this hook, `latest` means the newest snapshot with the
        cluster's name.
        """
        raise NotImplementedError

    @hookspec
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List the clusters of this engine in `namespace`, or in all namespaces if it is "".

        ``hasteward get status`` triages all of them, and ``hasteward doctor`` runs `checks` on them. MUST NOT
        change anything. An empty result means that no cluster exists, so a list that could not be read MUST
        be Unread, or Forbidden if the right is missing; `list_clusters` does this. Optional: without this
        hook, users have to name their clusters.
        """
        raise NotImplementedError

    @hookspec
    def survey(self, directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
        """List the servers of this engine that run on this machine: for ``hasteward config init``, and to
        name those that no backup covers. MUST be cheap.

        `directories` are those that the user wants backed up; an engine that saves directories lists them
        too. MUST NOT change anything or log in: core calls `checks` on each. Optional.
        """
        raise NotImplementedError

    @hookspec
    def in_container(self, container: Container) -> ContainerUse | None:
        """Say how to back up a container of Docker or podman through ``--via``; None if it holds nothing for
        this engine. Core asks about every container, and uses those that have opted in by their label.

        MUST NOT connect to anything. Labels are data: none may become a command, or a path or address on this
        machine. Raises InvalidInput for one that is wrong. Optional.
        """
        raise NotImplementedError

    @hookspec
    def skip_reason(self, context: EngineContext, cluster: ClusterRef) -> str | None:
        """Return why this machine leaves the cluster's jobs to another one, or None to run them.

        Core asks before each job of the configuration file. An example is ``shop is a standby of db2:5432``.
        A skipped job is neither a success nor a failure: ``get status`` goes by the repository. MUST NOT
        change anything, and MUST return None unless the user has asked for skipping. If the hook raises, the
        job runs. Optional.
        """
        raise NotImplementedError

    @hookspec
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check that everything needed to back up, restore and repair the cluster is in place.

        ``hasteward doctor`` prints the result. Examples: the database's operator, Secrets, programs in the
        pods, free space, settings that would prevent a repair. Whether the cluster is healthy is the job of
        `triage`. MUST NOT change anything or need more privileges than `triage` and `dump`. A check that
        could not be made MUST be `CheckStatus.SKIPPED`, with the reason. Optional.
        """
        raise NotImplementedError

    # Optional: the database's own backups, and point-in-time recovery

    @hookspec
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """Have the database's own operator make a backup, as the cluster's resource configures it, and wait
        for it. Without an operator, the database's own backup program takes its place.

        MUST refuse a cluster that has no backup configured, then call ``context.approve(plan)`` before it
        creates anything. MUST NOT return before the operator reports the backup as completed; if it failed,
        raise RunFailed with the operator's message. The object that requests the backup stays in any case, so
        every error after its creation MUST name it. Nothing is written to the restic repository.
        """
        raise NotImplementedError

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
    def later_commits(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        logs: SavedChain,
        backup: RestoreSource | None,
        selection: Selection,
    ) -> bool:
        """Return whether the server replaces the one that wrote the saved `logs`, and can get more from them.

        That is so if it can replay them, and they have a commit after `backup` in a database of `selection`
        in which the server has no data. A plain restore then refuses. `backup` is None if it is older than
        the logs, or of another server.

        MUST NOT change anything. Optional: without it, any later logs count if the server is empty.
        """
        raise NotImplementedError

    @hookspec
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> LogSource:
        """List the log files of one server, so that ``hasteward backup --method logs`` can save what is new.

        This is for logs that `recover` can replay onto a dump. `member` is the member whose log was saved or
        dumped last, or "". If it is gone for good, return the log of another one; if it may be back soon,
        raise. MUST NOT change anything, take a lock or need more privileges than `dump` and reading the log.
        Raises Refused with the code ``recovery.off`` or ``recovery.log_filtered`` if the server does not log
        every change. An engine with the hook `layout` also sets `DumpLayout.saves_logs`. Optional.
        """
        raise NotImplementedError

    # Optional: testing and reading a backup

    @hookspec
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Start an empty scratch server of the same version as the dumped one; remove it when the context
        ends.

        ``hasteward verify`` restores a snapshot into it, dumps it again and compares the two dumps. MUST call
        ``context.approve(plan)`` before it creates anything, and yield None if the answer is False. The
        server MUST NOT be reachable by others or do anything by itself (events, jobs, subscriptions,
        archiving). If it runs in a pod, the engine MUST prove, before it loads any data, that the pod cannot
        reach the source cluster. Server and data MUST be removed in every case. `on_this_machine` and
        `in_a_pod` do all of this. The members of the cluster are not touched; about them, only the API is
        read. Optional.
        """
        raise NotImplementedError

    @hookspec
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """Write the file that ``hasteward export`` gives, if that is not the stored bytes as they are.

        Return False, with nothing written, for the stored bytes. MUST NOT connect to the cluster, and MUST
        read every section that it uses to its end, which checks it. Raises InvalidInput if the backup lacks
        what `options` name. Optional.
        """
        raise NotImplementedError

    @hookspec
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """List what a backup has at `place`, the arguments of ``hasteward ls``: one level, or all below it if
        `recursive`. If it has nothing there, leave that item out.

        MUST NOT connect to anything, and MUST NOT give out what a table or a file contains. It need not read
        a section to its end. Optional: without this hook, or after None, the sections are listed.
        """
        raise NotImplementedError

    @hookspec
    def compare_live(self, context: EngineContext, cluster: ClusterRef, source: RestoreSource) -> LiveData:
        """Return which databases, tables or files of a backup the live cluster lacks.

        After a loss, ``config init`` suggests no restore for a server that has its data. MUST only read, with
        the privileges of `dump`, and MUST raise if the server cannot be read. It need not compare rows.
        Optional: without this hook, `identify` tells whether the server holds data.
        """
        raise NotImplementedError

    @hookspec
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare the rows of a database in `source` with the live data or with a second backup, for
        ``hasteward diff --rows``.

        MUST only read the live server, with the privileges of `dump`, and MUST NOT execute anything from a
        snapshot there. With `CompareOptions.against` it MUST NOT connect to anything. The content of a row
        goes only into `CompareOptions.script`, and into private temporary files that do not outlast a kill.
        The script MUST NOT delete, MUST apply wholly or not at all, and MUST stop if a row has changed since
        the comparison. A table that cannot be compared gets a note, and the others are still compared. Raises
        InvalidInput for a name that does not exist.

        It is called if the layout has `Feature.TABLE`. So that it can reuse `dump`, its context approves
        every plan, turns a `Gap` into a warning, drops warnings whose code begins with ``dump.``, and shows
        only the phases ``read`` and ``compare``. Optional.
        """
        raise NotImplementedError

    # Optional: undoing a restore, and the data that it has kept

    @hookspec
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo a restore: make the data that it replaced live again, and keep the data that it loaded.

        `run` is the restore to undo, or "" for the last one (`Restores.to_undo`). The process that made the
        restore may be dead, so everything needed MUST be read from what it left in the database or beside it.
        If it died before its data was live, remove that data; if it died while it switched, complete or
        revert the switch first. MUST call ``context.approve(plan)`` before it changes anything, and MUST keep
        the data that it takes out of service. Raises Refused if kept data is missing, or if the live data is
        not what that restore loaded. Returns an empty `PutBack` if `run` is "" and there is nothing to undo.
        MUST be safe to repeat after a kill. The plan's title names the run that is undone, and nothing that
        differs from one call to the next: ``--confirm`` is bound to it.

        So that an undo goes back through the tries of an interrupted restore, an engine SHOULD record
        `Restores.ended`, set `Plan.earlier`, and undo `Restores.remaining_try` in place of `run`.
        """
        raise NotImplementedError

    @hookspec
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List what restores and undos have left in the cluster, for ``hasteward get kept``.

        MUST NOT change anything or need more privileges than `restore`. MUST raise if the list cannot be
        read. Optional.
        """
        raise NotImplementedError

    @hookspec
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Report which of the replaced data in `chosen` is open, or was written to after it was set aside.

        Returns a reason by name, such as "it is open in sqlite3 (process 812)". ``hasteward discard`` asks
        before and after its plan is confirmed, and skips that data unless it is forced. MUST NOT change
        anything, and MUST NOT report data that was merely read. If a check fails, that
        is a reason too. Optional.
        """
        raise NotImplementedError

    @hookspec
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Remove `chosen`, which `kept` has listed; of `KeptKind.INCOMPLETE` data only the mark.

        Core has had the plan confirmed, and holds the Lease. MUST list again, with the lock of the target,
        and pass that to `require_listed`; MUST refuse what an interrupted swap still needs, and call
        ``context.check_lease()`` before each removal. If it is killed, `put_back` MUST NOT take the remains
        for whole, and `kept` MUST still list them. Optional.
        """
        raise NotImplementedError
