"""Lists the databases and tables of a backup."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from functools import partial

from hasteward import Contents, Item, RestoreSource
from hasteward_sql.contents import of_databases, table_item
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.table.definition import table_names
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import FORMAT

#: pg_dump's headings omit quotes and replace line breaks by spaces, and other encodings read as U+FFFD.
#: So a name from a heading is only reliable if it has no space, dot or U+FFFD.
_UNAMBIGUOUS_TABLE = re.compile(r"table ([^ .\ufffd]+)\.([^ .\ufffd]+)")


def list_contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
    """List the databases or tables at the path `place` in a backup; None if it has another format."""
    manifest = source.manifest
    if manifest.format != FORMAT:
        return None
    sizes = {section.name: section.length for section in manifest.sections if section.kind == "database"}
    return of_databases(sizes, partial(_table_items, source), place, recursive=recursive)


def _table_items(source: RestoreSource, database: str) -> Iterator[Item]:
    """Yield each table of a database, with its size in the dump and on disk where they are known."""
    part_sizes = source.manifest.part_sizes(f"database:{database}")
    entry = catalog_of(source.manifest)["databases"][database]
    names = _read_table_names(source, database, part_sizes)
    emptied = {QualifiedName(*name) for name in entry.get("emptied", ())}
    disk_sizes = entry.get("sizes") or {}
    headings = {name: re.sub("[\r\n]", " ", str(name)) for name in names}
    heading_counts = Counter(headings.values())
    for name, heading in headings.items():
        if heading_counts[heading] == 1:
            label = ".".join(name)
            dumped = part_sizes.get(f"rows of table {heading}")
        else:
            # Several tables share this heading, so its size belongs to none of them alone.
            label = name.sql
            dumped = None
        yield table_item(
            database, label, dumped=dumped, on_disk=disk_sizes.get(label), emptied=name in emptied
        )


def _read_table_names(source: RestoreSource, database: str, parts: Collection[str]) -> list[QualifiedName]:
    """Return the names of a database's tables, if possible without reading the dump.

    `parts` are the dump's headings as the manifest lists them, such as ``table public.orders``. They are
    trusted if they name as many tables as the server counted at the backup.
    """
    entry = catalog_of(source.manifest)["databases"][database]
    names = [QualifiedName(*match.groups()) for match in map(_UNAMBIGUOUS_TABLE.fullmatch, parts) if match]
    foreign_tables = sum(part.startswith("foreign table ") for part in parts)
    counts = entry.get("counts") or {}
    if len(names) + foreign_tables == counts.get("tables"):
        return names
    sections = source.read([f"database:{database}"])
    _, chunks = next(sections)
    return table_names(chunks, entry["encoding"])
