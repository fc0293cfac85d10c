"""Follows a logged statement through triggers, views and routines, which run again in its replay. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from hasteward_sql.mysql.facts.scanner import ANY_NAME
from hasteward_sql.mysql.recovery.parsing.table_access import (
    QUALIFIED,
    ObjectName,
    TableAccess,
    find_access,
    object_name,
)
from hasteward_sql.mysql.recovery.parsing.table_changes import IF_EXISTS
from hasteward_sql.mysql.recovery.parsing.volatility import volatile_call

#: precedes the event of a write that a foreign key adds, which fires no trigger
BY_CASCADE = "CASCADING "
_DEFINITION = re.compile(
    rb"(?i)(CREATE|ALTER|DROP)\b(?:[\s=@?]|(?!(?:TABLE|EVENT)\b)%b)*?(TRIGGER|VIEW|FUNCTION|PROCEDURE)\b"
    rb"\s*%b?(%b)" % (ANY_NAME, IF_EXISTS, QUALIFIED)
)
_FIRING = re.compile(rb"(?i)\s*(?:BEFORE|AFTER)\b(.*?)\bON\b\s*(%b)" % QUALIFIED, re.DOTALL)


@dataclass(slots=True)
class StoredPrograms:
    """What each trigger, view and routine of a server uses."""

    #: by event and table, the writes that foreign keys add
    cascades: dict[tuple[str, ObjectName], TableAccess] = field(default_factory=dict)
    #: whether any program was seen to call a function such as UUID()
    has_volatile: bool = False
    #: by table and name, the events and the body
    _triggers: dict[ObjectName, dict[ObjectName, tuple[str, TableAccess]]] = field(default_factory=dict)
    _views: dict[ObjectName, TableAccess] = field(default_factory=dict)
    _routines: dict[tuple[bytes, ObjectName], TableAccess] = field(default_factory=dict)

    def define(self, selected: str, statement: bytes, session_dependency: str = "") -> None:
        """Record which tables a trigger, view or routine uses, if this `normalised` statement defines one.

        A DROP has no body, so the program then uses nothing. `selected` is the default schema.
        `session_dependency` is what the function of that name says of the statement.
        """
        match = _DEFINITION.match(statement)
        if match is None:
            return
        verb, kind = match[1].upper(), match[2].upper()
        name = object_name(selected, match[3])
        firing = _FIRING.match(statement, match.end())
        text = statement[(firing or match).end() :]
        body = find_access(selected if kind == b"VIEW" else name.schema, text)
        body.volatile = volatile_call(text) or session_dependency or body.server_state
        self.has_volatile |= bool(body.volatile)
        if kind == b"VIEW":
            self._views[name] = body
        elif kind == b"TRIGGER":
            for triggers in self._triggers.values():
                triggers.pop(name, None)
            if firing:
                table = object_name(name.schema, firing[2])
                events = firing[1].decode(errors="replace").upper()
                self._triggers.setdefault(table, {})[name] = (events, body)
        # ALTER cannot change the body of a routine.
        elif verb != b"ALTER":
            self._routines[kind, name.lower()] = body

    def rename(self, old: ObjectName, new: ObjectName) -> None:
        """Move the triggers of a renamed table, or the definition of a renamed view, to the new name."""
        self._triggers[new] = self._triggers.pop(old, {})
        if old in self._views:
            self._views[new] = self._views.pop(old)

    def drop(self, table: ObjectName) -> None:
        """Forget the triggers of a table."""
        self._triggers.pop(table, None)

    def is_view(self, name: ObjectName) -> bool:
        """Return whether a view has had this name."""
        return name in self._views

    def reach(self, access: TableAccess) -> TableAccess:
        """Return all that a statement uses, directly or through triggers, views, routines and cascades."""
        total = TableAccess()
        total.include(access)
        while True:
            size = len(total.reads), len(total.writes), len(total.calls)
            for body in list(self._invoked(total)):
                total.include(body)
            if size == (len(total.reads), len(total.writes), len(total.calls)):
                return total

    def _invoked(self, access: TableAccess) -> Iterator[TableAccess]:
        """Yield what is used by each view, routine, cascade and trigger that `access` directly invokes."""
        for name in access.reads & self._views.keys():
            yield self._views[name]
        for name in access.calls:
            for key in ((b"FUNCTION", name), (b"PROCEDURE", name)):
                if key in self._routines:
                    yield self._routines[key]
        for event, table in access.writes:
            if table in self._views:
                yield TableAccess(writes={(event, base) for base in self._views[table].reads})
            if cascade := self.cascades.get((event.removeprefix(BY_CASCADE), table)):
                yield cascade
            for events, body in self._triggers.get(table, {}).values():
                if event in events:
                    yield body
