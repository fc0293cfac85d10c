"""The operations on a PostgreSQL server, or on the primary of several."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from hasteward import (
    Check,
    CheckStatus,
    DataOperation,
    HastewardError,
    InvalidInput,
    Refused,
    RunFailed,
    Suggestion,
    check_programs,
    located,
)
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
    from hasteward_sql.postgresql import Server


class Operations(DatabaseOperations):
    """See `DatabaseOperations`."""

    def _server(self) -> Server:
        from hasteward_standalone.postgres.primary import find_server

        return find_server(self.context, self.cluster, self.wanted)

    def checks(self) -> Iterator[Check]:
        """Check the login, pg_dump, psql and the privileges for a restore."""
        from hasteward_sql.postgresql import restore_checks, supports_restrict, usual_role_hosts

        server = self._server()
        login = server.login
        yield Check("database", f"PostgreSQL {server.release.text} accepts the login of {login.user}")
        yield check_programs(self.context, login.place, posixpath.join(login.programs, "pg_dump"))
        if not supports_restrict(server.client.number):
            text = f"psql {server.client.text} has no \\restrict, so a restore here needs --as-superuser"
            yield Check(
                "restore", text, CheckStatus.WARNING, f"install a current psql {located(login.place)}"
            )
        yield from restore_checks(self.context, login, usual_role_hosts(login))

    def identify(self) -> tuple[Identity, Place] | None:
        """Read the system identifier."""
        from hasteward_sql.postgresql import read_identity

        login = self._server().login
        return read_identity(self.context, login), login.place

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Back up the server. With ``--primary-only``, a standby is refused."""
        from hasteward_standalone.postgres.dump import dump, refuse_standby

        server = self._server()
        if self.wanted.primary_only:
            refuse_standby(self.context, server)
        return dump(self.context, self.cluster, server, sink, options)

    def restore(self, source: RestoreSource, options: RestoreOptions) -> RestoreOutcome:
        """Restore beside the live databases, and swap."""
        from hasteward_standalone.postgres.restore import restore

        if self.wanted.into:
            raise InvalidInput(
                "--into needs --at: a data directory comes from the saved WAL, and not from a dump",
                hint="add --at latest, or omit --into",
                code="setting.conflict",
            )
        return restore(self.context, self.cluster, self._server_for(source), source, options)

    def _server_for(self, source: RestoreSource) -> Server:
        """Log in while restic fetches the manifest, unless the login may enter only the dumped databases."""
        from hasteward_standalone.postgres.primary import find_server

        if not self.context.databases:
            with suppress(RunFailed):
                return self._server()
        databases = self.context.databases or tuple(source.manifest.catalog.get("databases", ()))
        return find_server(replace(self.context, databases=databases), self.cluster, self.wanted)

    def compare_live(self, source: RestoreSource) -> LiveData:
        """Compare the server's databases and tables with those of a backup."""
        from hasteward_sql import compare_tables
        from hasteward_sql.postgresql import live_tables

        live = live_tables(self.context, self._server().login)
        return compare_tables(self.contents(source, (), recursive=True), source.manifest, live)

    def kept_data(self) -> KeptDataOperations:
        """Return the operations on kept databases."""
        from hasteward_sql.postgresql import discard, in_use, list_kept, undo_restore
        from hasteward_standalone.postgres.restore import destination_of, writable_destination

        context, server = self.context, self._server()
        target = destination_of(self.cluster, server)
        writable = partial(writable_destination, context, self.cluster, server)
        return KeptDataOperations(
            partial(list_kept, context, target),
            lambda chosen: discard(context, writable(DataOperation.DISCARD), chosen),
            lambda run: undo_restore(context, writable(DataOperation.UNDO), run, notes_for=lambda _names: []),
            partial(in_use, context, target),
        )

    def read_foreign(self, file: DumpFile, database: str) -> ForeignDump:
        """Read a dump that another tool has made."""
        from hasteward_sql.postgresql import read_foreign

        return read_foreign(self.context, file, database)

    def scratch_server(self) -> ServerKind:
        """Return the kind of server in which ``verify`` restores."""
        from hasteward_sql.postgresql import POSTGRESQL

        return POSTGRESQL

    @staticmethod
    def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
        """List a backup's databases and tables."""
        from hasteward_sql.postgresql import list_contents

        return list_contents(source, place, recursive=recursive)

    @staticmethod
    def export(context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
        """Write the selected part of a dump."""
        from hasteward_sql.postgresql import export_snapshot

        del context
        return export_snapshot(source, sink, options)

    @staticmethod
    def compare_rows(
        context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare a snapshot's rows with the server or a second snapshot."""
        from hasteward_standalone.postgres.comparison import compare_rows

        return compare_rows(context, cluster, source, options)

    def recover(self, options: RecoveryOptions) -> PlannedRecovery:
        """Plan a recovery from the saved WAL or from pgBackRest's archive."""
        from hasteward_sql import postgresql
        from hasteward_standalone.postgres.restore import writable_destination

        if options.target.before:
            raise _only_to_a_time()
        self._require_host()
        destination = partial(writable_destination, self.context)
        try:
            server = self._server()
        except HastewardError:
            if options.restore or not (options.into or any(options.chains())):
                raise
            server = None  # It would only add the WAL that is not saved yet.
        return postgresql.recover(self.context, self.cluster, server, options, destination)

    def window(self, options: RecoveryOptions) -> RecoveryWindow | None:
        """Return the period that pgBackRest's archive or the saved WAL covers."""
        from hasteward_sql import postgresql

        self._require_host()
        return postgresql.window(self.context, self._server(), options)

    def later_commits(self, logs: SavedChain, backup: RestoreSource | None, selection: Selection) -> bool:
        """Return whether the saved WAL has commits that the backup lacks, and can be replayed here."""
        from hasteward_sql.postgresql import has_later_commits

        if self.context.via is None:
            return False
        return has_later_commits(self.context, self._server(), logs, backup, selection)

    def logs(self, where: Place, identifiers: Mapping[str, str]) -> LogSource:
        """Look at the WAL."""
        from hasteward_sql.postgresql import find_wal

        del where, identifiers  # only a server in a pod has further identifiers
        self._require_host()
        return find_wal(self.context, self._server())

    def changes(
        self, since: datetime, rows: int, options: RecoveryOptions | None = None
    ) -> tuple[LoggedChange, ...]:
        """Refuse: the WAL is not searched for changes."""
        del since, rows, options
        raise _only_to_a_time()

    def _require_host(self) -> None:
        if self.context.via is None:
            raise Refused(
                "PostgreSQL in a pod has point-in-time recovery only under CloudNativePG",
                hint=Suggestion("get backups"),
                code="recovery.off",
            )


def _only_to_a_time() -> InvalidInput:
    return InvalidInput(
        "`get changes` and --before are for MariaDB and MySQL; PostgreSQL is recovered to a time",
        hint=Suggestion("restore", at="10 minutes ago", dry_run=True),
        code="engine.unsupported",
    )
