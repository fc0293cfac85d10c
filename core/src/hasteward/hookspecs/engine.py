"""The hooks of an engine: `triage`, `dump`, `restore` and `heal`, then the optional ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs.markers import hookspec
from hasteward.hookspecs.plugin import PluginHooks

if TYPE_CHECKING:
    from collections.abc import Mapping

    from hasteward.domain.capability import DumpLayout, EngineInfo
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.option import Value
    from hasteward.domain.reading import Reading
    from hasteward.domain.repair import RepairPlan, Target
    from hasteward.domain.report import TriageReport
    from hasteward.domain.snapshots.identity import Identity
    from hasteward.domain.snapshots.selection import Selection
    from hasteward.ports.context import (
        Captures,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        HealRequest,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
    )
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.logs import SavedChain


class EngineHooks(PluginHooks):
    """The hooks of an engine that the pipelines of triage, backup, restore and repair call."""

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
        If a name can contain a parenthesis itself, give the two parts separately, as a `GivenUp`.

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

    # Describing the engine, and what the four pipelines ask besides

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
