"""Finds the databases and tables of a backup that a live server lacks. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from hasteward import Contents, InvalidInput, Item, LiveData, LostData, Manifest
from hasteward_sql.contents import WITHOUT_ROWS

#: A table with fewer bytes in the dump may be a queue, which is often empty. It may even have had no rows.
_SURELY_ROWS_BYTES = 4096


def compare_tables(
    saved: Contents | None, manifest: Manifest, live: Mapping[str, Mapping[str, bool]]
) -> LiveData:
    """Compare the recursive listing of a backup with a server's tables, by database.

    `live` says of each table whether it has rows. Raises InvalidInput if the backup could not be listed.
    """
    if saved is None:
        raise InvalidInput("the backup is of another kind of database", code="snapshot.format")
    tables: dict[str, list[Item]] = defaultdict(list)
    for item in saved.items:
        tables[item.place[0]] += [item] if item.kind in {"table", "collection"} else []
    losses: list[LostData] = []
    for name, own in tables.items():
        losses += _losses_in(name, own, tables_with_rows(manifest, name), live.get(name))
    return LiveData(is_empty=not any(any(own.values()) for own in live.values()), losses=tuple(losses))


def tables_with_rows(manifest: Manifest, database: str) -> set[str] | None:
    """Return the tables of which the backup has rows, or None if it has not measured them."""
    entries = manifest.catalog.get("databases") or manifest.catalog.get("schemas") or {}
    rows = entries.get(database, {}).get("rows")
    return None if rows is None else {name for name, size in rows.items() if int(size.split()[0])}


def _losses_in(
    database: str, saved: Sequence[Item], filled: set[str] | None, live: Mapping[str, bool] | None
) -> Iterator[LostData]:
    """Yield what a database lacks of the `saved` tables. `live` is None if it does not exist."""
    if live is None:
        yield LostData("database", database, "", 0, None)
        return
    had_data = any(table.note != WITHOUT_ROWS for table in saved) if filled is None else bool(filled)
    if had_data and not any(live.values()):
        yield LostData("database", database, "", 0, 0)
    for table in saved:
        # A partitioned table has its partitions' rows in the manifest, but none in the dump.
        dumped = (table.size or 0) if table.size_of == "dump" else 0
        had_rows = dumped >= _SURELY_ROWS_BYTES or (dumped > 0 and table.name in (filled or ()))
        if table.name not in live:
            yield LostData(table.kind, database, table.name, dumped, None)
        elif had_rows and not live[table.name]:
            yield LostData(table.kind, database, table.name, dumped, 0)
