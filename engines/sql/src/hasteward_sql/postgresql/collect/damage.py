"""Reads tables as pg_dump does, to find those that are damaged. The rows stay where psql runs."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import EngineContext, RunFailed, capture, located
from hasteward_sql.postgresql.collect.client import Login, one_line, psql, read_only_session, without_prompt
from hasteward_sql.postgresql.facts.damage import Damage, damage_in, has_lost_connection
from hasteward_sql.postgresql.facts.encoding import codec_of
from hasteward_sql.postgresql.facts.excluded_rows import Name

# shellcheck shell=sh
_DISCARD_ROWS = 'while [ "$(head -c 16777216 | wc -c)" -gt 0 ]; do echo; done'
#: The rows are not converted, since that can fail for a sound table. A line is printed for every 16 MiB of
#: them, so that a large table is not taken for a stall.
_SETUP = rf"""SET statement_timeout = 0; SET lock_timeout = '2s'; SET row_security = off;
SET client_min_messages = error;
\o |{_DISCARD_ROWS}
SELECT set_config('client_encoding', current_setting('server_encoding'), false);
\echo <encoding :ENCODING >
\set VERBOSITY verbose
\set SHOW_CONTEXT never
\set ON_ERROR_STOP off
"""
_READ = "\\echo <table {oid}>\nSELECT format('COPY %s TO STDOUT', {oid}::regclass) \\gexec\n"
_ENCODING = re.compile(rb"<encoding (\w+) >")
_TABLE = re.compile(r"<table (\d+)>\n")


class ServerGoneError(RunFailed):
    """The connection was lost while `table` was read. The server may have crashed on it."""

    def __init__(self, message: str, *, table: Name) -> None:
        super().__init__(message)
        self.table = table


def find_damage(
    context: EngineContext, login: Login, database: str, tables: Mapping[int, Name]
) -> list[Damage]:
    """Read all rows of `tables`, which are given by their OIDs, and return those that are damaged.

    A table that is locked, dropped or denied is not damaged. Raises ServerGoneError, or RunFailed if psql
    cannot connect.
    """
    script = read_only_session(login, 0) + _SETUP + "".join(_READ.format(oid=oid) for oid in tables)
    # With one stream for both, each error follows the name of its table.
    argv = ["sh", "-c", 'exec "$@" 2>&1', "sh", *psql(context, login, database, "lc_messages=C")]
    answer = capture(context, login.place, argv, feed=login.feed + script)
    encoding = _ENCODING.search(answer.stdout)
    output = answer.stdout.decode(codec_of(encoding[1].decode()) if encoding else "utf-8", "replace")
    before, *parts = _TABLE.split(output)
    reports = {tables[int(oid)]: report for oid, report in zip(parts[::2], parts[1::2], strict=True)}
    if answer.exit_status != 0:
        last_table, last_report = reports.popitem() if reports else (None, before)
        if last_table and has_lost_connection(last_report):
            raise ServerGoneError(one_line(last_report), table=last_table)
        message = f"psql {located(login)} exited with {answer.exit_status}: {one_line(last_report)}"
        raise without_prompt(RunFailed(message, code="psql.failed"))
    return [Damage(table, reason) for table, report in reports.items() if (reason := damage_in(report))]
