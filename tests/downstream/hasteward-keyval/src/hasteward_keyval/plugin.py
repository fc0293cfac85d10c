"""Registers the keyval engine. The hooks import their modules when they are called: `--help` stays fast."""

from __future__ import annotations

from hasteward import (
    Capability,
    ClusterRef,
    CommandSpec,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    EngineInfo,
    EngineSpec,
    HealRequest,
    RepairPlan,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Right,
    Target,
    TriageReport,
    Unsupported,
    hookimpl,
)

_DOES = (Capability.TRIAGE, Capability.PLAN, Capability.HEAL, Capability.DUMP, Capability.RESTORE)
_RIGHTS = (Right("list", "", "pods"), Right("get", "", "pods", "exec"), Right("create", "", "pods", "exec"))
_NO_OPERATOR = Unsupported("keyval has no operator that could back it up")


class KeyvalEngine(EngineSpec):
    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo(
            name="keyval",
            title="keyval, a key-value store in one file",
            dump_file="store.txt",
            dump_format="keyval-1",
            capabilities={Capability.NATIVE: _NO_OPERATOR},
            rights=dict.fromkeys(_DOES, _RIGHTS),
        )

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        from hasteward_keyval.triage import collect, judge

        return judge(cluster, collect(context, cluster))

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        from hasteward_keyval.heal import plan

        return plan(report, targets)

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        from hasteward_keyval.heal import heal

        heal(context, cluster, order)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        from hasteward_keyval.dump import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        from hasteward_keyval.restore import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        text = "Delete what a restore of a keyval cluster has kept."
        return (CommandSpec("keyval-tidy", text, "hasteward_keyval.tidy:COMMAND", observed=True),)


plugin = KeyvalEngine()
