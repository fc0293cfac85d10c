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
)
from hasteward_sql.formatting import counted
from hasteward_sql.postgresql.collect.catalog import Globals, read_globals
from hasteward_sql.postgresql.collect.client import Login, query, run_script
from hasteward_sql.postgresql.collect.replica import unlogged_tables
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.dump import Source, choose_databases, select, write
from hasteward_sql.postgresql.dump.gaps import INVALID
from hasteward_sql.postgresql.dump.incomplete import mark_of
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.recovery.history import WalHistory, format_lsn
from hasteward_sql.postgresql.recovery.live import read_wal_state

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
    """The history of the promoted server, whose last fork is where replay ended. Raises Refused if that is on
    an abandoned branch, which PostgreSQL follows without an error.
    """
    reached = read_wal_state(context, login).history
    _, end = reached.forks[-1]
    if (timeline := reached.timeline_at(end - 1)) != live.timeline_at(end - 1):
        raise Refused(
            f"the replay ended at {format_lsn(end)} of timeline {timeline}, which has not led to the live"
            f" server on timeline {live.timeline}",
            hint=f"check that the archive has {live.file}",
            code="recovery.timeline",
        )
    return reached


def roll_back_prepared(context: EngineContext, login: Login) -> None:
    """They were not committed at the moment, and their locks would stop a dump."""
    databases = query(context, login, _PREPARED)
    for name in sorted(set(databases)):
        run_script(context, login, _ROLL_BACK, what="rolling back prepared transactions", database=name)
        count = counted(databases.count(name), "prepared transaction")
        text = f"left out of {name}, because not committed at that moment: {count}"
        context.reporter.emit(Warned("recovery.prepared", text))


def unlogged_by_database(context: EngineContext, login: Login, names: Sequence[str]) -> dict[str, list[str]]:
    """``schema.table`` of the unlogged tables in each of these databases."""
    listed = unlogged_tables(context, login, names)
    return {
        name: [entry.removeprefix(f"{name}: ") for entry in listed if entry.startswith(f"{name}: ")]
        for name in names
    }


@dataclass(frozen=True, slots=True)
class RecoveredPostgres:
    """Implements `hasteward.RecoveredServer`. A dump `for_restore` has whole databases only."""

    context: EngineContext
    server: Server
    last_commit: LastCommit
    keep: Callable[[], KeptServer]
    for_restore: bool = True

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Like a backup; the catalog also names the unlogged tables, for the gate of a restore."""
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
        context, login, release = self.context, self.server.login, self.server.release
        found = read_globals(context, login)
        if self.for_restore:
            _require_whole(found, options.selection)
        choice = select(context, login, release.major, found, options.selection)
        options.announce(choice.names)
        writer, catalog = write(context, Source(login, release, in_recovery=False), sink, found, choice)
        for name, tables in unlogged_by_database(context, login, choice.names).items():
            catalog["databases"][name]["unlogged"] = tables
        return DumpProof(str(login), release.text, writer.sections, catalog)


def _require_whole(found: Globals, selection: Selection) -> None:
    rows = {str(row["datname"]): row for row in found.databases}
    of_users = [name for name, row in rows.items() if not has_our_name(name, row["comment"])]
    for name in filter(selection.holds, selection.databases or of_users):
        if name not in rows:
            raise InvalidInput(
                f"database {name} did not exist at that moment",
                hint=f"give another --at, or one of these: {', '.join(choose_databases(found).names)}",
                code="recovery.no_such_database",
            )
        dropped = rows[name]["datconnlimit"] == INVALID
        if dropped or mark_of(rows[name]):
            raise Refused(
                f"at that moment database {name} was being {'dropped' if dropped else 'loaded by a restore'}",
                hint="give an earlier --at, or name other databases with --database",
                code="recovery.incomplete",
            )
