"""Registers the standalone engine. Modules are imported inside the hooks, so that `--help` starts fast."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import (
    Capability,
    EngineInfo,
    EngineSpec,
    Right,
    Unsupported,
    hookimpl,
)
from hasteward_standalone.databases import DbType
from hasteward_standalone.resources import (
    GROUP,
    LAYOUTS,
    OPTIONS,
    PLURAL,
    assigns_owner,
    has_binlog_lock,
    is_local,
    is_postgres,
    is_remote,
    kind_of,
    layout,
    options_of,
    saved_folders,
)

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import AbstractContextManager
    from datetime import datetime

    from hasteward import (
        Check,
        ClusterRef,
        CompareOptions,
        Container,
        ContainerUse,
        Contents,
        DrillOptions,
        DumpFile,
        DumpLayout,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        ForeignDump,
        FoundCluster,
        Identity,
        KeptData,
        LiveData,
        LocalCluster,
        LoggedChange,
        LogSource,
        Manifest,
        OptionSpec,
        PlannedRecovery,
        PutBack,
        Reading,
        RecoveryOptions,
        RecoveryWindow,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        RowComparison,
        SavedChain,
        ScratchServer,
        Selection,
        Value,
    )

#: The permissions to find the pod and run client programs in it. The password's Secret is read too, but a
#: Role for that single Secret is enough, which cannot be expressed here.
_RIGHTS = (
    Right("list", "", "pods"),
    Right("get", "", "pods", "exec"),
    Right("create", "", "pods", "exec"),
)
_NO_OPERATOR = (
    "a single server or a directory has no other member to compare it with; `hasteward doctor` checks it"
)


def _new_host_restores(settings: Mapping[str, Value], manifest: Manifest) -> list[dict[str, Value]]:
    """Return the options of each restore that brings a cluster back on a newly installed host."""
    from hasteward_standalone.files.collect.new_host import restores

    return restores(settings, manifest)


class StandaloneEngine(EngineSpec):
    """The engine for databases and directories without an operator."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Return the name, capabilities and permissions of the engine."""
        return EngineInfo(
            name="standalone",
            title="bare database containers, servers and directories",
            kind=kind_of,
            archives=is_postgres,
            expects_recovery=has_binlog_lock,
            services=tuple(
                f"{name}.service" for name in ("postgresql", "mariadb", "mysql", "mysqld", "mongod")
            ),
            # nothing is waited for or deleted
            ignores=frozenset({"heal_timeout", "delete_timeout"}),
            capabilities={
                Capability.TRIAGE: Unsupported(_NO_OPERATOR),
                Capability.PLAN: Unsupported(_NO_OPERATOR),
                Capability.HEAL: Unsupported(_NO_OPERATOR),
            },
            rights={
                **dict.fromkeys((Capability.DUMP, Capability.RESTORE, Capability.CHECKS), _RIGHTS),
                Capability.RECOVER: _RIGHTS,
                Capability.DISCOVER: (Right("list", GROUP, PLURAL),),
                Capability.DRILL: (Right("list", "", "pods"),),
            },
            via=True,
            locks=True,
            dropped_tables=True,
            assigns_owner=assigns_owner,
            shares=True,
            local=is_local,
            options_of=options_of,
            remote=is_remote,
            new_host_restores=_new_host_restores,
            selections={LAYOUTS[DbType.FILES].format: saved_folders},
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the options that select the kind of database and the login."""
        return OPTIONS

    @hookimpl
    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """Return the backup's file name and format for ``--db-type``; for files, also the selected paths."""
        return layout(options)

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List the databases that StandaloneDatabase objects declare."""
        from hasteward_standalone.collect.discovery.kubernetes import discover

        return discover(context, namespace)

    @hookimpl
    def survey(self, directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
        """List the database servers of this machine, followed by one cluster for each of `directories`."""
        from hasteward_standalone.collect.discovery.local_servers import survey

        return survey(directories)

    @hookimpl
    def in_container(self, container: Container) -> ContainerUse | None:
        """Return what to back up in a container: its database, or else its named volumes."""
        from hasteward_standalone.facts.containers import use_of

        return use_of(container)

    @hookimpl
    def skip_reason(self, context: EngineContext, cluster: ClusterRef) -> str | None:
        """Return why jobs are skipped here, or None: with ``primary_only``, a standby runs no jobs."""
        if not context.options.get("primary_only"):
            return None
        from hasteward_standalone.postgres.primary import standby_reason

        return standby_reason(context, cluster)

    @hookimpl
    def down_reason(self, context: EngineContext, cluster: ClusterRef) -> str | None:
        """Return why the database server does not answer, or None."""
        if context.options.get("db_type") == DbType.FILES:
            return None
        from hasteward_standalone.checks import down_reason

        return down_reason(context, cluster)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check the container, the login and the client programs."""
        from hasteward_standalone.checks import checks

        return checks(context, cluster)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity | None:
        """Read the identifiers of the server, or of the machine with the directories; None for MongoDB."""
        from hasteward_standalone.identity import identify

        return identify(context, cluster)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Back up with the database's own tools."""
        from hasteward_standalone.dump import dump

        return dump(context, cluster, sink, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Restore beside the live data, then swap."""
        from hasteward_standalone.restore import restore

        return restore(context, cluster, source, options)

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan a point-in-time recovery from pgBackRest's archive or from the binary logs."""
        from hasteward_standalone.recover import recover

        return recover(context, cluster, options)

    @hookimpl
    def recovery_window(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> RecoveryWindow | None:
        """Return the period that pgBackRest's archive or the binary logs cover."""
        from hasteward_standalone.recover import window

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
        from hasteward_standalone.recover import changes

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
        from hasteward_standalone.recover import later_commits

        return later_commits(context, cluster, logs, backup, selection)

    @hookimpl
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> LogSource:
        """List the binary logs of a MariaDB or MySQL server, or the WAL of PostgreSQL."""
        del member
        from hasteward_standalone.recover import logs

        return logs(context, cluster)

    @hookimpl
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """List a backup's databases and tables, or its directories and files; None for an unknown format.

        `place` is the database or path within the backup whose contents are listed.
        """
        from hasteward_standalone.operations import reader_of

        reader = reader_of(source)
        return reader.contents(source, place, recursive=recursive) if reader else None

    @hookimpl
    def compare_live(self, context: EngineContext, cluster: ClusterRef, source: RestoreSource) -> LiveData:
        """Return which databases, tables or files of a backup the live data lacks."""
        from hasteward_standalone.comparison import compare_live

        return compare_live(context, cluster, source)

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare the rows of a snapshot with the live database, or with a second snapshot."""
        from hasteward_standalone.comparison import compare_rows

        return compare_rows(context, cluster, source, options)

    @hookimpl
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """Write the directories of a backup as one tar, or the selected part of a database dump.

        Return False if the engine has written nothing and leaves the export to the caller.
        """
        from hasteward_standalone.operations import reader_of

        reader = reader_of(source)
        return reader.export(context, source, sink, options) if reader else False

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Provide an empty scratch server of the backup's kind and version, for a restore test."""
        from hasteward_standalone.drill import drill

        return drill(context, cluster, manifest, options)

    @hookimpl
    def read_foreign(
        self, context: EngineContext, cluster: ClusterRef, file: DumpFile, database: str
    ) -> ForeignDump:
        """Read a dump that another tool has made of this kind of database."""
        from hasteward_standalone.drill import read_foreign

        return read_foreign(context, cluster, file, database)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Swap back the data that a restore replaced and kept."""
        from hasteward_standalone.kept_data import kept_data_operations

        return kept_data_operations(context, cluster).put_back(run)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List the data that restores have left in the server or the directories, and recovered servers."""
        from hasteward_standalone.kept_data import all_kept

        return all_kept(context, cluster)

    @hookimpl
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Return the names of the `chosen` kept data that is still in use, each with the reason."""
        from hasteward_standalone.kept_data import kept_data_operations

        return kept_data_operations(context, cluster).in_use(chosen)

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Delete the `chosen` data that earlier restores have kept."""
        from hasteward_standalone.kept_data import discard_kept

        discard_kept(context, cluster, chosen)


plugin = StandaloneEngine()
