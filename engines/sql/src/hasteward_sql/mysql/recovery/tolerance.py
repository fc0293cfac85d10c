"""Keeps a replay from failing on the tables that are in doubt, on accounts, and on DDL that had failed. Pure.

A table in doubt may have a row already that the log inserts, or lack a row that the log changes. The server
overlooks that in the changes of this table, and of no other.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.recovery.account_statements import attempt_sql, is_attempted
from hasteward_sql.mysql.recovery.binlog.log_events import (
    GTID,
    LOAD,
    QUERY,
    ROWS,
    STATEMENT_END,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.row_counts import mapped_table
from hasteward_sql.mysql.recovery.doubts import DoubtTracker
from hasteward_sql.mysql.recovery.failures import restated
from hasteward_sql.mysql.recovery.parsing.table_changes import is_write

_MODE = {Flavour.MARIADB: b"SET GLOBAL slave_exec_mode = ", Flavour.MYSQL: b"SET SESSION rbr_exec_mode = "}
#: a flag of a row event
_NO_FOREIGN_KEY_CHECKS = 2
_WITHOUT_IGNORE = re.compile(
    rb"(?is)(?>(?:\s|/\*.*?\*/|(?:--\s|#)[^\n]*)*(?:INSERT|UPDATE)\b(?:\s+(?:LOW|HIGH)_PRIORITY\b)?)"
    rb"(?!\s+(?:IGNORE|DELAYED)\b)"
)
_DROP_FOREIGN_KEY = re.compile(rb"(?i)\bDROP\s+FOREIGN\s+KEY\b(?!\s+IF\b)")


@dataclass(slots=True)
class ReplayTolerance:
    """Rewrites a route's events, in order, to tolerate errors on the tables that `tracker` has doubted."""

    tracker: DoubtTracker
    flavour: Flavour
    #: the table maps of the present statement, by their id
    _maps: dict[bytes, LogEvent] = field(default_factory=dict)
    _is_tolerant: bool = False
    _transaction: str = ""

    def take(self, event: LogEvent) -> list[LogEvent]:
        """Return the events to replay in place of `event`. Table maps are held back until their rows come."""
        if event.kind == GTID:
            self._transaction = event.gtid
            self._maps.clear()
        if event.kind in STATEMENTS:
            return self._statement(event)
        if not self.tracker.ever_doubted:
            return [event]
        if event.kind == TABLE_MAP:
            self._maps[event.body[:TABLE_ID_SIZE]] = event
            return []
        if event.kind in ROWS:
            return self._rows(event)
        return [event]

    def _rows(self, event: LogEvent) -> list[LogEvent]:
        """Make a row event a statement of its own, replayed in IDEMPOTENT mode if its table is in doubt.

        That mode overlooks duplicate and missing rows. Inserts into such a table also skip foreign key
        checks. The server applies the flags of a statement's first rows to all its rows, so without the
        split, a trigger's insert would also switch off the cascades of the table that has fired it.
        """
        table_map = self._maps.get(event.body[:TABLE_ID_SIZE])
        if table_map is None:  # it only marks the end of a statement
            return []
        is_doubted = self.tracker.name(*mapped_table(table_map.body).names) in self.tracker.ever_doubted
        flags = STATEMENT_END
        if is_doubted and ROWS[event.kind] == "INSERT":
            # the server would silently skip a row whose parent has other values
            flags |= _NO_FOREIGN_KEY_CHECKS
        events = [*self._maps.values(), event.with_flags(flags)]
        if event.body[TABLE_ID_SIZE] & STATEMENT_END:
            self._maps.clear()
        if is_doubted != self._is_tolerant:
            self._is_tolerant = is_doubted
            mode = b"IDEMPOTENT" if is_doubted else b"STRICT"
            events.insert(0, table_map.as_query(_MODE[self.flavour] + mode))
        return events

    def _statement(self, event: LogEvent) -> list[LogEvent]:
        """Rewrite a statement that is about accounts, or had failed. A failed write becomes a no-op."""
        head, _, text = event.statement()
        if text not in {b"BEGIN", b"COMMIT"} and not is_write(text) and is_attempted(text, event.error):
            call = attempt_sql(text, self._transaction, event.error)
            return [event.changed(head + call, QUERY), event.no_op(standalone=True)]
        equivalent = restated(text, event.error)
        if equivalent is None:
            return [event.no_op(standalone=False)]
        if equivalent != text:
            event = event.changed(head + equivalent, QUERY)
        return self._on_doubted_tables(event) if self.tracker.ever_doubted else [event]

    def _on_doubted_tables(self, event: LogEvent) -> list[LogEvent]:
        """Rewrite a statement so that tables in doubt cannot make its replay fail.

        A write gets IGNORE, and an ALTER loses the DROP of a missing key. Foreign key checks are suspended
        where parent rows may be missing.
        """
        head, selected, text = event.statement()
        change = self.tracker.read(selected, text)
        doubted = self.tracker.ever_doubted
        verb = _WITHOUT_IGNORE.match(text)
        if verb and change.access.written & doubted:
            event = event.changed(head + verb[0] + b" IGNORE " + text[verb.end() :], QUERY)
        elif change.verb == "ALTER" and self._transaction in self.tracker.shortened_alters:
            event = event.changed(head + self.tracker.shortened_alters[self._transaction], QUERY)
        elif change.verb == "ALTER" and change.tables[0] in doubted and self.flavour is Flavour.MARIADB:
            # A newer release may have given the key another name.
            event = event.changed(head + _DROP_FOREIGN_KEY.sub(rb"\g<0> IF EXISTS", text), QUERY)

        adds_key = change.verb == "ALTER" and any(parent in doubted for parent, _ in change.references)
        inserted = {table for action, table in change.access.writes if action == "INSERT"}
        adds_children = event.kind != LOAD and bool(inserted & self.tracker.relatives)
        if adds_key or adds_children:
            before = b"SET @hasteward_checks = @@foreign_key_checks, foreign_key_checks = 0"
            after = b"SET foreign_key_checks = @hasteward_checks"
            return [event.changed(head + before, QUERY), event, event.changed(head + after, QUERY)]
        return [event]
