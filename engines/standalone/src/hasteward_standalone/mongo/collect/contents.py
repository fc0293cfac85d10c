"""Lists the databases and collections of a backup."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Contents, Item, RestoreSource
from hasteward_sql import WITHOUT_ROWS, of_databases
from hasteward_standalone.mongo.collect.archive import BUCKETS, ArchiveReader, CollectionKind, Prelude
from hasteward_standalone.mongo.collect.journal import is_live
from hasteward_standalone.mongo.collect.selection import saved_databases


def stored_prelude(source: RestoreSource) -> Prelude:
    """Read a backup's list of collections, and nothing after it."""
    reader = ArchiveReader()
    pieces = (
        piece for _, chunks in source.read(["archive"]) for chunk in chunks for piece in reader.feed(chunk)
    )
    prelude = next(piece for piece in pieces if isinstance(piece, Prelude))
    pieces.close()
    return prelude


def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents:
    """List the databases and collections of a MongoDB backup.

    Two sources are combined: the catalog has only the largest collections, and the archive's prelude lacks
    the collections created during the dump.

    `place` narrows the list: (), (database,) or (database, collection).
    """
    catalog = source.manifest.catalog
    prelude = stored_prelude(source)
    names = saved_databases(source.manifest, prelude, ())
    entries = {name: catalog.get("databases", {}).get(name, {}) for name in names}

    def collections(database: str) -> Iterator[Item]:
        """Yield an item for each collection and view of a database, with its size if that is known."""
        sizes = entries[database].get("sizes", {})
        emptied = catalog.get("without_rows", {}).get(database, ())
        own = (listed for listed in prelude.collections if listed.name.database == database)
        kinds = {listed.name.collection: listed.kind for listed in own if is_live(listed.name)}
        # A time series X has its documents in system.buckets.X. The two are listed as one item.
        for name in {name.removeprefix(BUCKETS) for name in (*kinds, *sizes)}:
            if kinds.get(name) is CollectionKind.VIEW:
                yield Item(name, "view", (database, name))
            elif name in emptied:
                yield Item(name, "collection", (database, name), note=WITHOUT_ROWS)
            else:
                size = sizes.get(BUCKETS + name, sizes.get(name))
                yield Item(name, "collection", (database, name), size, "dump")

    totals = {name: entry.get("bytes") for name, entry in entries.items()}
    return of_databases(totals, collections, place, recursive=recursive, offers=("database", "as"))
