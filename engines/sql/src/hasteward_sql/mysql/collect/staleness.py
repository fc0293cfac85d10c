"""Whether a replica lacks recent commits of its source. Its dumps and its saved logs then lack them too."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Literal, NamedTuple

from hasteward import EngineContext, RunFailed, Warned, located
from hasteward_sql.gaps import LAG_SECONDS, stale
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.look import read_look
from hasteward_sql.mysql.facts.look import MysqlLook, Replication

#: The state and its age for each thread that applies replicated transactions. The first column is 1 for a
#: worker. MariaDB shows these threads to a user with PROCESS, and MySQL to one with SELECT.
_APPLIERS = {
    Flavour.MARIADB: "SELECT COMMAND = 'Slave_worker', STATE, TIME FROM information_schema.PROCESSLIST"
    " WHERE COMMAND IN ('Slave_SQL', 'Slave_worker')",
    Flavour.MYSQL: "SELECT NAME LIKE '%worker', PROCESSLIST_STATE, IFNULL(PROCESSLIST_TIME, 0)"
    " FROM performance_schema.threads WHERE NAME REGEXP '^thread/sql/(slave|replica)_(sql|worker)$'",
}
_IDLE_STATES = ("has read all relay log", "Waiting for work from SQL thread", "an event from Coordinator")
#: A replica that keeps up runs out of work now and then, so it is looked at for ten seconds.
_BACKLOG_LOOKS = 20
_SECONDS_BETWEEN_LOOKS = 0.5
#: A Galera member applies the commits of the others a little later. This waits for those made so far.
CATCH_UP = "SET SESSION wsrep_sync_wait = 1; SELECT 1 INTO @applied;"
#: the error of `CATCH_UP` after `repl.causal_read_timeout`, 30 s by default
_STILL_BEHIND = "ERROR 1205 "


class Staleness(NamedTuple):
    """One reason why a replica is stale. A ``delay`` is configured, and so has no remedy."""

    cause: Literal["delay", "pause", "source", "lag"]
    why: str
    remedy: str = ""


def report_staleness(context: EngineContext, server: Server) -> None:
    """Report that the backup may lack recent data (a gap), if the server is a stopped or lagging replica."""
    catch_up(context, server)
    try:
        look = read_look(context, server)
    except RunFailed as error:  # That must not cost the backup.
        text = f"cannot tell whether the server is a stale replica: {error.message}"
        context.reporter.emit(Warned("dump.lag_unknown", text))
        return
    for found in server_staleness(server, look):
        context.reporter.emit(stale(*found))
    if look.channels is not None:
        return
    if look.replication is Replication.RUNNING:
        _report_backlog(context, server)
    elif look.replication is Replication.NONE and look.read_only:
        text = f"the server is read-only; to see whether it is a stale replica, {needed_privilege(server)}"
        context.reporter.emit(Warned("dump.lag_unknown", text))


def catch_up(context: EngineContext, server: Server) -> None:
    """Let a Galera member apply all that its cluster has committed so far, and report a gap if it cannot.

    Otherwise a backup could lack a commit that another member had confirmed before the backup began. Any
    other error is left to the dump.
    """
    if server.galera and _STILL_BEHIND in server.attempt(context, CATCH_UP).stderr:
        why = f"the member {located(server.where)} has not applied all commits of its cluster in time"
        gap = replace(stale("lag", why), hint="let it catch up, or back up another member")
        context.reporter.emit(gap)


def _report_backlog(context: EngineContext, server: Server) -> None:
    """Report a running replica that does not catch up, for a user who may not run SHOW REPLICA STATUS.

    Such a user cannot see the age of a backlog, so any lasting backlog is a gap.
    """
    needs = needed_privilege(server)
    for _ in range(_BACKLOG_LOOKS):
        appliers = _read_appliers(context, server)
        if not appliers:
            text = f"the server is a replica; to see how far behind it is, {needs}"
            context.reporter.emit(Warned("dump.lag_unknown", text))
            return
        if not any(applier.is_behind for applier in appliers):
            return
        context.clock.sleep(_SECONDS_BETWEEN_LOOKS)
    remedy = f"let it catch up; to tell a short lag from a long one, {needs}"
    context.reporter.emit(stale("lag", "the replica has a backlog of unknown age", remedy))


class _Applier(NamedTuple):
    """A thread that applies replicated transactions, or hands them to workers."""

    is_worker: bool
    state: str
    seconds: int

    @property
    def is_behind(self) -> bool:
        """Whether received transactions wait. Workers have short queues, which count only if they are old."""
        is_idle = any(words in self.state for words in _IDLE_STATES)
        return not is_idle and (not self.is_worker or self.seconds > LAG_SECONDS)


def _read_appliers(context: EngineContext, server: Server) -> list[_Applier]:
    """Return the replica's threads; none if the user may not see them."""
    try:
        rows = server.table(context, _APPLIERS[server.flavour])
    except RunFailed:
        return []
    return [_Applier(is_worker == "1", state, int(seconds)) for is_worker, state, seconds in rows]


def server_staleness(server: Server, look: MysqlLook) -> Iterator[Staleness]:
    """Yield the reasons why the server is a stale replica."""
    for channel in look.channels or ():
        yield from channel_staleness(channel)
    if look.channels is None and look.replication is Replication.STOPPED:
        yield stopped_for_unknown_reason(server)


def stopped_for_unknown_reason(server: Server) -> Staleness:
    """Return what a user who may not run SHOW REPLICA STATUS learns of a stopped replica."""
    needs = needed_privilege(server)
    remedy = f"see SHOW REPLICA STATUS; to tell a promoted replica from a broken one, {needs}"
    return Staleness("pause", "replication is stopped, or has lost its source", remedy)


def needed_privilege(server: Server) -> str:
    """Say what the user needs to run SHOW REPLICA STATUS."""
    privilege = "SLAVE MONITOR" if server.flavour is Flavour.MARIADB else "REPLICATION CLIENT"
    return f"{server.user} needs {privilege}"


def channel_staleness(channel: Mapping[str, str]) -> Iterator[Staleness]:
    """Judge a row of SHOW SLAVE STATUS. The text of an error is left out, because it quotes rows."""
    what = f"replication from {channel['Master_Host']}"
    delay = int(channel["SQL_Delay"])
    threads = {channel["Slave_IO_Running"], channel["Slave_SQL_Running"]}
    behind = channel["Seconds_Behind_Master"]
    if delay > LAG_SECONDS:
        yield Staleness("delay", f"{what} is delayed by {delay} s")
    if error := int(channel["Last_SQL_Errno"]) or int(channel["Last_IO_Errno"]):
        remedy = "fix the error that SHOW REPLICA STATUS shows"
        yield Staleness("source", f"{what} fails with error {error}", remedy)
    elif "No" in threads:
        yield Staleness("pause", f"{what} is stopped", "START REPLICA (RESET REPLICA ALL if it was promoted)")
    elif behind != "NULL" and int(behind) > delay + LAG_SECONDS:
        yield Staleness("lag", f"{what} is {behind} s behind", "let it catch up")
