"""Exports some databases or one collection of a MongoDB backup, as an archive for mongorestore."""

from __future__ import annotations

import contextlib

from hasteward import DumpSink, ExportOptions, InvalidInput, RestoreSource, some_of
from hasteward_standalone.mongo.collect.archive import ArchiveReader, ArchiveWriter, Prelude
from hasteward_standalone.mongo.collect.selection import Selector, saved_databases


def export(source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
    """Write an archive with only the selected databases or collection, and return True.

    Without a selection, write nothing and return False: the stored file is the export.
    """
    if not options:
        return False
    reader = ArchiveReader()
    writer = ArchiveWriter()
    selector = Selector(
        lambda name: name.database in options.databases and options.table in {"", name.collection}
    )
    with contextlib.closing(selector):
        for _, chunks in source.read(["archive"]):
            for piece in (piece for chunk in chunks for piece in reader.feed(chunk)):
                if isinstance(piece, Prelude):
                    _require_saved(source, piece, options)
                for selected in selector.select(piece):
                    sink.write(writer.encode(selected))
    reader.finish()
    return True


def _require_saved(source: RestoreSource, stored: Prelude, options: ExportOptions) -> None:
    """Raise InvalidInput if the snapshot lacks a database or the collection to export."""
    saved_databases(source.manifest, stored, options.databases)
    database = options.databases[0]
    names = {name.collection for name in stored.names if name.database == database}
    # the catalog also has those that were created during the dump
    names.update(source.manifest.catalog.get("databases", {}).get(database, {}).get("sizes", ()))
    if options.table and options.table not in names:
        raise InvalidInput(
            f"the snapshot has no collection {options.table} in {database}; it has {some_of(sorted(names))}",
            code="restore.no_such_table",
        )
