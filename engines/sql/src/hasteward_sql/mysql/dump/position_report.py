"""Tells the user whether point-in-time recovery can start from a finished dump."""

from __future__ import annotations

from hasteward import EngineContext, Gap, StepDone, Warned
from hasteward_sql.mysql.collect.binlog_status import filter_option, status_sql
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.dump.attempts import DumpAttempts
from hasteward_sql.mysql.facts.manifest import Catalog
from hasteward_sql.mysql.facts.session_settings import LOG_BIN

_NO_POSITION = "dump.no_position"


def report_position(context: EngineContext, server: Server, attempts: DumpAttempts, catalog: Catalog) -> None:
    """Record the dump's position in the binary log in `catalog`, and report it, or why there is none.

    ``--binlog-lock`` serves only point-in-time recovery, so a dump that cannot serve it then has a gap. The
    gap is stored with the backup, and so reaches the operator and machines that cannot ask the server.
    """
    emit = context.reporter.emit
    if server.found.get(LOG_BIN) != "ON":
        if attempts.binlog_lock:
            hint = "set log_bin in the server's option file, restart it, and make a backup"
            emit(Gap(_NO_POSITION, "the server writes no binary log", hint=hint))
        return
    text = attempts.record_position(catalog)
    reason = catalog.get("no_position", "")
    if reason and attempts.binlog_lock:
        emit(Gap(_NO_POSITION, text))
    elif "--binlog-lock" in reason:  # only the reasons that blame a busy server mention this option
        emit(Warned(_NO_POSITION, text))
    else:
        # A position that is missing, or holds only for some tables, limits point-in-time recovery.
        emit(StepDone("dump", text, routine="binlog" in catalog))
    if attempts.binlog_lock and not reason and (option := _read_filter(context, server)):
        hint = f"remove {option} in the server's option file, restart it, and make a backup"
        emit(Gap(_NO_POSITION, f"the binary log is filtered by {option}", hint=hint))


def _read_filter(context: EngineContext, server: Server) -> str:
    """Return the option that filters the binary log, or "". A complete dump must not fail for this query."""
    answer = server.attempt(context, status_sql(server))
    return filter_option(answer.stdout.decode(errors="replace").rstrip("\n").split("\t"))
