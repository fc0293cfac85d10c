"""Lists the logged transactions that may have been accidents."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from hasteward import EngineContext, LoggedChange, Warned
from hasteward_sql.mysql.catalog import is_ours
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.recovery.log_events import ROWS, STATEMENTS, TABLE_ID_SIZE, TABLE_MAP, LogEvent
from hasteward_sql.mysql.recovery.logs import find_logs
from hasteward_sql.mysql.recovery.route import LogCursor, utc
from hasteward_sql.mysql.recovery.row_counts import count_rows, mapped_table
from hasteward_sql.mysql.recovery.statements import effects, outline
from hasteward_sql.mysql.views import OUR_DROP

#: a statement whose form is in so many transactions is an application's
_ROUTINE = 5
_VALUES = re.compile(rb'(?i)(?:[-?,.\s]|NULL|"(?:[^"\\]|\\.)*")+')


def changes(context: EngineContext, server: Server, since: datetime, rows: int) -> tuple[LoggedChange, ...]:
    """The hook. An UPDATE or DELETE that is logged as a statement has no count, so rare ones are listed."""
    logs, start = find_logs(context, server), int(since.timestamp())
    for first in reversed([*logs.sizes]):
        if (begun := logs.begun(first)) < start:
            break
    else:
        context.reporter.emit(Warned("changes.begin", f"the binary logs begin at {utc(begun)}"))
    events = (event for file in logs.since(first) for event in logs.read(file))
    forms: dict[int, list[tuple[int, LoggedChange]]] = {0: []}
    for order, (form, change) in enumerate(_logged(events, logs.now, start, rows)):
        alike = forms.setdefault(form if rows > 1 else 0, [])
        if alike is forms[0] or len(alike) < _ROUTINE:
            alike.append((order, change))
    rare = [alike for form, alike in forms.items() if not form or len(alike) < _ROUTINE]
    if len(rare) < len(forms):
        text = (
            f"not listed: UPDATE and DELETE statements whose form occurs {_ROUTINE} times or more, as the"
            " log has no count of their rows; --min-rows 1 lists them, and binlog_format=ROW counts"
        )
        context.reporter.emit(Warned("changes.uncounted", text))
    return tuple(dict.fromkeys(change for _, change in sorted(entry for alike in rare for entry in alike)))


def _logged(
    events: Iterable[LogEvent], now: int, start: int, least: int
) -> Iterator[tuple[int, LoggedChange]]:
    """Each with a hash of its form; 0 if it is to be listed however often it occurs."""
    cursor, maps = LogCursor(now), {}
    counts: dict[tuple[int, str, str, str], int | None] = {}
    for event in events:
        if event.kind == TABLE_MAP:
            maps[event.body[:TABLE_ID_SIZE]] = event.body
        elif ROWS.get(event.kind, "INSERT") != "INSERT":
            table_map = maps[event.body[:TABLE_ID_SIZE]]
            names, _ = mapped_table(table_map)
            key = (0, ROWS[event.kind], *names)
            before, more = counts.get(key, 0), count_rows(event, table_map)
            counts[key] = None if before is None or more is None else before + more
        elif event.kind in STATEMENTS:
            counts |= dict.fromkeys(_of_statement(*event.statement()[1:]))
        if cursor.take(event):
            for (form, action, schema, table), rows in counts.items():
                ours = is_ours(schema) or table.startswith("hasteward_")
                if cursor.time >= start and not ours and (rows is None or rows >= least):
                    time = datetime.fromtimestamp(int(cursor.time), UTC)  # so --at with it leaves it out
                    subject = f"{schema}.{table}" if table else schema
                    yield form, LoggedChange(cursor.gtid, time, action, subject, rows)
            counts, maps = {}, {}


def _of_statement(selected: bytes, text: bytes) -> Iterator[tuple[int, str, str, str]]:
    if text[:6].upper() == b"INSERT" or text.startswith(f"DROP VIEW IF EXISTS {OUR_DROP}".encode()):
        return
    outlined = outline(text)
    for effect in effects(selected, outlined):
        if effect[0] == "UPDATE" or (effect[0] == "DELETE" and re.search(rb"(?i)\bWHERE\b", outlined)):
            yield hash((effect, _VALUES.sub(b"", outlined))), *effect
        elif not re.fullmatch(r"CREATE \w+", effect[0]):
            yield 0, *effect
