"""Registers the engine. Modules are imported inside the hooks, so that `--help` starts fast."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import Capability, CommandSpec, EngineInfo, EngineSpec, Right, Unsupported, hookimpl
from hasteward_victoriametrics.resources import NAME, OPTIONS

if TYPE_CHECKING:
    from hasteward import Check, ClusterRef, EngineContext, FoundCluster, NativeOutcome, OptionSpec, Reading

_RIGHTS = (Right("list", "", "pods"), Right("get", "", "pods", "exec"), Right("create", "", "pods", "exec"))
_SINGLE_SERVER = Unsupported("a VictoriaMetrics server has no other member to compare it with")


class VictoriaMetricsEngine(EngineSpec):
    """The engine for VictoriaMetrics. Its own programs store and read the backups, without restic."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Return the engine's name, capabilities and required permissions."""
        return EngineInfo(
            name=NAME,
            title="VictoriaMetrics, through vmbackup",
            kind="VictoriaMetrics",
            capabilities={
                **dict.fromkeys((Capability.TRIAGE, Capability.PLAN, Capability.HEAL), _SINGLE_SERVER),
                Capability.DUMP: Unsupported(
                    "it uses no repository; use backup --method native, and vmrestore"
                ),
                Capability.RESTORE: Unsupported("vmrestore reads its backups; use hasteward vmrestore"),
            },
            rights={
                **dict.fromkeys((Capability.NATIVE, Capability.CHECKS), _RIGHTS),
                Capability.DISCOVER: (Right("list", "apps", "statefulsets"),),
            },
            via=True,
            ignores=frozenset({"heal_timeout", "delete_timeout"}),
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Declare the options that say where the server and its backups are."""
        return OPTIONS

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        """Declare ``vmrestore``. It is a command of its own because it reads no restic repository."""
        return (
            CommandSpec(
                "vmrestore",
                "Restore a backup of VictoriaMetrics into an empty directory.",
                "hasteward_victoriametrics.restore:restore",
                context=True,
                section="Backup and restore",
                details="The directory must be empty, because vmrestore deletes files that are not in the"
                " backup. To resume an interrupted restore, run the same command again.",
                observed=True,
                examples=("hasteward vmrestore -c metrics --vm-into /var/lib/metrics-restored",),
            ),
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List every StatefulSet that has the engine's label."""
        from hasteward_victoriametrics.collect.clusters import discover

        return discover(context, namespace)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check that the programs of a backup are installed."""
        from hasteward_victoriametrics.collect.clusters import place_of
        from hasteward_victoriametrics.collect.programs import check_installed

        return (check_installed(context, place_of(context, cluster, "vmbackup"), "vmbackup"),)

    @hookimpl
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """Have vmbackup copy a snapshot into a new destination."""
        from hasteward_victoriametrics.native import backup

        return backup(context, cluster)


plugin = VictoriaMetricsEngine()
