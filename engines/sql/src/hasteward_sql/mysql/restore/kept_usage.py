# ruff: noqa: S608 - every name and value goes through quoting.py
"""Tells whether a kept schema has sessions, or was written to after it was set aside.

The server knows in which second a table was last changed, but InnoDB forgets that at a restart. So the marker
table also gets the number of rows and the checksum of each small table. After a restart, a schema with other
InnoDB tables cannot be checked.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field

from hasteward import EngineContext, HastewardError, KeptData, RunFailed, Warned, counted, some_of
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, Schema, read_schemas
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.history import read_survey
from hasteward_sql.mysql.collect.marks import set_mark_sql
from hasteward_sql.mysql.facts.damage import has_lost_connection
from hasteward_sql.mysql.facts.quoting import literal, qualified
from hasteward_sql.mysql.restore.kept_data import check_unneeded
from hasteward_sql.mysql.restore.server.checks import count_sessions

#: row of the marker table, with a `_Baseline`
_BASELINE = "baseline"
#: limits for counting rows, which must not delay a restore
_COUNTED_TABLES = 200
_COUNTED_ROWS = 100_000
_CHECKSUM_BYTES = 16 * 2**20
_TABLES_IN_A_QUERY = 25
#: a query has to fit into the URL of an exec
_SCHEMAS_IN_A_QUERY = 20
_IN_UTC = "SET time_zone = '+00:00';"


@dataclass(frozen=True, slots=True)
class _Baseline:
    """When each table was last `changed`, and its `rows` and checksum, right after the swap."""

    changed: Mapping[str, str]
    rows: Mapping[str, int]
    checksums: Mapping[str, str] = field(default_factory=dict)


def record_baselines(context: EngineContext, server: Server, names: Sequence[str]) -> None:
    """Record the state of schemas that were just set aside, so that later writes to them can be detected.

    After a failure, writes are detected only by the tables' change times.
    """
    for start in range(0, len(names), _SCHEMAS_IN_A_QUERY):
        schemas = names[start : start + _SCHEMAS_IN_A_QUERY]
        try:
            _record_together(context, server, schemas)
        except HastewardError as error:
            if has_lost_connection(error.message):
                text = (
                    f"the swap is done, but the server went away while {some_of(schemas)} was read; if it has"
                    " crashed on a damaged table there, start it and drop that table"
                )
                context.reporter.emit(Warned("restore.server_gone", text))
                return


def _record_together(context: EngineContext, server: Server, names: Sequence[str]) -> None:
    """Store in each schema's marker table its tables' change times and its smallest tables' row counts.

    The schemas share the queries, because starting a client takes longer than running them.
    """
    existing = read_schemas(context, server, *names)
    schemas = [existing[name] for name in names if name in existing and existing[name].content]
    if not schemas:
        return
    smallest = {}
    for schema in schemas:
        tables = [table for table in schema.content if schema.tables[table] == "InnoDB"]
        smallest[schema.name] = sorted(tables, key=schema.sizes.__getitem__)[:_COUNTED_TABLES]
    rows = _count_rows(context, server, smallest)
    checksums = _checksums(context, server, _small_tables(schemas, rows))
    changed = _change_times(context, server, list(smallest))
    statements = []
    for name in smallest:
        baseline = _Baseline(changed[name], rows[name], checksums[name])
        statements.append(set_mark_sql(name, _BASELINE, json.dumps(asdict(baseline)).encode()))
    server.run(context, *statements, what="marking the replaced schemas")


def _small_tables(schemas: Sequence[Schema], rows: Mapping[str, Mapping[str, int]]) -> dict[str, list[str]]:
    """Return the tables that are quickly read whole, by schema. `rows` are their counts, smallest first."""
    small: dict[str, list[str]] = {schema.name: [] for schema in schemas}
    total = 0
    for schema in schemas:
        for table, count in rows[schema.name].items():
            if count < _COUNTED_ROWS and total + schema.sizes[table] <= _CHECKSUM_BYTES:
                total += schema.sizes[table]
                small[schema.name].append(table)
    return small


def in_use(context: EngineContext, server: Server, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return a reason for each chosen schema that has sessions or may have new writes."""
    survey = read_survey(context, server)
    session_counts = count_sessions(context, server)
    used = {}
    for name in (data.name for data in chosen):
        if name not in survey.schemas:
            continue  # `discard` refuses
        if session_counts[name]:
            used[name] = f"it is open in {counted(session_counts[name], 'session')}"
            continue
        try:
            if tables := _written_tables(context, server, survey.schemas[name], survey.marks[name]):
                used[name] = f"it was written to after it was set aside ({some_of(tables)})"
            elif tables := _unchecked_tables(context, server, survey.schemas[name], survey.marks[name]):
                used[name] = (
                    f"the server has forgotten whether {some_of(tables)} was written to, as after a restart"
                )
        except RunFailed as error:
            if "ERROR 1205" in error.message:
                used[name] = "a session has locked one of its tables"
            else:
                used[name] = f"it could not be checked for writes ({error.message})"
    if used:
        # The caller skips these schemas and suggests --force. So first raise what no --force overrides.
        check_unneeded(context, server, survey, chosen)
    return used


