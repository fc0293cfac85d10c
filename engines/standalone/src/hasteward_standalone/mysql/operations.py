"""The operations on a MariaDB or MySQL server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from hasteward import Check, HastewardError, Warned
from hasteward_standalone.operations import DatabaseOperations, KeptDataOperations

if TYPE_CHECKING:
    from hasteward import (
        ClusterRef,
        CompareOptions,
        Contents,
        DumpFile,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        ForeignDump,
        Identity,
        LiveData,
        LoggedChange,
        LogSource,
        Place,
        PlannedRecovery,
        RecoveryOptions,
        RecoveryWindow,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        RowComparison,
        SavedChain,
        Selection,
        ServerKind,
    )
    from hasteward_sql.mysql import ScratchSite, Server


class Operations(DatabaseOperations):
    """See `DatabaseOperations`."""

    def _server(self, where: Place) -> Server:
        from hasteward_standalone.mysql.login import mysql_server

        return mysql_server(self.context, self.cluster, self.wanted, where)

    def checks(self) -> Iterator[Check]:
        """Check the login, the client programs and the privileges for a restore."""
        from hasteward_sql import mysql

        where = self.place()
        server = self._server(where)
        yield Check("database", f"{server.flavour} {server.version} accepts the login of {server.user}")
        yield Check("programs", f"{where} has {server.client} and {server.dumper}")
        yield from mysql.table_lock_checks(self.context, server, self.wanted.table_lock_seconds)
        yield from mysql.restore_checks(self.context, server)

    def identify(self) -> tuple[Identity, Place] | None:
        """Read the server's identifiers."""
        from hasteward_sql.mysql import announcing_locks, read_identity

        where = self.place()
        server = self._server(where)
        with announcing_locks(self.context, server):  # it reads tables, to see whether they hold data
            return read_identity(self.context, server), where

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Back up the server, and report a replica that has fallen behind."""
        from hasteward_sql import mysql
        from hasteward_sql.mysql import report_staleness

        server = self._server(self.place())
        report_staleness(self.context, server)
        return mysql.dump(
            self.context,
            self.cluster,
            server,
            sink,
            options.selection,
            flag_incomplete=options.flag_incomplete,
            announce=options.announce,
            binlog_lock=self.wanted.binlog_lock,
            table_lock_seconds=self.wanted.table_lock_seconds,
        )

    def restore(self, source: RestoreSource, options: RestoreOptions) -> RestoreOutcome:
        """Restore beside the live schemas, and swap."""
        from hasteward_sql import mysql

        return mysql.restore(self.context, self.cluster, self._server(self.place()), source, options)

    def compare_live(self, source: RestoreSource) -> LiveData:
        """Compare the server's schemas and tables with those of a backup."""
        from hasteward_sql import compare_tables
        from hasteward_sql.mysql import live_tables

        live = live_tables(self.context, self._server(self.place()))
        return compare_tables(self.contents(source, (), recursive=True), source.manifest, live)

    def kept_data(self) -> KeptDataOperations:
        """Return the operations on kept schemas."""
        from hasteward_sql import mysql
        from hasteward_sql.mysql import in_use

        server = self._server(self.place())
        return KeptDataOperations(
            partial(mysql.list_kept, self.context, server),
            partial(mysql.discard, self.context, server),
            partial(mysql.undo_restore, self.context, self.cluster, server),
            partial(in_use, self.context, server),
        )

    def read_foreign(self, file: DumpFile, database: str) -> ForeignDump:
        """Read a dump that another tool has made."""
        from hasteward_sql.mysql import read_foreign

        return read_foreign(self.context, file, database)

    def scratch_server(self) -> ServerKind:
        """Return the kind of server in which ``verify`` restores."""
        from hasteward_sql.mysql import MYSQL

        return MYSQL

    @staticmethod
    def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
        """List a backup's databases and tables."""
        from hasteward_sql.mysql import list_contents

        return list_contents(source, place, recursive=recursive)

    @staticmethod
    def export(context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
        """Write the selected part of a dump."""
        from hasteward_sql import mysql

        del context
        return mysql.export(source, sink, options)

    @staticmethod
    def compare_rows(
        context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare a snapshot's rows with the server or a second snapshot."""
        from hasteward_standalone.mysql.comparison import compare_rows

        return compare_rows(context, cluster, source, options)

    def recover(self, options: RecoveryOptions) -> PlannedRecovery:
        """Plan a recovery from a dump and the binary logs."""
        from hasteward_sql import mysql
        from hasteward_standalone.facts.settings import check_superuser

        check_superuser(self.wanted, as_superuser=bool(options.restore and options.restore.as_superuser))
        site = self._scratch_site(options)
        server = self._server(self.place()) if options.restore else self._server_if_needed(options)
        return mysql.recover(self.context, self.cluster, server, options, site=site)

    def _scratch_site(self, options: RecoveryOptions) -> ScratchSite:
        from hasteward_sql.mysql import MYSQL, choose_site
        from hasteward_standalone.drill import describe_scratch_pod

        describe = partial(describe_scratch_pod, self.context, self.cluster, options.scratch, MYSQL.port)
        return choose_site(self.context, options, describe)

    def _server_if_needed(self, options: RecoveryOptions) -> Server | None:
        """Log in. Return None if that fails, and the repository has logs that need no server."""
        try:
            return self._server(self.place())
        except HastewardError as error:
            if not any(True for _ in options.chains()):
                raise
            self.context.reporter.emit(
                Warned("recovery.no_server", f"only the saved logs are used: {error.message}")
            )
            return None

    def window(self, options: RecoveryOptions) -> RecoveryWindow | None:
        """Return the period that the binary logs cover."""
        from hasteward_sql import mysql

        server = self._server(self.place())
        # Monitoring asks for no scratch server, whose modules take long to import.
        site = None if options.monitoring else self._scratch_site(options)
        return mysql.window(self.context, self.cluster, server, options, site=site)

    def changes(
        self, since: datetime, rows: int, options: RecoveryOptions | None = None
    ) -> tuple[LoggedChange, ...]:
        """List possible accidents in the binary logs."""
        from hasteward_sql import mysql

        server = self._server_if_needed(options) if options else self._server(self.place())
        return mysql.list_changes(self.context, server, since, rows, options)

    def later_commits(self, logs: SavedChain, backup: RestoreSource | None, selection: Selection) -> bool:
        """Return whether the saved binary logs have commits that a restore of `backup` would leave out."""
        from hasteward_sql import mysql

        return mysql.has_later_commits(self.context, self._server(self.place()), logs, backup, selection)

    def logs(self, where: Place, identifiers: Mapping[str, str]) -> LogSource:
        """List the binary logs."""
        from hasteward_sql.mysql import log_source, read_identifiers

        server = self._server(where)
        return log_source(self.context, server, {**read_identifiers(self.context, server), **identifiers})
