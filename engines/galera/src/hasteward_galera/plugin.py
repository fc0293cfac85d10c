"""Registers the galera engine. Modules are imported inside the hooks, so that `--help` starts fast."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import (
    Capability,
    DumpLayout,
    EngineInfo,
    EngineSpec,
    Feature,
    Kind,
    OptionSpec,
    Right,
    hookimpl,
)

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import AbstractContextManager
    from datetime import datetime

    from hasteward import (
        Captures,
        Check,
        ClusterRef,
        CompareOptions,
        Contents,
        DrillOptions,
        DumpFile,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        ForeignDump,
        FoundCluster,
        HealRequest,
        Identity,
        KeptData,
        LoggedChange,
        LogSource,
        Manifest,
        PlannedRecovery,
        PutBack,
        Reading,
        RecoveryOptions,
        RecoveryWindow,
        RepairPlan,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        RowComparison,
        SavedChain,
        ScratchServer,
        Selection,
        Target,
        TriageReport,
    )

#: For `collect`, and for the client programs in the members' pods. Root's Secret is read too, but access to a
#: single Secret cannot be checked in advance.
_BASE_PERMISSIONS = (
    Right("get", "k8s.mariadb.com", "mariadbs"),
    Right("get", "apps", "statefulsets"),
    Right("list", "", "pods"),
    Right("list", "", "persistentvolumeclaims"),
    # to name what keeps a member from starting
    Right("list", "apps", "statefulsets", always=False),
    Right("list", "", "resourcequotas", always=False),
    # an exec over WebSocket needs both
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: a repair suspends the MariaDB, takes its StatefulSet away or scales it for a moment, and runs helper pods
_REPAIR_PERMISSIONS = (
    Right("patch", "k8s.mariadb.com", "mariadbs"),
    # the condition GaleraReady
    Right("patch", "k8s.mariadb.com", "mariadbs", "status"),
    Right("create", "apps", "statefulsets"),
    Right("patch", "apps", "statefulsets"),
    Right("delete", "apps", "statefulsets"),
    Right("get", "", "pods"),
    Right("create", "", "pods"),
    Right("delete", "", "pods"),
)
#: the pod of the scratch server, and the settings of a member
_EXTRACT_PERMISSIONS = (
    Right("get", "k8s.mariadb.com", "mariadbs"),
    Right("list", "", "pods"),
    Right("get", "", "pods"),
    Right("create", "", "pods"),
    Right("delete", "", "pods"),
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)


class GaleraEngine(EngineSpec):
    """The engine for MariaDB Galera under mariadb-operator."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Return the engine's name, its capabilities and the Kubernetes permissions that each needs."""
        return EngineInfo(
            name="galera",
            title="MariaDB Galera under mariadb-operator",
            kind="MariaDB",
            dump_file="mysqldump.sql",
            dump_format="mysql-sections-1",
            features=frozenset(Feature),
            dropped_tables=True,
            shares=True,
            ignores=frozenset({"as_superuser"}),
            capture=DumpLayout("datadir.tar", "mariadb-datadir-tar-1"),
            rights={
                Capability.TRIAGE: _BASE_PERMISSIONS,
                Capability.DUMP: _BASE_PERMISSIONS,
                Capability.RESTORE: _BASE_PERMISSIONS,
                Capability.RECOVER: _BASE_PERMISSIONS,
                Capability.CHECKS: _BASE_PERMISSIONS,
                Capability.HEAL: (*_BASE_PERMISSIONS, *_REPAIR_PERMISSIONS),
                Capability.EXTRACT: _EXTRACT_PERMISSIONS,
                Capability.DISCOVER: (Right("list", "k8s.mariadb.com", "mariadbs"),),
                Capability.DRILL: (Right("list", "", "pods"),),
            },
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the command-line options of this engine."""
        return (
            OptionSpec(
                "table_lock_seconds",
                "Without Galera: how long writes to MyISAM, Aria and MEMORY tables may wait, so that"
                " these tables are dumped at the same moment as the others. Default: 10. 0 takes no lock.",
                Kind.INTEGER,
                metavar="SECONDS",
                maximum=3600,
            ),
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List the MariaDB objects in the namespace."""
        from hasteward_galera.collect.clusters import discover

        return discover(context, namespace)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check the operator, the retention of PVCs, root's password and the client programs."""
        from hasteward_galera.collect.checks import checks

        return checks(context, cluster)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """Identify the cluster by the MariaDB object's UID and the UUID of its Galera history."""
        from hasteward_galera.collect.identity import identify

        return identify(context, cluster)

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Read every member and assess the cluster. Changes nothing."""
        from hasteward import explain_members
        from hasteward_galera.collect.events import collect_events
        from hasteward_galera.collect.triage import collect, read_cluster
        from hasteward_galera.diagnose.changes import (
            GALERA_IDS,
            REPLICATION_IDS,
            replica_changes,
            report_without_retired,
            state_transfers,
            with_suspended_scale_up,
        )
        from hasteward_galera.diagnose.events import with_event_findings

        facts = read_cluster(context, cluster)
        if facts.replication:
            from hasteward_galera.collect.replication import collect_replication
            from hasteward_galera.diagnose.replication import replication_report

            replicas = collect_replication(context, cluster, facts)
            result = replication_report(cluster, replicas)
            result = explain_members(
                context, result, cluster.name, REPLICATION_IDS, replica_changes(replicas)
            )
        else:
            evidence = collect(context, cluster, facts)
            result = report_without_retired(cluster, evidence)
            result = explain_members(context, result, cluster.name, GALERA_IDS, state_transfers(evidence))
            result = with_suspended_scale_up(result, evidence)
        events = collect_events(context, facts, result)
        return result if events is None else with_event_findings(result, events, galera=facts.galera)

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan the repair of each target: a restart, a reseed without an outage, or a bootstrap."""
        from hasteward_galera.analyse.analysis import analyse
        from hasteward_galera.evidence import Evidence
        from hasteward_galera.plan.repair import repair_plan

        evidence = report.evidence_as(Evidence)
        return repair_plan(cluster, evidence, analyse(evidence), targets, context.run.id)

    @hookimpl
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan to stop servers that wait for a Primary component, so that their files can be read."""
        from hasteward import RepairPlan
        from hasteward_galera.analyse.analysis import analyse
        from hasteward_galera.evidence import Evidence
        from hasteward_galera.plan.bootstrap import stop_outage

        # `unrepaired` is set for a kind of cluster that this engine does not repair at all.
        if report.unrepaired:
            return RepairPlan(())
        evidence = report.evidence_as(Evidence)
        return stop_outage(cluster, evidence, analyse(evidence), context.run.id)

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Perform the steps of a repair, or undo them."""
        from hasteward_galera.heal.run import heal

        heal(context, cluster, order)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Dump the least loaded Synced member, schema by schema."""
        from hasteward_galera.dump.run import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Load a dump beside the live schemas, compare it on every member, then swap the schemas."""
        from hasteward_galera.restore.run import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> LogSource:
        """List the binary logs of `member`, or of another member if it is gone."""
        from hasteward_galera.recover.log_source import logs

        return logs(context, cluster, member)

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan a point-in-time recovery from a backup and the binary logs of the same member."""
        from hasteward_galera.recover.run import recover

        return recover(context, cluster, options)

    @hookimpl
    def recovery_window(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> RecoveryWindow | None:
        """Return the period that a member's binary logs cover."""
        from hasteward_galera.recover.window import window

        return window(context, cluster, options)

    @hookimpl
    def changes(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        since: datetime,
        rows: int,
        *,
        options: RecoveryOptions | None = None,
    ) -> tuple[LoggedChange, ...]:
        """List the drops, and the changes of at least `rows` rows, in the binary logs from `since` on."""
        from hasteward_galera.recover.run import changes

        return changes(context, cluster, since, rows, options)

    @hookimpl
    def later_commits(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        logs: SavedChain,
        backup: RestoreSource | None,
        selection: Selection,
    ) -> bool:
        """Return whether the saved binary logs have commits that a restore of `backup` would leave out."""
        from hasteward_galera.recover.run import later_commits

        return later_commits(context, cluster, logs, backup, selection)

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare one schema with a dump of a Synced member, or with a second backup."""
        from hasteward_galera.dump.comparison import compare_rows

        return compare_rows(context, cluster, source, options)

    @hookimpl
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of a member whose server does not run."""
        from hasteward_galera.capture.member import capture_member

        capture_member(context, cluster, captures, instance)

    @hookimpl
    def extract(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink
    ) -> DumpProof:
        """Recover a member's captured files in a scratch server, and dump it."""
        from hasteward_galera.extract.run import extract

        return extract(context, cluster, source, sink)

    @hookimpl
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """List the schemas and tables in a backup."""
        from hasteward_sql.mysql import list_contents

        return list_contents(source, place, recursive=recursive)

    @hookimpl
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """Write the selected schemas, or one table, of a backup to `sink`."""
        del context
        from hasteward_sql import mysql

        return mysql.export(source, sink, options)

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Start an empty MariaDB with the cluster's image, for a restore test."""
        from hasteward_galera.drill import drill

        return drill(context, cluster, manifest, options)

    @hookimpl
    def read_foreign(
        self, context: EngineContext, cluster: ClusterRef, file: DumpFile, database: str
    ) -> ForeignDump:
        """Read a dump that another tool has made."""
        del cluster
        from hasteward_sql.mysql import read_foreign

        return read_foreign(context, file, database)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo a restore: swap the kept schemas back, on all members at once."""
        from hasteward_galera.restore.undo import undo_restore

        return undo_restore(context, cluster, run)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List the schemas that restores and undos have left on the cluster."""
        from hasteward_galera.restore.undo import list_kept

        return list_kept(context, cluster)

    @hookimpl
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Find out which of the `chosen` kept schemas clients are still using."""
        from hasteward_galera.restore.undo import kept_in_use

        return kept_in_use(context, cluster, chosen)

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Drop the `chosen` kept schemas on all members."""
        from hasteward_galera.restore.undo import discard

        discard(context, cluster, chosen)


plugin = GaleraEngine()
