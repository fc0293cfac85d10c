"""Finds the databases and tables of a backup that a live server lacks. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from hasteward import Contents, InvalidInput, Item, LiveData, Manifest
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
    filled = {name: _tables_with_rows(manifest, name) for name in tables}
    missing = {name: _missing_in(name, own, filled[name], live.get(name)) for name, own in tables.items()}
    lacking = tuple(name for name in tables if missing[name])
    with_rows = {name for name, own in live.items() if any(own.values())}
    has_whole_ones = bool(lacking and with_rows.intersection(tables).difference(lacking))
    return LiveData(
        is_empty=not with_rows,
        missing=tuple(text for name in lacking for text in missing[name]),
        restore={"database": lacking} if has_whole_ones else {},
        emptied=tuple(
            f"{name}.{table.name}"
            for name, own in tables.items()
            for table in own
            # A partitioned table has its partitions' rows in the manifest, but none in the dump.
            if table.size_of == "dump"
            and table.name in (filled[name] or ())
            and live.get(name, {}).get(table.name) is False
        ),
    )


def _tables_with_rows(manifest: Manifest, database: str) -> set[str] | None:
    """Return the tables of which the backup has rows, or None if it has not measured them."""
    entries = manifest.catalog.get("databases") or manifest.catalog.get("schemas") or {}
    rows = entries.get(database, {}).get("rows")
    return None if rows is None else {name for name, size in rows.items() if int(size.split()[0])}


def _missing_in(
    database: str, saved: Sequence[Item], filled: set[str] | None, live: Mapping[str, bool] | None
) -> list[str]:
    """Name what a database lacks of the `saved` tables. `live` is None if it does not exist."""
    if live is None:
        return [f"database {database}"]
    had_data = any(table.note != WITHOUT_ROWS for table in saved) if filled is None else bool(filled)
    if had_data and not any(live.values()):
        return [f"the data of database {database}"]
    missing = []
    for table in saved:
        had_rows = table.size_of == "dump" and (table.size or 0) >= _SURELY_ROWS_BYTES
        if table.name not in live:
            missing.append(f"{table.kind} {database}.{table.name}")
        elif had_rows and not live[table.name]:
            missing.append(f"the data of {table.kind} {database}.{table.name}")
    return missing
