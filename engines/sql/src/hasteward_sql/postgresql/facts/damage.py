"""Tells a damaged table from other failures to read it. Pure.

pg_dump prints no SQLSTATE, and only a superuser can choose the language of the server's messages. So its
failure only names a suspect. The state that psql prints for a second reading decides.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.excluded_rows import LARGE_OBJECTS, Name
from hasteward_sql.postgresql.facts.statements import QUALIFIED, unquoted

#: Internal errors and corrupt data, a missing file, an I/O error, and a value that cannot be written as text.
_DAMAGE_STATES = ("XX", "58P01", "58030", "22", "54000")
#: To make room in its cache, a reading session writes pages of any table.
_FAILED_WRITE = re.compile(r"^LOCATION: +md(?:write|extend|zeroextend)", re.MULTILINE)
_COPY = re.compile(rb"was: COPY (?:\(SELECT .*? FROM (?:ONLY )?)?(%s)" % QUALIFIED)
_LARGE_OBJECT = re.compile(r"(?:error reading|could not open) large object")
#: libpq's own messages are in English; a pooler and a server that panics say why they close the connection
_CONNECTION_LOST = re.compile(
    r"server closed the connection|could not receive data from server|connection to server was lost"
    r"|SSL SYSCALL error|SSL connection has been closed|SSL error: unexpected eof|PQgetCopyData\(\) failed"
    r"|server conn crashed|: +(?:PANI|ПАН)\w+: "
)
_KNOWN_CAUSE = re.compile(
    r"canceling statement|due to administrator command|conflict with recovery|permission denied|row-level"
    r"|could not write to"
)
_ALLOCATION = re.compile(r"invalid memory alloc request size (\d+)")
#: The text of a bytea is twice as long as the largest value. A longer request comes from a damaged header.
_LONGEST_TEXT = 2**31 + 3


@dataclass(frozen=True, slots=True)
class Damage:
    """A `table` whose rows cannot be read, with the server's message as the `reason`."""

    table: Name
    reason: str


def table_being_read(output: str) -> Name | None:
    """Return the table that pg_dump was reading, unless its `output` gives a cause that is not damage."""
    if _KNOWN_CAUSE.search(output):
        return None
    if copy := _COPY.search(output.encode(errors="replace")):
        schema, table = unquoted(copy[1])
        return schema.decode(), table.decode()
    return LARGE_OBJECTS if _LARGE_OBJECT.search(output) else None


def has_lost_connection(output: str) -> bool:
    """Return whether the `output` of pg_dump or psql says that the server went away."""
    return _CONNECTION_LOST.search(output) is not None


def damage_in(output: str) -> str:
    """Return the server's message if the verbose `output` of psql for one COPY shows damage; otherwise ""."""
    state = sqlstate(output)
    if not state.startswith(_DAMAGE_STATES) or _FAILED_WRITE.search(output):
        return ""
    report = output.rpartition(f"{state}: ")[2].partition("\nLOCATION:")[0]
    return " ".join(report.replace("\nDETAIL:", ";").split())


def is_row_too_large(message: str) -> bool:
    """Return whether the server's `message` may be about a sound row whose text exceeds 1 GB."""
    if allocation := _ALLOCATION.search(message):
        return int(allocation[1]) <= _LONGEST_TEXT
    return "Cannot enlarge string buffer" in message  # "out of memory" alone has other causes too
