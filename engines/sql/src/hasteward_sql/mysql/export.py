"""Writes some schemas of a snapshot, or one table, as a file that the server's own client replays."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import DumpSink, ExportOptions, RestoreSource
from hasteward_sql.mysql.gates import check_source, check_table
from hasteward_sql.mysql.parts import only_table
from hasteward_sql.mysql.preamble import checked_head
from hasteward_sql.mysql.reconcile import reconciled
from hasteward_sql.mysql.scanner import Chunks


def export(source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
    """Implements the hook. A table names no schema, so it can be replayed into any."""
    if not options:
        return False
    schemas = check_source(source.manifest, options.databases)
    if options.table:
        check_table(reconciled(source, schemas)[0].manifest, schemas[0], options.table)
    for data in _table(source, schemas[0], options.table) if options.table else _schemas(source, schemas):
        sink.write(data)
    return True


def _schemas(source: RestoreSource, names: list[str]) -> Chunks:
    keys = [f"{kind}:{name}" for name in names for kind in ("schema", "tables", "programs", "views")]
    for _, chunks in source.read(["header", *keys]):
        yield from chunks


def _table(source: RestoreSource, schema: str, table: str) -> Iterator[bytes]:
    for _, chunks in source.read([f"tables:{schema}"]):
        yield from only_table(checked_head(chunks, mend=True), table)
