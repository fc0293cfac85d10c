"""Writes some schemas of a snapshot, or one table, as a file that the server's own client replays."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import DumpSink, ExportOptions, RestoreSource
from hasteward_sql.mysql.facts.preamble import checked_head
from hasteward_sql.mysql.facts.scanner import Chunks
from hasteward_sql.mysql.facts.table_filter import only_table
from hasteward_sql.mysql.restore.edits.catalog_correction import reconciled
from hasteward_sql.mysql.restore.server.checks import check_source, check_table


def export(source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
    """Write the selected schemas or table to `sink` as SQL, and return True.

    Return False without writing if `options` have no selection: the caller then exports the whole dump. The
    SQL of a single table names no schema, so it can be loaded into any schema.
    """
    if not options:
        return False
    schemas = check_source(source.manifest, options.databases)
    chunks: Chunks
    if options.table:
        check_table(reconciled(source, schemas)[0].manifest, schemas[0], options.table)
        chunks = _read_table(source, schemas[0], options.table)
    else:
        chunks = _read_schemas(source, schemas)
    for data in chunks:
        sink.write(data)
    return True


def _read_schemas(source: RestoreSource, names: list[str]) -> Chunks:
    """Yield the dump's header and all sections of these schemas."""
    keys = ["header"]
    for name in names:
        keys += [f"{kind}:{name}" for kind in ("schema", "tables", "programs", "views")]
    for _, chunks in source.read(keys):
        yield from chunks


def _read_table(source: RestoreSource, schema: str, table: str) -> Iterator[bytes]:
    """Yield the definition and the rows of one table from the dump of its schema.

    Statements that create, drop or select the schema are stripped, so that the SQL loads into any schema.
    """
    for _, chunks in source.read([f"tables:{schema}"]):
        yield from only_table(checked_head(chunks, strip=True), table)