def _written_tables(
    context: EngineContext, server: Server, schema: Schema, marks: Mapping[str, bytes]
) -> list[str]:
    """Return the tables of a kept schema that were created or written to after it was set aside.

    Change times and row counts are compared with the recorded baseline. Without a baseline only times count.
    """
    changed = _change_times(context, server, [schema.name])[schema.name]
    if MARKER_TABLE not in changed:
        return []
    # a swap writes to the marker table last
    set_aside = changed[MARKER_TABLE]
    if _BASELINE not in marks:
        known = json.loads(marks["tables"]) if "tables" in marks else schema.content
        return [table for table in schema.content if table not in known or changed.get(table, "") > set_aside]
    baseline = _Baseline(**json.loads(marks[_BASELINE]))
    counted_before = [table for table in schema.content if table in baseline.rows]
    rows = _count_rows(context, server, {schema.name: counted_before})[schema.name]
    summed_before = [table for table in schema.content if table in baseline.checksums]
    checksums = _checksums(context, server, {schema.name: summed_before})[schema.name]
    written = []
    for table in schema.content:
        is_new = table not in baseline.changed
        time = changed.get(table, "")
        is_later = time >= set_aside and time != baseline.changed.get(table)
        differs = (rows.get(table), checksums.get(table)) != (
            baseline.rows.get(table),
            baseline.checksums.get(table),
        )
        if is_new or is_later or differs:
            written.append(table)
    return written


def _unchecked_tables(
    context: EngineContext, server: Server, schema: Schema, marks: Mapping[str, bytes]
) -> list[str]:
    """Return the InnoDB tables without a checksum, if the server has forgotten their change times.

    That shows in the marker table, which was written to when the schema was set aside.
    """
    checksums = json.loads(marks.get(_BASELINE, b"{}")).get("checksums", {})
    tables = [
        table for table in schema.content if schema.tables[table] == "InnoDB" and table not in checksums
    ]
    if not tables:
        return []
    changed = _change_times(context, server, [schema.name], or_created=False)[schema.name]
    return tables if changed.get(MARKER_TABLE) == "" else []


def _checksums(
    context: EngineContext, server: Server, tables: Mapping[str, Sequence[str]]
) -> dict[str, dict[str, str]]:
    """Return the checksums of `tables`, which are listed by schema."""
    names = [(schema, table) for schema, schema_tables in tables.items() for table in schema_tables]
    checksums: dict[str, dict[str, str]] = {schema: {} for schema in tables}
    for start in range(0, len(names), _TABLES_IN_A_QUERY):
        batch = names[start : start + _TABLES_IN_A_QUERY]
        listed = ", ".join(qualified(schema, table) for schema, table in batch)
        output = server.plain(context, f"SET lock_wait_timeout = 2; CHECKSUM TABLE {listed}")
        # Each row has a table's name, a tab and its checksum.
        sums = re.findall(r"\t(\w+)$", output, re.MULTILINE)
        for (schema, table), checksum in zip(batch, sums, strict=False):
            checksums[schema][table] = checksum
    return checksums


def _change_times(
    context: EngineContext, server: Server, schemas: Sequence[str], *, or_created: bool = True
) -> dict[str, dict[str, str]]:
    """Return when each table was last changed, by schema and table: ``2026-01-02 03:04:05``, or "".

    With `or_created`, the marker table always has a time, if only the time of its creation.
    """
    columns = ", ".join(map(as_hex, ("TABLE_SCHEMA", "TABLE_NAME", "UPDATE_TIME", "CREATE_TIME")))
    names = ", ".join(map(literal, schemas))
    select = (
        f"SELECT {columns} FROM information_schema.TABLES WHERE CAST(TABLE_SCHEMA AS BINARY) IN ({names})"
    )
    times: dict[str, dict[str, str]] = defaultdict(dict)
    for schema, table, updated, created in server.rows(context, f"{_IN_UTC} {select}"):
        fallback = created if or_created and table == MARKER_TABLE else None
        times[str(schema)][str(table)] = updated or fallback or ""
    return times


def _count_rows(
    context: EngineContext, server: Server, tables: Mapping[str, Sequence[str]]
) -> dict[str, dict[str, int]]:
    """Count the rows of `tables`, which are listed by schema. Each count stops at `_COUNTED_ROWS`."""
    names = []
    for schema, schema_tables in tables.items():
        names += [(schema, table) for table in schema_tables]
    statements = [
        f"SELECT COUNT(*) FROM (SELECT 1 FROM {qualified(schema, table)} LIMIT {_COUNTED_ROWS}) counted;"
        for schema, table in names
    ]
    counts: list[int] = []
    for start in range(0, len(statements), _TABLES_IN_A_QUERY):
        batch = " ".join(statements[start : start + _TABLES_IN_A_QUERY])
        counts += map(int, server.plain(context, f"SET lock_wait_timeout = 2; {batch}").split())
    rows: dict[str, dict[str, int]] = {schema: {} for schema in tables}
    for (schema, table), count in zip(names, counts, strict=True):
        rows[schema][table] = count
    return rows
