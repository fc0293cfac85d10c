"""Registers the cnpg engine. Modules are imported inside the hooks, so that `--help` starts fast."""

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
        Manifest,
        NativeOutcome,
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
        ScratchServer,
        Target,
        TriageReport,
    )

#: for `collect`, and for psql, pg_dump and df in the members' pods
_BASE_RIGHTS = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("list", "", "pods"),
    Right("list", "", "persistentvolumeclaims"),
    # logs of servers that are down
    Right("get", "", "pods", "log"),
    # to name a quota that keeps a member from being created
    Right("list", "", "resourcequotas", always=False),
    # an exec over WebSocket needs both
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: for finding other objects that refer to the databases of a restore
_RELATED_OBJECT_RIGHTS = tuple(
    Right("list", "postgresql.cnpg.io", plural)
    for plural in ("poolers", "databases", "publications", "subscriptions")
)
#: for requesting a backup from the operator with a Backup object
_NATIVE_RIGHTS = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("create", "postgresql.cnpg.io", "backups"),
    Right("get", "postgresql.cnpg.io", "backups"),
    # to name a Backup that blocks ours
    Right("list", "postgresql.cnpg.io", "backups", always=False),
)
#: for running the pod of the scratch server
_EXTRACT_RIGHTS = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("list", "", "pods"),
    Right("get", "", "pods"),
    Right("create", "", "pods"),
    Right("delete", "", "pods"),
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: for the scratch Cluster and its Lease; the `recover` hook names the role that has these permissions
_RECOVER_RIGHTS = (
    *(
        Right(verb, "postgresql.cnpg.io", "clusters", always=False)
        for verb in ("list", "create", "patch", "delete")
    ),
    *(
        Right(verb, "coordination.k8s.io", "leases", always=False)
        for verb in ("get", "create", "update", "delete")
    ),
    Right("list", "postgresql.cnpg.io", "backups", always=False),
    Right("get", "barmancloud.cnpg.io", "objectstores", always=False),
)
#: a repair changes annotations of the Cluster, the member's pod, and runs a helper pod on its volumes
_REPAIR_RIGHTS = (
    Right("patch", "postgresql.cnpg.io", "clusters"),
    # a promotion names the new primary
    Right("patch", "postgresql.cnpg.io", "clusters", "status"),
    Right("get", "", "pods"),
    Right("create", "", "pods"),
    Right("delete", "", "pods"),
    # the annotation that asks the operator to clone a member again
    Right("patch", "", "pods"),
    # a temporary volume for the WAL of a primary whose own volume is full, and the PVCs of a diverged replica
    Right("create", "", "persistentvolumeclaims", always=False),
    Right("delete", "", "persistentvolumeclaims", always=False),
)


def _with_any_options(_options: object) -> bool:
    """A function with a name, because `info` must return an equal value each time."""
    return True


