# ruff: noqa: S608 - every name and value goes through quoting.py
"""Tells whether a kept schema has sessions, or was written to after it was set aside.

The server knows in which second a table was last changed, but InnoDB forgets that at a restart. So the marker
table also gets the number of rows of each small table.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from hasteward import EngineContext, HastewardError, KeptData, RunFailed, Warned, some_of
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.catalog import MARK, Schema, read_schemas
from hasteward_sql.mysql.client import Server, shown
from hasteward_sql.mysql.gates import sessions
from hasteward_sql.mysql.kept import check_unneeded
from hasteward_sql.mysql.quoting import qualified, text_literal
from hasteward_sql.mysql.record import read_survey
from hasteward_sql.mysql.state import mark

#: row of the marker table, with a `_Baseline`
_BASELINE = "baseline"
#: limits for counting rows, which must not delay a restore
_COUNTED_TABLES, _COUNTED_ROWS, _TABLES_IN_A_QUERY = 200, 100_000, 25
#: MySQL would answer from a cache that is up to a day old
_UNCACHED = "SET time_zone = '+00:00' /*!80003 , information_schema_stats_expiry = 0 */;"


@dataclass(frozen=True, slots=True)
class _Baseline:
    """By table, when it was last `changed` and how many `rows` it had, right after its swap."""

    changed: Mapping[str, str]
    rows: Mapping[str, int]


def record_baselines(context: EngineContext, server: Server, names: Iterable[str]) -> None:
    """Record the state of schemas that were just set aside. After a failure, only their times tell."""
    for name in names:
        with contextlib.suppress(HastewardError):
            schema = read_schemas(context, server, name).get(name)
            if schema is None or not schema.content:
                continue
            tables = [table for table in schema.content if schema.tables[table] == "InnoDB"]
            tables.sort(key=schema.sizes.__getitem__)
            rows = _count_rows(context, server, name, tables[:_COUNTED_TABLES])
            baseline = _Baseline(_change_times(context, server, name), rows)
            body = json.dumps(asdict(baseline)).encode()
            server.run(context, mark(name, _BASELINE, body), what=f"marking {name}")


def in_use(context: EngineContext, server: Server, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return why kept schemas must not be discarded unasked, by name."""
    survey, session_counts = read_survey(context, server), sessions(context, server)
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
        except RunFailed as error:
            if "ERROR 1205" in error.message:
                used[name] = "a session has locked one of its tables"
            else:
                text = f"cannot tell whether {name} was written to: {error.message}"
                context.reporter.emit(Warned("discard.unchecked", text))
    if used:
        # a skip must not hide a refusal, which no --force overrides
        check_unneeded(context, server, survey, chosen)
    return used


def _written_tables(
    context: EngineContext, server: Server, schema: Schema, marks: Mapping[str, bytes]
) -> list[str]:
    changed = _change_times(context, server, schema.name)
    if MARK not in changed:
        return []
    # a swap writes to the marker table last
    set_aside = changed[MARK]
    if _BASELINE not in marks:
        known = json.loads(marks["tables"]) if "tables" in marks else schema.content
        return [table for table in schema.content if table not in known or changed.get(table, "") > set_aside]
    baseline = _Baseline(**json.loads(marks[_BASELINE]))
    rows = _count_rows(
        context, server, schema.name, [table for table in schema.content if table in baseline.rows]
    )
    written = []
    for table in schema.content:
        is_new = table not in baseline.changed
        time = changed.get(table, "")
        is_later = time >= set_aside and time != baseline.changed.get(table)
        if is_new or is_later or rows.get(table) != baseline.rows.get(table):
            written.append(table)
    return written


def _change_times(context: EngineContext, server: Server, schema: str) -> dict[str, str]:
    """By table, as ``2026-01-02 03:04:05``; "" if it is not known. The marker table always has a time."""
    columns = ", ".join(map(shown, ("TABLE_NAME", "UPDATE_TIME", "CREATE_TIME")))
    select = f"SELECT {columns} FROM information_schema.TABLES WHERE TABLE_SCHEMA = {text_literal(schema)}"
    times = {}
    for table, updated, created in server.rows(context, f"{_UNCACHED} {select}"):
        fallback = created if table == MARK else None
        times[str(table)] = updated or fallback or ""
    return times


def _count_rows(context: EngineContext, server: Server, schema: str, tables: Sequence[str]) -> dict[str, int]:
    statements = [
        f"SELECT COUNT(*) FROM (SELECT 1 FROM {qualified(schema, table)} LIMIT {_COUNTED_ROWS}) counted;"
        for table in tables
    ]
    counts: list[int] = []
    for start in range(0, len(statements), _TABLES_IN_A_QUERY):
        batch = " ".join(statements[start : start + _TABLES_IN_A_QUERY])
        counts += map(int, server.plain(context, f"SET lock_wait_timeout = 2; {batch}").split())
    return dict(zip(tables, counts, strict=True))
