"""Describes the last change of a transaction, without any of its values. Pure.

The description goes into plans, and so into run records and notifications.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from hasteward_sql.mysql.recovery.binlog.log_events import GTID, ROWS, STATEMENTS, TABLE_MAP, LogEvent
from hasteward_sql.mysql.recovery.binlog.row_counts import mapped_table
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.visibility import Visibility

#: MariaDB's event with the text of a statement that is logged as rows
_ANNOTATION = 160
_READ = 4096
_SHOWN = 160
_ENDS = re.compile(rb"(?i)\s*(?:BEGIN|COMMIT|ROLLBACK|SAVEPOINT|XA)\b")
#: Only what is certain to be no value is kept. A backslash ends it: its meaning depends on the session.
_TOKEN = re.compile(
    r"""(?sx)
      (?P<value> '[^'\\]*' | "[^"\\]*" | \d[\w.]* | (?i:TRUE|FALSE)\b )
    | (?P<space> \s+ | /\*.*?\*/ | (?:--\s|\#)[^\n]* )
    | (?P<kept> `[\w $-]*` | [^\W\d][\w$]* | [-+*%(),.=<>!@:;&|^~] | /(?!\*) )
    """
)


class LastChange(NamedTuple):
    """The events of a transaction's last change: its `statement`, and the `table` map and the `rows`."""

    statement: LogEvent | None = None
    table: LogEvent | None = None
    rows: LogEvent | None = None

    def after(self, event: LogEvent) -> LastChange:
        """Return the last change once `event` has followed."""
        if event.kind == GTID:
            return LastChange()
        if event.kind == _ANNOTATION or (event.kind in STATEMENTS and not _ENDS.match(event.statement()[2])):
            return LastChange(event)
        if event.kind == TABLE_MAP:
            # A session may have switched the annotations off.
            is_annotated = self.statement and self.statement.kind == _ANNOTATION and not self.rows
            return (
                LastChange(self.statement, self.table or event) if is_annotated else LastChange(None, event)
            )
        return self._replace(rows=event) if event.kind in ROWS and not self.rows else self

    def describe(self, visibility: Visibility) -> str:
        """Return the statement, or else its action and table; "" if neither may be shown."""
        if self.statement and visibility.is_whole:
            event = self.statement
            return without_values(event.body if event.kind == _ANNOTATION else event.statement()[2])
        if self.table and self.rows:
            table = ObjectName(*mapped_table(self.table.body).names)
            return f"{ROWS[self.rows.kind]} of {visibility.tables([table])}"
        return ""


def without_values(statement: bytes) -> str:
    """Return the beginning of a statement, without its comments, and with ``?`` for each value."""
    text = statement[:_READ].decode(errors="replace")
    shown = ""
    position = 0
    while len(shown) < _SHOWN and (token := _TOKEN.match(text, position)):
        position = token.end()
        if token.lastgroup == "space":
            shown = shown.rstrip() + " "
        else:
            shown += token["kept"] or "?"
    return shown.strip() + (" ..." if position < len(text) or len(statement) > _READ else "")