class CnpgEngine(EngineSpec):
    """The engine for PostgreSQL under CloudNativePG."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Return the name, capabilities and required permissions of the engine."""
        return EngineInfo(
            name="cnpg",
            title="PostgreSQL under CloudNativePG",
            kind="PostgreSQL",
            dump_file="pgdumpall.sql",
            dump_format="postgresql-sections-2",
            rights={
                Capability.TRIAGE: _BASE_RIGHTS,
                Capability.DUMP: _BASE_RIGHTS,
                Capability.RESTORE: (*_BASE_RIGHTS, *_RELATED_OBJECT_RIGHTS),
                Capability.NATIVE: _NATIVE_RIGHTS,
                Capability.EXTRACT: _EXTRACT_RIGHTS,
                Capability.RECOVER: (*_BASE_RIGHTS, *_RECOVER_RIGHTS),
                Capability.PLAN: _BASE_RIGHTS,
                Capability.HEAL: (*_BASE_RIGHTS, *_REPAIR_RIGHTS),
                Capability.DISCOVER: (Right("list", "postgresql.cnpg.io", "clusters"),),
                Capability.DRILL: (
                    Right("get", "postgresql.cnpg.io", "clusters"),
                    Right("list", "", "pods"),
                ),
                Capability.CHECKS: _BASE_RIGHTS,
            },
            capture=DumpLayout("pgdata.tar", "physical"),
            features=frozenset(Feature),
            dropped_tables=True,
            assigns_owner=_with_any_options,
            shares=True,
            archives=_with_any_options,
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the command-line options of this engine."""
        return (
            OptionSpec(
                "native_method",
                "With --method native: the backup method to use, if the Cluster configures several.",
                Kind.CHOICE,
                choices=("plugin", "barmanObjectStore", "volumeSnapshot"),
                verbs=("backup",),
            ),
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List the Cluster objects in the namespace."""
        from hasteward_cnpg.collect.clusters import discover

        return discover(context, namespace)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check the operator, the client programs, and the free space for a restore."""
        from hasteward_cnpg.collect.checks import checks

        return checks(context, cluster)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """Return the Cluster object's UID and PostgreSQL's system identifier."""
        from hasteward_cnpg.collect.identity import identify

        return identify(context, cluster)

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Read every member and assess the cluster. Changes nothing."""
        from hasteward_cnpg.collect.triage import collect
        from hasteward_cnpg.diagnose.report import report

        return report(cluster, collect(context, cluster), patience=context.tuning.heal_seconds)

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan the repair of each target, or the promotion of one.

        Only some plans create a PVC or replace a member, so the permissions for that are checked here.
        """
        from hasteward import Remediation
        from hasteward_cnpg.collect.repair_inputs import (
            check_may_create_pvc,
            check_may_replace,
            read_repair_inputs,
        )
        from hasteward_cnpg.collect.timelines import next_timeline
        from hasteward_cnpg.evidence.cluster import Evidence
        from hasteward_cnpg.plan.acts import StepKind
        from hasteward_cnpg.plan.pause_takeover import without_pause
        from hasteward_cnpg.plan.promote import promotion_plan
        from hasteward_cnpg.plan.repair import repair_plan
        from hasteward_cnpg.plan.space import SpaceStepKind

        # If an earlier rollback has left reconciliation paused, this repair takes that pause over.
        evidence = without_pause(cluster, report.evidence_as(Evidence), targets[0])
        inputs = read_repair_inputs(context, cluster, evidence)
        if targets[0].remediation is Remediation.PROMOTE:
            timeline = next_timeline(context, cluster, evidence)
            plan = promotion_plan(cluster, evidence, inputs, targets[0], timeline)
        else:
            plan = repair_plan(cluster, evidence, inputs, targets)
        kinds: set[str] = set()
        for treatment in plan.treatments:
            kinds.update(act.kind for act in treatment.acts)
        if SpaceStepKind.CLAIM in kinds:
            check_may_create_pvc(context, cluster)
        if StepKind.REPLACE in kinds:
            check_may_replace(context, cluster)
        return plan

    @hookimpl
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan how to stop servers that run but do not answer, so that triage can read their files."""
        from hasteward_cnpg.collect.repair_inputs import read_repair_inputs
        from hasteward_cnpg.evidence.cluster import Evidence
        from hasteward_cnpg.plan.repair import stop_plan

        evidence = report.evidence_as(Evidence)
        inputs = read_repair_inputs(context, cluster, evidence)
        return stop_plan(cluster, evidence, inputs, patience=context.tuning.heal_seconds)

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Perform the repair steps that are recorded in the journal."""
        from hasteward_cnpg.heal.run import heal

        heal(context, cluster, order)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Dump one member, section by section."""
        from hasteward_cnpg.dump.run import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of member number `instance`, whose server is down, as a snapshot in `captures`."""
        from hasteward_cnpg.capture.member import capture_member

        capture_member(context, cluster, captures, instance)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Load a snapshot beside the live databases, then swap them in one transaction."""
        from hasteward_cnpg.restore.run import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """List the databases in a snapshot, or the tables of the database that `place` names."""
        from hasteward_sql.postgresql import list_contents

        return list_contents(source, place, recursive=recursive)

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare the rows of a snapshot with the primary, or with a second snapshot."""
        from hasteward_cnpg.dump.comparison import compare_rows

        return compare_rows(context, cluster, source, options)

    @hookimpl
    def export(
        self,
        context: EngineContext,  # noqa: ARG002  the hook's signature
        source: RestoreSource,
        sink: DumpSink,
        options: ExportOptions,
    ) -> bool:
        """Write selected databases, or one table, from a snapshot to `sink`."""
        from hasteward_sql.postgresql import export_snapshot

        return export_snapshot(source, sink, options)

    @hookimpl
    def extract(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink
    ) -> DumpProof:
        """Recover captured files in a scratch server, and dump it."""
        from hasteward_cnpg.extract import extract

        return extract(context, cluster, source, sink)

    @hookimpl
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """Let the operator make a backup, and wait for the result."""
        from hasteward_cnpg.native import native

        return native(context, cluster)

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan a point-in-time recovery, in which the operator replays the WAL archive in a scratch
        Cluster.
        """
        from hasteward_cnpg.recover.run import recover

        return recover(context, cluster, options)

    @hookimpl
    def recovery_window(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        options: RecoveryOptions,
    ) -> RecoveryWindow | None:
        """Return the period to which the cluster can be recovered, from the end of the oldest base backup."""
        from hasteward_cnpg.recover.window import window

        return window(context, cluster, monitoring=options.monitoring)

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Start an empty scratch server with the cluster's image, for a restore test."""
        from hasteward_cnpg.drill import drill

        return drill(context, cluster, manifest, options)

    @hookimpl
    def read_foreign(
        self, context: EngineContext, cluster: ClusterRef, file: DumpFile, database: str
    ) -> ForeignDump:
        """Read a dump that another tool has made."""
        del cluster
        from hasteward_sql.postgresql import read_foreign

        return read_foreign(context, file, database)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo a restore: swap the kept databases back."""
        from hasteward_cnpg.restore.run import undo_restore

        return undo_restore(context, cluster, run)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List the databases, tables and scratch Clusters that restores and undos have left behind."""
        from hasteward_cnpg.recover.servers import list_kept

        return list_kept(context, cluster)

    @hookimpl
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Report which of the `chosen` kept data is still being used."""
        from hasteward_cnpg.restore.run import kept_in_use

        return kept_in_use(context, cluster, chosen)

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Drop the `chosen` kept databases and tables on the primary, and delete chosen scratch Clusters."""
        from hasteward_cnpg.recover.servers import discard

        discard(context, cluster, chosen)


plugin = CnpgEngine()
