"""Recomputes stored and indexed columns that depend on a TIMESTAMP and on the session's time zone.

A dump holds timestamps in UTC and is loaded in UTC, so the server has computed these columns for UTC.
"""

from __future__ import annotations

from collections.abc import Collection

from hasteward import EngineContext, RunFailed, Warned
from hasteward_sql.mysql.collect.catalog import not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import qualified, text_literal, use

_UTC = ("UTC", "+00:00")


def recompute_generated_columns(
    context: EngineContext, server: Server, schemas: Collection[str], zone: str
) -> None:
    """Rebuild the tables of `schemas` that have a TIMESTAMP and a stored or indexed generated column.

    The load has computed such columns in UTC. The rebuild computes them in the time zone `zone`, where ""
    means the server's default. A failure is only a warning.
    """
    if zone in _UTC:
        return
    computed = "GENERATION_EXPRESSION <> '' AND (EXTRA LIKE '%STORED%' OR COLUMN_KEY <> '')"
    condition = f"MAX({computed}) AND MAX(DATA_TYPE = 'timestamp' AND EXTRA NOT LIKE '%INVISIBLE%')"
    query = (
        f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.COLUMNS"  # noqa: S608 - built from constants
        f" WHERE {not_system_schema('TABLE_SCHEMA')} GROUP BY TABLE_SCHEMA, TABLE_NAME HAVING {condition}"
    )
    names = [(str(schema), str(name)) for schema, name in server.rows(context, query) if schema in schemas]
    setting = f"SET SESSION time_zone = {text_literal(zone)}" if zone else "SET SESSION time_zone = DEFAULT"
    for schema, name in names:
        rebuild = f"ALTER TABLE {qualified(schema, name)} FORCE, ALGORITHM = COPY"
        try:
            server.run(context, use(schema), setting, rebuild, what=f"computing the columns of {name}")
        except RunFailed as error:
            text = (
                f"columns of {name} that are computed from a TIMESTAMP hold values for UTC: {error.message}"
            )
            context.reporter.emit(
                Warned("restore.computed", f"{text}; rebuild the table in the right time zone")
            )
