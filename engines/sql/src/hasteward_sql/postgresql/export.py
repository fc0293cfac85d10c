"""Extracts some databases, or one table, from a stored dump. Plain psql can replay the output."""

from __future__ import annotations

from hasteward import DumpSink, ExportOptions, RestoreOptions, RestoreSource
from hasteward_sql.postgresql.names import FORMAT
from hasteward_sql.postgresql.restore.gates import check_source
from hasteward_sql.postgresql.restore.table.run import read_table

_DATABASE_SECTION_KINDS = ("create", "session", "database", "sequences", "rights")


def export_snapshot(source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
    """Write the selected databases or table to `sink` as SQL.

    Databases are written as ``pg_dump --create`` would, without roles. Of a table, the columns and rows are
    written. Returns False if nothing is selected, or if the snapshot has another format.
    """
    if not options or source.manifest.format != FORMAT:
        return False
    databases = check_source(source.manifest, RestoreOptions(databases=options.databases))
    if options.table:
        table = read_table(source, databases[0], options.table, whole=False).table
        for _, stored in source.read([f"database:{databases[0]}"]):
            for piece in table.script(stored, table.schema, table.name):
                sink.write(piece)
        return True
    keys = [
        section.key
        for section in source.manifest.sections
        if section.kind == "header" or (section.kind in _DATABASE_SECTION_KINDS and section.name in databases)
    ]
    for _, stored in source.read(keys):
        for chunk in stored:
            sink.write(chunk)
    return True
