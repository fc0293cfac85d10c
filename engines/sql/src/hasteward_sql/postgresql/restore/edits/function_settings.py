"""Leaves out the settings of functions that a newer major version rejects. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

from hasteward_sql.postgresql.facts.parameters import KnownParameters
from hasteward_sql.postgresql.facts.statements import QUALIFIED, masked

_CREATION = re.compile(rb"CREATE (?:FUNCTION|PROCEDURE) (%s)" % QUALIFIED)
#: in a masked statement, where a name in quotes is one that every version has
_SETTING = re.compile(rb"\n    SET ([a-z]\w*) TO (.*)")


@dataclass(frozen=True, slots=True)
class FunctionSettings:
    """An `Edit` that removes the SET clauses which are not `known`, and calls `report` for each.

    `report` gets the function's name, and the setting as ``name=value``.
    """

    known: KnownParameters
    report: Callable[[bytes, str], None]

    def __call__(self, statement: bytes) -> bytes:
        """Return a dump's `statement` without the settings that the server would reject."""
        creation = _CREATION.match(statement)
        if creation is None:
            return statement
        kept = b""
        position = 0
        for clause in _SETTING.finditer(masked(statement)):
            value = statement[clause.start(2) : clause.end(2)].strip(b"'")
            setting = (clause[1] + b"=" + value).decode(errors="replace")
            if not self.known.accepts(setting):
                self.report(creation[1], setting)
                kept += statement[position : clause.start()]
                position = clause.end()
        return kept + statement[position:]
