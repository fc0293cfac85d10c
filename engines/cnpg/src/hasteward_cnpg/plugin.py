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
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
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
_RIGHTS = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("list", "", "pods"),
    Right("list", "", "persistentvolumeclaims"),
    # logs of servers that are down
    Right("get", "", "pods", "log"),
    # an exec over WebSocket needs both
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: other objects that refer to the databases of a restore
_RELATED_OBJECTS = tuple(
    Right("list", "postgresql.cnpg.io", plural)
    for plural in ("poolers", "databases", "publications", "subscriptions")
)
#: Backup objects for the operator
_NATIVE = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("create", "postgresql.cnpg.io", "backups"),
    Right("get", "postgresql.cnpg.io", "backups"),
    # to name a Backup that blocks ours
    Right("list", "postgresql.cnpg.io", "backups", always=False),
)
#: the pod of the scratch server
_EXTRACT = (
    Right("get", "postgresql.cnpg.io", "clusters"),
    Right("list", "", "pods"),
    Right("get", "", "pods"),
    Right("create", "", "pods"),
    Right("delete", "", "pods"),
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: the scratch Cluster and its Lease; the hook names the role that has them
_RECOVER = (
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
    Right("list", "", "resourcequotas", always=False),
)
#: a repair changes annotations of the Cluster, the member's pod, and runs a helper pod on its volumes
_REPAIR = (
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


class CnpgEngine(EngineSpec):
    """The engine for PostgreSQL under CloudNativePG."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Name, capabilities and permissions of the engine."""
        return EngineInfo(
            name="cnpg",
            title="PostgreSQL under CloudNativePG",
            kind="PostgreSQL",
            dump_file="pgdumpall.sql",
            dump_format="postgresql-sections-2",
            rights={
                Capability.TRIAGE: _RIGHTS,
                Capability.DUMP: _RIGHTS,
                Capability.RESTORE: (*_RIGHTS, *_RELATED_OBJECTS),
                Capability.NATIVE: _NATIVE,
                Capability.EXTRACT: _EXTRACT,
                Capability.RECOVER: (*_RIGHTS, *_RECOVER),
                Capability.PLAN: _RIGHTS,
                Capability.HEAL: (*_RIGHTS, *_REPAIR),
                Capability.DISCOVER: (Right("list", "postgresql.cnpg.io", "clusters"),),
                Capability.DRILL: (
                    Right("get", "postgresql.cnpg.io", "clusters"),
                    Right("list", "", "pods"),
                ),
                Capability.CHECKS: _RIGHTS,
            },
            capture=DumpLayout("pgdata.tar", "physical"),
            features=frozenset(Feature),
            dropped_tables=True,
            shares=True,
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Command-line options of this engine."""
        return (
            OptionSpec(
                "native_method",
                "With --method native: how the operator backs up, where the Cluster declares several ways.",
                Kind.CHOICE,
                choices=("plugin", "barmanObjectStore", "volumeSnapshot"),
                verbs=("backup",),
            ),
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """Every Cluster object."""
        from hasteward_cnpg.collect.clusters import discover

        return discover(context, namespace)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """The operator, the client programs, and free space for a restore."""
        from hasteward_cnpg.collect.checks import checks

        return checks(context, cluster)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """The Cluster object's UID and the system identifier."""
        from hasteward_cnpg.collect.identity import identify

        return identify(context, cluster)

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Read every member and assess the cluster. Changes nothing."""
        from hasteward_cnpg.collect import collect
        from hasteward_cnpg.diagnose import report

        return report(cluster, collect(context, cluster), patience=context.tuning.heal_seconds)

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan the repair of each target, or the promotion of one."""
        from hasteward import Remediation
        from hasteward_cnpg.collect.repair_inputs import (
            check_may_claim,
            check_may_replace,
            read_repair_inputs,
        )
        from hasteward_cnpg.collect.timelines import next_timeline
        from hasteward_cnpg.evidence import Evidence
        from hasteward_cnpg.plan.acts import Kind as ActKind
        from hasteward_cnpg.plan.held import without_pause
        from hasteward_cnpg.plan.promote import promotion_plan
        from hasteward_cnpg.plan.repair import repair_plan
        from hasteward_cnpg.plan.space import SpaceKind

        evidence = without_pause(cluster, report.evidence_as(Evidence), targets[0])
        inputs = read_repair_inputs(context, cluster, evidence)
        if targets[0].remediation is Remediation.PROMOTE:
            timeline = next_timeline(context, cluster, evidence)
            plan = promotion_plan(cluster, evidence, inputs, targets[0], timeline)
        else:
            plan = repair_plan(cluster, evidence, inputs, targets)
        kinds = {act.kind for treatment in plan.treatments for act in treatment.acts}
        if SpaceKind.CLAIM in kinds:
            check_may_claim(context, cluster)
        if ActKind.REPLACE in kinds:
            check_may_replace(context, cluster)
        return plan

    @hookimpl
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan how to stop servers that run but do not answer."""
        from hasteward_cnpg.collect.repair_inputs import read_repair_inputs
        from hasteward_cnpg.evidence import Evidence
        from hasteward_cnpg.plan.repair import stop_plan

        evidence = report.evidence_as(Evidence)
        inputs = read_repair_inputs(context, cluster, evidence)
        return stop_plan(cluster, evidence, inputs, patience=context.tuning.heal_seconds)

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Perform the steps in the journal."""
        from hasteward_cnpg.heal import heal

        heal(context, cluster, order)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Dump one member, section by section."""
        from hasteward_cnpg.dump import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of a member whose server is down."""
        from hasteward_cnpg.capture.member import capture_member

        capture_member(context, cluster, captures, instance)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Load a snapshot beside the live databases, then swap them in one transaction."""
        from hasteward_cnpg.restore import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """Databases and their tables."""
        from hasteward_sql.postgresql.contents import contents

        return contents(source, place, recursive=recursive)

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
        """Some databases, or one table."""
        from hasteward_sql.postgresql.export import export

        return export(source, sink, options)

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
        """Let the operator replay the archive in a scratch Cluster."""
        from hasteward_cnpg.recover import recover

        return recover(context, cluster, options)

    @hookimpl
    def recovery_window(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        options: RecoveryOptions,  # noqa: ARG002  the hook's signature
    ) -> RecoveryWindow | None:
        """From the end of the oldest base backup."""
        from hasteward_cnpg.recover.window import window

        return window(context, cluster)

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """An empty server of the cluster's image."""
        from hasteward_cnpg.drill import drill

        return drill(context, cluster, manifest, options)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo a restore: swap the kept databases back."""
        from hasteward_cnpg.restore import undo_restore

        return undo_restore(context, cluster, run)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """The databases, tables and scratch Clusters that restores and undos have left."""
        from hasteward_cnpg.recover.servers import list_kept

        return list_kept(context, cluster)

    @hookimpl
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """The kept data that somebody has gone on using."""
        from hasteward_cnpg.restore import kept_in_use

        return kept_in_use(context, cluster, chosen)

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Drop them on the primary, or delete the scratch Cluster."""
        from hasteward_cnpg.recover.servers import discard

        discard(context, cluster, chosen)


plugin = CnpgEngine()
