"""Lists the schemas and tables of a backup."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from hasteward import Contents, Item, RestoreSource
from hasteward_sql.contents import of_databases, table_item
from hasteward_sql.mysql.dump.run import FORMAT
from hasteward_sql.mysql.facts.manifest import catalog_of, tables_without_rows
from hasteward_sql.mysql.restore.edits.catalog_correction import reconciled


def list_contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
    """List a backup's schemas or tables at the path `place`. Return None for a backup of another format."""
    if source.manifest.format != FORMAT:
        return None
    sizes = {section.name: section.length for section in source.manifest.sections if section.kind == "tables"}
    return of_databases(sizes, partial(_tables, source), place, recursive=recursive)


def _tables(source: RestoreSource, schema: str) -> Iterator[Item]:
    """Yield an item for each table of a schema in the backup, with its size in the dump and on disk."""
    # Correct the catalog first: it can differ from the dump if a migration ran during the backup.
    catalog = catalog_of(reconciled(source, [schema])[0].manifest)
    entry = catalog["schemas"][schema]
    part_sizes = source.manifest.part_sizes(f"tables:{schema}")
    emptied = tables_without_rows(catalog, schema)
    for name in entry["tables"].keys() - entry.get("sequences", ()):
        dumped = part_sizes.get(f"rows of table {name}")
        on_disk = entry.get("sizes", {}).get(name)
        yield table_item(schema, name, dumped=dumped, on_disk=on_disk, emptied=name in emptied)
