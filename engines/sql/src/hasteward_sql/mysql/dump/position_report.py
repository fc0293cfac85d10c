"""Tells the user whether point-in-time recovery can start from a finished dump."""

from __future__ import annotations

from hasteward import EngineContext, Gap, StepDone, Warned
from hasteward_sql.mysql.collect.binlog_status import filter_option, status_sql
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.log_settings import how_to_log, with_restart
from hasteward_sql.mysql.dump.attempts import DumpAttempts
from hasteward_sql.mysql.dump.binlog_position import NoPosition
from hasteward_sql.mysql.facts.manifest import Catalog
from hasteward_sql.mysql.facts.session_settings import LOG_BIN


def report_position(context: EngineContext, server: Server, attempts: DumpAttempts, catalog: Catalog) -> None:
    """Record the dump's position in the binary log in `catalog`, and report it, or why there is none.

    ``--binlog-lock`` serves only point-in-time recovery, so a dump that cannot serve it then has a gap. The
    gap is stored with the backup, and so reaches the operator and machines that cannot ask the server.
    """
    emit = context.reporter.emit
    if server.found.get(LOG_BIN) == "ON":
        text = attempts.record_position(catalog)
        is_too_busy = isinstance(attempts.binlog, NoPosition) and attempts.binlog.is_server_busy
        # A position that is missing, or holds only for some tables, limits point-in-time recovery.
        step = StepDone("dump", text, routine="binlog" in catalog)
        emit(Warned("dump.no_position", text) if is_too_busy else step)
    if attempts.binlog_lock and (gap := _recovery_gap(context, server, catalog)):
        emit(gap)


def _recovery_gap(context: EngineContext, server: Server, catalog: Catalog) -> Gap | None:
    """Return why point-in-time recovery cannot start from the dump, or None if it can."""
    if server.found.get(LOG_BIN) != "ON":
        return Gap("dump.no_recovery", "the server writes no binary log", hint=how_to_log(server))
    if reason := catalog.get("no_position"):
        return Gap("dump.no_recovery", f"no point-in-time recovery can start from this backup: {reason}")
    if option := _read_filter(context, server):
        text = f"the binary log is filtered by {option}"
        return Gap("dump.no_recovery", text, hint=f"remove {option} {with_restart(server)}")
    return None


def _read_filter(context: EngineContext, server: Server) -> str:
    """Return the option that filters the binary log, or "". A complete dump must not fail for this query."""
    answer = server.attempt(context, status_sql(server))
    return filter_option(answer.stdout.decode(errors="replace").rstrip("\n").split("\t"))
