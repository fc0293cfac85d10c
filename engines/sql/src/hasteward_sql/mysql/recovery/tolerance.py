"""Keeps a replay from failing on the tables that are in doubt. Pure.

Such a table may have a row already that the log inserts, or lack a row that the log changes. The server is
told to overlook that for each statement that writes the table, and for no other.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.mysql.client import Flavour
from hasteward_sql.mysql.recovery.doubts import DoubtTracker
from hasteward_sql.mysql.recovery.log_events import (
    QUERY,
    ROWS,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.row_counts import mapped_table

_MODE = {Flavour.MARIADB: b"SET GLOBAL slave_exec_mode = ", Flavour.MYSQL: b"SET SESSION rbr_exec_mode = "}
#: what precedes the text of a statement that has no schema and no variables of a session
_BARE_HEAD = bytes(14)
#: a flag of a row event
_NO_FOREIGN_KEY_CHECKS = 2
_WITHOUT_IGNORE = re.compile(
    rb"(?is)(?>(?:\s|/\*.*?\*/|(?:--\s|#)[^\n]*)*(?:INSERT|UPDATE)\b(?:\s+(?:LOW|HIGH)_PRIORITY\b)?)"
    rb"(?!\s+(?:IGNORE|DELAYED)\b)"
)


@dataclass(slots=True)
class ReplayTolerance:
    """Is shown the events of a route in their order. `tracker` has followed that route."""

    tracker: DoubtTracker
    flavour: Flavour
    _maps: list[LogEvent] = field(default_factory=list)
    _is_tolerant: bool = False

    def take(self, event: LogEvent) -> list[LogEvent]:
        """The events to replay in place of `event`. Table maps wait for their first rows."""
        if not self.tracker.ever_doubted:
            return [event]
        if event.kind == TABLE_MAP:
            self._maps.append(event)
            return []
        events = self._release_maps()
        if event.kind in STATEMENTS:
            return events + self._statement(event)
        if self._is_tolerant and ROWS.get(event.kind) == "INSERT":
            # the server would silently skip a row whose parent has other values
            body = bytearray(event.body)
            body[TABLE_ID_SIZE] |= _NO_FOREIGN_KEY_CHECKS
            event = event.changed(bytes(body), event.kind)
        return [*events, event]

    def _release_maps(self) -> list[LogEvent]:
        maps, self._maps = self._maps, []
        tables = {self.tracker.name(*mapped_table(event.body)[0]) for event in maps}
        is_doubted = not tables.isdisjoint(self.tracker.ever_doubted)
        if not maps or is_doubted == self._is_tolerant:
            return maps
        self._is_tolerant = is_doubted
        mode = b"IDEMPOTENT" if is_doubted else b"STRICT"
        return [maps[0].changed(_BARE_HEAD + _MODE[self.flavour] + mode, QUERY), *maps]

    def _statement(self, event: LogEvent) -> list[LogEvent]:
        head, selected, text = event.statement()
        if event.error:
            return [event.changed(head + b"DO 0", QUERY)]
        change = self.tracker.read(selected, text)
        doubted = self.tracker.ever_doubted
        if change.verb == "ALTER" and any(parent in doubted for parent, _ in change.references):
            before = b"SET @hasteward_checks = @@foreign_key_checks, foreign_key_checks = 0"
            after = b"SET foreign_key_checks = @hasteward_checks"
            return [event.changed(head + before, QUERY), event, event.changed(head + after, QUERY)]
        verb = _WITHOUT_IGNORE.match(text)
        if verb and change.access.written & doubted:
            return [event.changed(head + verb[0] + b" IGNORE " + text[verb.end() :], QUERY)]
        return [event]
