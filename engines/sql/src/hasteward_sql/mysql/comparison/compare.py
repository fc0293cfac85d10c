"""What the engines call for the hook `compare_rows`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NoReturn

from hasteward import (
    CompareOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    RestoreSource,
    RowComparison,
    Selection,
)
from hasteward_sql.comparison.compare import compare_rows
from hasteward_sql.comparison.tables import TableName
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.comparison.command import client_command
from hasteward_sql.mysql.comparison.dialect import MysqlDialect
from hasteward_sql.mysql.facts.session_settings import LOG_BIN


def compare_with_server(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    options: CompareOptions,
    dump: Callable[[DumpSink, Selection], DumpProof],
) -> RowComparison:
    """Compare `source` with what `dump` writes. The script is meant for `server`."""
    client = client_command(server)
    dialect = MysqlDialect(context.run.id, options, client=client, lower_case=server.lower_case)

    def live_dump(sink: DumpSink, without_rows: Sequence[TableName]) -> DumpProof:
        return dump(sink, dialect.selection(without_rows))

    return compare_rows(context, dialect, source, options, live_dump)


def compare_backups(context: EngineContext, source: RestoreSource, options: CompareOptions) -> RowComparison:
    """Compare `source` with `CompareOptions.against`, without a server."""
    return compare_rows(context, MysqlDialect(context.run.id, options), source, options, _no_live_dump)


def without_position(server: Server) -> Server:
    """The server for a dump that seeks no position in the binary log, which can take MySQL many starts."""
    return replace(server, found={**server.found, LOG_BIN: "OFF"})


def _no_live_dump(_sink: DumpSink, _without_rows: Sequence[TableName]) -> NoReturn:
    raise AssertionError("two backups are compared without a server")
