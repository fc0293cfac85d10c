"""What a backup holds, and where to look for a database or a table that was dropped."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import datetime
from itertools import pairwise

from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.manifest import MAX_PARTS, Manifest

#: a history of up to this many backups is read completely; each read starts restic once
_SHORT_HISTORY = 12
#: in a longer history, this many of the largest drops in size are examined
_DROPS_EXAMINED = 4


@dataclass(frozen=True, slots=True)
class Item:
    """A database, a table, a directory, a file or another `kind` of object in a backup.

    `place` holds the arguments with which ``hasteward ls`` lists the item. `opens` means that it can contain
    other items. `size` is None if it is unknown. Otherwise `size_of` says what was measured: ``dump`` (bytes
    in the backup, before compression), ``disk`` (at the source) or ``file`` (the file's length).

    `restore` holds the settings with which ``hasteward restore`` restores only this item, or None if it
    cannot. `offers` are the settings that may be added: ``as`` or ``into``.
    """

    name: str
    kind: str
    place: tuple[str, ...]
    size: int | None = None
    size_of: str = ""
    _: KW_ONLY
    modified: datetime | None = None
    opens: bool = False
    note: str = ""
    restore: Mapping[str, str | int | tuple[str, ...]] | None = None
    offers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Contents:
    """The result of the hook `contents` for `place`, which is spelled as in its `Item`.

    `items` are the item at `place`, its ancestors and the items in it; the place of an item begins with its
    parent's place. They are iterated once, and sorted unless `ordered` is set. `kind` is ``databases`` or
    ``files``. `offers` are the settings with which ``hasteward restore`` selects a part of such a backup.
    `incomplete` gives the reason if there may be more items.
    """

    kind: str
    place: tuple[str, ...]
    items: Iterable[Item]
    offers: tuple[str, ...] = ()
    ordered: bool = False
    incomplete: str = ""


def backup_contains(manifest: Manifest, databases: Sequence[str], table: str) -> bool | None:
    """Return whether the backup contains all `databases`, and `table` in the first of them.

    `table` may be "" to ask only for the databases. Returns None if the manifest does not say.
    """
    catalog = DumpCatalog(manifest.catalog)
    has_databases = catalog.has_databases(databases)
    if not has_databases or not table:
        return has_databases
    database = databases[0]
    tables = catalog.tables_of(database)
    if tables is not None:
        # In a backup by an earlier release, the catalog may lack a table that a migration had just made.
        return table in tables or f"table {table}" in _part_names(manifest, database)
    if catalog.counts_no_tables(database):
        return False
    return _has_table_part(manifest, database, table)


def _part_names(manifest: Manifest, database: str) -> list[str]:
    """Return the names of the objects recorded for a database's dump, such as ``table public.orders``."""
    sections = [section for section in manifest.sections if section.name == database]
    names: list[str] = []
    for section in sections:
        names.extend(name for name, *_ in section.parts)
    return names


def _has_table_part(manifest: Manifest, database: str, table: str) -> bool | None:
    """Return whether `table` is among the recorded parts of a database's dump.

    Quotes are ignored, and `table` may lack its schema. Returns None if the table is not found but the
    manifest may not have recorded every part.
    """
    parts = _part_names(manifest, database)
    tables = (name.removeprefix("table ").replace('"', "") for name in parts if name.startswith("table "))
    if any(table.replace('"', "") in {name, name.partition(".")[2]} for name in tables):
        return True
    all_recorded = parts and sum(len(section.parts) for section in manifest.sections) < MAX_PARTS
    return False if all_recorded else None


def backups_to_probe(sizes: Sequence[int | None]) -> list[int]:
    """Return the indexes of the backups to search for a database or table that the newest backup lacks.

    `sizes` are the sizes of the backups, newest first. A misspelt name must not cost a read of every backup,
    so a long history is sampled at 1, 2, 4, 8, ... and at its end. The backups just before the largest drops
    in size are added, to find data that existed only for a short time.
    """
    if len(sizes) <= _SHORT_HISTORY:
        return list(range(1, len(sizes)))
    oldest = len(sizes) - 1
    drops = []
    for index, (newer, older) in enumerate(pairwise(sizes), 1):
        if newer is not None and older is not None and newer < older:
            drops.append((newer - older, index))
    before_largest_drops = {index for _, index in sorted(drops)[:_DROPS_EXAMINED]}
    powers_of_two = {2**power for power in range(oldest.bit_length())}
    return sorted(powers_of_two | before_largest_drops | {oldest})
