"""A recovered server after its promotion."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from hasteward import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    InvalidInput,
    KeptServer,
    LastCommit,
    Refused,
    RunFailed,
    Selection,
    Warned,
    counted,
)
from hasteward_sql.postgresql.collect.catalog import ServerGlobals, read_globals
from hasteward_sql.postgresql.collect.client import Login, query, run_script
from hasteward_sql.postgresql.collect.replica import listed_in, unlogged_tables
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.dump.databases import Source
from hasteward_sql.postgresql.dump.gaps import DROPPING_CONNECTION_LIMIT
from hasteward_sql.postgresql.dump.incomplete import mark_of
from hasteward_sql.postgresql.dump.run import write
from hasteward_sql.postgresql.dump.selection import choose_databases, select
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.recovery.history import WalHistory, format_lsn
from hasteward_sql.postgresql.recovery.live_server import read_wal_state

_PREPARED = """
SELECT to_json(array(SELECT datname FROM pg_prepared_xacts JOIN pg_database ON datname = database
 WHERE datallowconn))
"""
_ROLL_BACK = """
SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE database = current_database() \\gexec
"""
#: how PostgreSQL reports damaged files; any other failure of a dump says nothing about the archive
_DAMAGE = re.compile(
    r"invalid page in block|(missing|unexpected) chunk|data is corrupt|could not access status of transaction"
)


def require_on_history(context: EngineContext, login: Login, live: WalHistory) -> WalHistory:
    """Raise Refused if the replay ended on a timeline that the `live` server has abandoned.

    PostgreSQL follows such a branch without an error. Returns the history of the promoted server, whose last
    fork is where the replay ended.
    """
    reached = read_wal_state(context, login).history
    _, end = reached.forks[-1]
    timeline = reached.timeline_at(end - 1)
    if timeline != live.timeline_at(end - 1):
        raise Refused(
            f"the replay ended at {format_lsn(end)} of timeline {timeline},"
            f" which is not in the history of the live server on timeline {live.timeline}",
            hint=f"check that the archive has {live.file}",
            code="recovery.timeline",
        )
    return reached


def roll_back_prepared(context: EngineContext, login: Login) -> None:
    """Roll back the prepared transactions in a recovered server, and warn about them.

    They were not committed at the recovered moment, and their locks would block a dump.
    """
    databases = query(context, login, _PREPARED)
    for name in sorted(set(databases)):
        run_script(context, login, _ROLL_BACK, what="rolling back prepared transactions", database=name)
        count = counted(databases.count(name), "prepared transaction")
        text = f"left out of {name}, because not committed at that moment: {count}"
        context.reporter.emit(Warned("recovery.prepared", f"{text}; a later time may have them"))


def unlogged_by_database(context: EngineContext, login: Login, names: Sequence[str]) -> dict[str, list[str]]:
    """Return the unlogged tables, as ``schema.table``, for each of the databases in `names`."""
    listed = unlogged_tables(context, login, names)
    return {name: listed_in(name, listed) for name in names}


@dataclass(frozen=True, slots=True)
class RecoveredPostgres:
    """A promoted scratch server. Implements `hasteward.RecoveredServer`.

    If it is dumped `for_restore`, a database that was half dropped or half loaded is refused.
    """

    context: EngineContext
    server: Server
    last_commit: LastCommit
    #: Lets the server outlive the run, and returns how to connect to it.
    keep: Callable[[], KeptServer]
    for_restore: bool = True

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the recovered server like a backup. Raises Refused if its data files turn out damaged."""
        try:
            return self._dump(sink, options)
        except RunFailed as error:
            if not _DAMAGE.search(error.message):
                raise
            raise Refused(
                f"the recovered data is damaged: {error.message.rstrip(';')}",
                hint="the base backup may have copied the damage, so check the live server with pg_amcheck",
                code="recovery.archive",
            ) from error

    def _dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the selected databases, and list their unlogged tables in the catalog.

        A recovery leaves these tables empty, which a restore must know before it replaces their live rows.
        """
        context = self.context
        login = self.server.login
        release = self.server.release
        server_globals = read_globals(context, login)
        if self.for_restore:
            _require_complete_databases(server_globals, options.selection)
        choice = select(context, login, release.major, server_globals, options.selection)
        options.announce(choice.names)
        writer, catalog = write(
            context, Source(login, release, in_recovery=False), sink, server_globals, choice
        )
        for name, tables in unlogged_by_database(context, login, choice.names).items():
            catalog["databases"][name]["unlogged"] = tables
        return DumpProof(str(login), release.text, writer.sections, dict(catalog))


def _require_complete_databases(server_globals: ServerGlobals, selection: Selection) -> None:
    """Raise if a selected database did not exist at the recovered moment, or was being dropped or loaded.

    A restore would otherwise replace live data with a partial database. `server_globals` describes the
    recovered server.
    """
    rows = {str(row["datname"]): row for row in server_globals.databases}
    user_databases = [name for name, row in rows.items() if not has_our_name(name, row["comment"])]
    for name in filter(selection.holds, selection.databases or user_databases):
        if name not in rows:
            existing = choose_databases(server_globals).names
            raise InvalidInput(
                f"database {name} did not exist at that moment",
                hint=f"give another --at, or one of these: {', '.join(existing)}",
                code="recovery.no_such_database",
            )
        dropped = rows[name]["datconnlimit"] == DROPPING_CONNECTION_LIMIT
        if dropped or mark_of(rows[name]):
            raise Refused(
                f"at that moment database {name} was being {'dropped' if dropped else 'loaded by a restore'}",
                hint="give an earlier --at, or name other databases with --database",
                code="recovery.incomplete",
            )
