"""The two levels of a server's backup: databases, and their tables."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from hasteward import Contents, Item

#: the note on an item of which a backup has only the definition
WITHOUT_ROWS = "saved without rows"


def of_databases(
    sizes: Mapping[str, int | None],
    tables_of: Callable[[str], Iterable[Item]],
    place: tuple[str, ...],
    *,
    recursive: bool,
    offers: tuple[str, ...] = ("database", "table", "as"),
) -> Contents:
    """List the databases of a backup, and their tables if `recursive` or if `place` names a database.

    `sizes` has the bytes of each database in the dump, and `tables_of` lists a database's tables. `place`
    narrows the list: (), (database,) or (database, table). `offers` names the options with which a restore
    can select a part of this backup.
    """

    def items() -> Iterator[Item]:
        """Yield each database that `place` selects, followed by its tables if they are asked for."""
        for name, size in sizes.items():
            if place and place[0] != name:
                continue
            restore = {"database": (name,)}
            yield Item(name, "database", (name,), size, "dump", opens=True, restore=restore, offers=("as",))
            if place or recursive:
                yield from (table for table in tables_of(name) if table.place[: len(place)] == place)

    return Contents("databases", place, items(), offers)


def table_item(database: str, name: str, *, dumped: int | None, on_disk: int | None, emptied: bool) -> Item:
    """Return a table's entry in the listing of a backup. `name` is as ``--table`` takes it.

    The size is its bytes in the dump (`dumped`), or else the server's estimate (`on_disk`). An `emptied`
    table was saved without rows, so no restore options are suggested for it.
    """
    if emptied:
        return Item(name, "table", (database, name), note=WITHOUT_ROWS)
    size = (dumped, "dump") if dumped else (on_disk or None, "disk")
    return Item(
        name,
        "table",
        (database, name),
        *size,
        restore={"database": (database,), "table": name},
        offers=("as",),
    )
