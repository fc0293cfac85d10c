"""Moves the ROW END of current system-versioned rows from 2038 to 2106 in the logs of an older MariaDB. Pure.

From 11.5 on, the server would take those rows for history. `with_new_row_end` does the same for a dump.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hasteward_sql.mysql.collect.client import release
from hasteward_sql.mysql.facts.compatibility import needs_new_row_end
from hasteward_sql.mysql.facts.manifest import Catalog
from hasteward_sql.mysql.recovery.binlog.log_events import (
    COMPRESSED,
    FORMAT,
    ROWS,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    Difference,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.row_counts import exact_timestamps, mapped_table, read_rows
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.parsing.table_changes import is_write, normalised, read_change
from hasteward_sql.mysql.recovery.parsing.volatility import keywords

#: a TIMESTAMP(6) in a row event: the highest signed and unsigned seconds, and 999999 microseconds
_OLD_END = bytes.fromhex("7fffffff0f423f")
_NEW_END = bytes.fromhex("ffffffff0f423f")
_UNCOMPRESSED = {"INSERT": 23, "UPDATE": 24, "DELETE": 25}
_ADDS_VERSIONING = re.compile(rb"\b(?:WITH|ADD)\s+SYSTEM\s+VERSIONING\b")
_DROPS_VERSIONING = re.compile(rb"\bDROP\s+SYSTEM\s+VERSIONING\b")


def with_new_row_ends(events: Iterable[LogEvent], base: Catalog, version: str) -> Iterator[LogEvent]:
    """Yield the events that follow the backup `base`, with the row ends of a server of `version`."""
    # Other tables may hold the same time as an ordinary value, and the log does not say which are versioned.
    versioned = {
        ObjectName(schema, table).lower()
        for schema, entry in base["schemas"].items()
        for table in entry.get("versioned", ())
    }
    maps: dict[bytes, bytes] = {}
    is_older = False
    for event in events:
        if event.kind == FORMAT:
            is_older = needs_new_row_end(release(event.server_version), release(version))
        elif is_older and event.kind in STATEMENTS:
            _follow_ddl(event, versioned)
        elif is_older and event.kind == TABLE_MAP:
            maps[event.body[:TABLE_ID_SIZE]] = event.body
        elif is_older and event.kind in ROWS and (table_map := maps.get(event.body[:TABLE_ID_SIZE])):
            is_versioned = ObjectName(*mapped_table(table_map).names).lower() in versioned
            yield _moved(event, table_map) if is_versioned else event
            continue
        yield event


def _follow_ddl(event: LogEvent, versioned: set[ObjectName]) -> None:
    """Update the set of system-versioned tables for one statement."""
    _, selected, text = event.statement()
    if is_write(text) or text in {b"BEGIN", b"COMMIT"}:
        return
    statement = normalised(text, lower_case=True)
    change = read_change(selected.decode(errors="replace").lower(), statement)
    words = keywords(statement)
    if change.verb in {"CREATE", "ALTER"} and not change.is_temporary:
        is_new = change.verb == "CREATE" and not change.is_repeatable
        if _ADDS_VERSIONING.search(words) or change.template in versioned:
            versioned.add(change.tables[0])
        elif is_new or _DROPS_VERSIONING.search(words):
            versioned.discard(change.tables[0])
    elif change.verb == "DROP" and not change.is_temporary:
        versioned.difference_update(change.tables)
    for old, new in change.renames:
        is_versioned = old in versioned
        versioned -= {old, new}
        if is_versioned:
            versioned.add(new)


def _moved(event: LogEvent, table_map: bytes) -> LogEvent:
    """Return a row event of a system-versioned table with the new row ends.

    ROW END is the last TIMESTAMP(6), unless the table declares it elsewhere. That is not in the log, so the
    old value in another column puts the table in doubt.
    """
    columns = exact_timestamps(table_map)
    rows = read_rows(event, table_map, columns)
    data = bytearray(rows.data)
    is_certain = rows.number is not None
    for column, at in rows.offsets if is_certain else ():
        if data.startswith(_OLD_END, at):
            is_certain &= column == columns[-1]
            data[at : at + len(_NEW_END)] = _NEW_END
    kind = _UNCOMPRESSED[ROWS[event.kind]] if event.kind > COMPRESSED else event.kind
    moved = event.changed(rows.head + data, kind)
    if is_certain:
        return moved
    reason = "wrote a time in 2038 that may be its ROW END, which is 2106 since MariaDB 11.5"
    return moved._replace(difference=Difference(reason, mapped_table(table_map).names))
