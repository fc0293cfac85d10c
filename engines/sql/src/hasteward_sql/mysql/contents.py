"""Lists the schemas and tables of a backup."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from hasteward import Contents, Item, RestoreSource
from hasteward_sql.contents import of_databases, table_item
from hasteward_sql.mysql.dump import FORMAT
from hasteward_sql.mysql.manifest import catalog_of, tables_without_rows
from hasteward_sql.mysql.reconcile import reconciled


def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
    """Implements the hook."""
    if source.manifest.format != FORMAT:
        return None
    sizes = {section.name: section.length for section in source.manifest.sections if section.kind == "tables"}
    return of_databases(sizes, partial(_tables, source), place, recursive=recursive)


def _tables(source: RestoreSource, schema: str) -> Iterator[Item]:
    catalog = catalog_of(reconciled(source, [schema])[0].manifest)
    entry, parts = catalog["schemas"][schema], source.manifest.part_sizes(f"tables:{schema}")
    emptied = tables_without_rows(catalog, schema)
    for name in entry["tables"].keys() - entry.get("sequences", ()):
        dumped, on_disk = parts.get(f"rows of table {name}"), entry.get("sizes", {}).get(name)
        yield table_item(schema, name, dumped=dumped, on_disk=on_disk, emptied=name in emptied)
