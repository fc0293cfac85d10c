"""Registers the vault engine. Modules are imported inside the hooks, so that `--help` starts fast."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import (
    Capability,
    DumpLayout,
    EngineInfo,
    EngineSpec,
    OptionSpec,
    Right,
    hookimpl,
)

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from hasteward import (
        Captures,
        Check,
        ClusterRef,
        DrillOptions,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        FoundCluster,
        HealRequest,
        KeptData,
        Manifest,
        Reading,
        RepairPlan,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        ScratchServer,
        Target,
        TriageReport,
    )

#: for `collect`, and to run the CLI in the members' pods. The token's Secret is read too, but a permission on
#: one Secret cannot be checked beforehand
_RIGHTS = (
    Right("list", "apps", "statefulsets"),
    Right("list", "", "pods"),
    # to name what keeps a member from starting
    Right("list", "", "persistentvolumeclaims", always=False),
    Right("list", "", "resourcequotas", always=False),
    # exec over WebSocket needs both
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
#: to reseed a member its pod and PVC are deleted; its StatefulSet recreates both
_HEAL_RIGHTS = (
    Right("get", "", "pods"),
    Right("delete", "", "pods"),
    Right("list", "", "persistentvolumeclaims"),
    Right("get", "", "persistentvolumeclaims"),
    Right("delete", "", "persistentvolumeclaims"),
)


class VaultEngine(EngineSpec):
    """The engine for Vault and OpenBao with Raft storage."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Return the engine's name, capabilities and required permissions."""
        return EngineInfo(
            name="vault",
            title="Vault and OpenBao, Raft storage",
            kind="Vault or OpenBao",
            dump_file="raft.snap",
            dump_format="raft-snapshot-tar-1",
            ignores=frozenset({"as_superuser"}),
            capture=DumpLayout("raft-data.tar", "raft-data-tar-1"),
            rights={
                **dict.fromkeys(
                    (Capability.TRIAGE, Capability.DUMP, Capability.RESTORE, Capability.CHECKS), _RIGHTS
                ),
                Capability.HEAL: (*_RIGHTS, *_HEAL_RIGHTS),
                Capability.DISCOVER: (Right("list", "apps", "statefulsets"),),
                Capability.DRILL: (Right("list", "apps", "statefulsets"), Right("list", "", "pods")),
            },
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Declare the options for the source of the token, and for the unseal keys of `verify`."""
        return (
            OptionSpec(
                name="token_from",
                help="Source of the Vault token: secret:NAME[/KEY], file:PATH, pod:PATH or"
                " kubernetes:ROLE[@MOUNT].",
                default="secret:hasteward-vault/token",
                metavar="SOURCE",
                form=r"(secret|file|pod|kubernetes):.+",
            ),
            OptionSpec(
                name="unseal_keys",
                help="File with the unseal keys that were valid when the snapshot was taken, one per line."
                " Without the keys, `verify` only tests that the snapshot loads.",
                metavar="FILE",
                verbs=("verify",),
            ),
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List every StatefulSet that a Helm chart of Vault or OpenBao has installed."""
        from hasteward_vault.collect.clusters import discover

        return discover(context, namespace)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check the token's permissions and the server's temporary folder."""
        from hasteward_vault.collect.checks import checks

        return checks(context, cluster)

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Read and assess every member. Changes nothing."""
        from hasteward import Depth, FindingIds, explain_members
        from hasteward_vault.collect.token import require_secret_right
        from hasteward_vault.collect.triage import collect
        from hasteward_vault.diagnose.report import report

        evidence = collect(context, cluster, deep=context.depth >= Depth.DEEP)
        require_secret_right(cluster, evidence)
        ids = FindingIds(
            missing="vault-member-missing", starting="vault-member-starting", down="vault-member-down"
        )
        return explain_members(context, report(cluster, evidence), evidence.stateful_set.name, ids)

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan to remove dead peers, restart members that do not follow, and reseed former peers."""
        from hasteward_vault.analyse.analysis import analyse
        from hasteward_vault.evidence import Evidence
        from hasteward_vault.plan import repair_plan

        del context
        evidence = report.evidence_as(Evidence)
        return repair_plan(cluster, evidence, analyse(evidence), targets)

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Perform the steps of a repair."""
        from hasteward_vault.heal.run import heal

        heal(context, cluster, order)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Take a Raft snapshot from the leader."""
        from hasteward_vault.dump import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of a member that does not lead."""
        from hasteward_vault.capture import capture_member

        capture_member(context, cluster, captures, instance)

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Provide an empty scratch server with the members' image, for a restore test."""
        from hasteward_vault.drill import drill

        return drill(context, cluster, manifest, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Install a snapshot through the leader, after comparing its cluster with the live one."""
        from hasteward_vault.restore.run import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List the snapshots of replaced data that restores have kept on the members' volumes."""
        from hasteward_vault.restore.kept_data import find_kept

        return tuple(find_kept(context, cluster))

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Delete the chosen snapshots of replaced data from the members' volumes."""
        from hasteward_vault.restore.kept_data import discard

        discard(context, cluster, chosen)


plugin = VaultEngine()
