"""Recomputes stored and indexed columns that depend on a TIMESTAMP and on the session's time zone.

A dump holds timestamps in UTC and is loaded in UTC, so the server has computed these columns for UTC.
"""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import EngineContext, Lack, LackKind, RunFailed
from hasteward_sql.mysql.collect.catalog import not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.lacks import report_lack, server_words
from hasteward_sql.mysql.facts.quoting import qualified, text_literal, use

_UTC = ("UTC", "+00:00")


def recompute_generated_columns(
    context: EngineContext, server: Server, schemas: Mapping[str, str], zone: str
) -> None:
    """Rebuild the tables of `schemas` that have a TIMESTAMP and a stored or indexed generated column.

    The load has computed such columns in UTC. The rebuild computes them in the time zone `zone`, where ""
    means the server's default. `schemas` maps each to the name that it has once it is live.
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
            table = f"{schemas[schema]}.{name}"
            # The server's message may quote a row, so only its number is kept.
            reason = f"they hold values for UTC ({server_words(error).partition(':')[0]})"
            remedy = f"ALTER TABLE {qualified(schemas[schema], name)} FORCE, ALGORITHM = COPY"
            what = f"the generated columns of {table}"
            report_lack(
                context, server, Lack(LackKind.OBJECT, what, reason, f"in the right time zone: {remedy}")
            )
