# ruff: noqa: S608 - every name goes through quoting.py
"""Names the FLOAT columns whose values a backup of 0.2.3 or earlier has rounded to six digits."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward import EngineContext, Lack, LackKind, Manifest, Warned, some_of
from hasteward_sql.mysql.collect.catalog import not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex, plain_each
from hasteward_sql.mysql.facts.floats import IS_PLAIN_FLOAT, looks_rounded
from hasteward_sql.mysql.facts.manifest import SchemaEntry, has_exact_floats
from hasteward_sql.mysql.facts.quoting import identifier, qualified
from hasteward_sql.mysql.restore.swap.schemas import SwapNames

_REASON = "the release that made the backup has rounded them; only newer backups have all digits"
_FLOAT_COLUMNS = (
    f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')}, {as_hex('COLUMN_NAME')}"
    f" FROM information_schema.COLUMNS WHERE {not_system_schema('TABLE_SCHEMA')}"
    f" AND {IS_PLAIN_FLOAT}"
)


def rounding_notes(entries: Mapping[str, SchemaEntry]) -> list[str]:
    """Return the plan's notes on the columns that the manifest lists as rounded. The oldest list none."""
    return [_describe(name, entry["rounded"]) for name, entry in entries.items() if entry.get("rounded")]


def find_rounded(
    context: EngineContext, server: Server, manifest: Manifest, schemas: Sequence[SwapNames]
) -> list[Lack]:
    """Warn of the loaded FLOAT columns of an old backup, and return those with values that need more digits.

    The columns are returned as ``schema.table.column``, with the name that the schema has once it is live.
    """
    if has_exact_floats(manifest):
        return []
    columns = sorted(tuple(map(str, row)) for row in server.rows(context, _FLOAT_COLUMNS))
    rounded = []
    for names in schemas:
        loaded = [(table, column) for schema, table, column in columns if schema == names.new]
        if loaded:
            text = _describe(names.live, [f"{table}.{column}" for table, column in loaded])
            context.reporter.emit(Warned("restore.rounded", text))
        for table, column in loaded:
            condition = looks_rounded(identifier(column))
            query = f"SELECT 1 FROM {qualified(names.new, table)} WHERE {condition} LIMIT 1"
            if any(plain_each(context, [server], query)):
                rounded.append(Lack(LackKind.ROUNDED, f"{names.live}.{table}.{column}", _REASON))
    return rounded


def _describe(schema: str, columns: Sequence[str]) -> str:
    return f"the snapshot has six digits of the FLOAT columns of {schema}: {some_of(columns)}"
