"""Follows the columns whose default is not deterministic, such as UUID(). Pure.

The format MIXED logs rows where a write uses such a default, but a session can log its statements anyway.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.recovery.parsing.table_access import QUALIFIED, ObjectName
from hasteward_sql.mysql.recovery.parsing.table_changes import IF_EXISTS, TableChange, split_clauses
from hasteward_sql.mysql.recovery.parsing.volatility import keywords, volatile_default

#: a clause of CREATE or ALTER TABLE that may define a column
_COLUMN = re.compile(
    rb"(?is)\s*(?:(?:ADD|ALTER|MODIFY|DROP|(?P<renames>CHANGE))\b\s*(?:COLUMN\b\s*)?%b?)?[\s(]*"
    rb"(?P<name>%b)\s*(?(renames)(?P<new_name>%b))(?P<definition>.*)" % (IF_EXISTS, ANY_NAME, ANY_NAME)
)
#: an INSERT without a list of columns, which has a value for each
_WHOLE_ROWS = re.compile(
    rb"(?i)(?:INSERT|REPLACE)\s+(?:(?:\w+_PRIORITY|DELAYED|IGNORE|INTO)\b\s*)*%b\s*"
    rb"(?:VALUES?\s*\((?!\s*\))|\(?\s*SELECT\b)" % QUALIFIED
)


@dataclass(slots=True)
class VolatileDefaults:
    """By table and column, the function or variable in a default whose value the log does not hold."""

    columns: dict[ObjectName, dict[str, str]] = field(default_factory=dict)

    def define(self, table: ObjectName, column: str, definition: bytes) -> None:
        """Record the outlined `definition` of a column, in place of any earlier one."""
        columns = self.columns.pop(table, {})
        columns.pop(column.lower(), None)
        if cause := volatile_default(definition):
            columns[column.lower()] = cause
        if columns:
            self.columns[table] = columns

    def take(self, change: TableChange) -> None:
        """Record what a statement does to the definitions of tables."""
        if change.verb in {"CREATE", "DROP"} and not change.is_temporary:
            for table in change.tables:
                if change.verb == "DROP" or not change.is_repeatable:
                    self.columns.pop(table, None)
        if change.template in self.columns:
            self.columns[change.tables[0]] = dict(self.columns[change.template])
        if change.verb in {"CREATE", "ALTER"}:
            table = change.tables[0]
            for clause in filter(None, map(_COLUMN.match, split_clauses(change.text))):
                self.define(table, unquoted(clause["name"]), b"")
                self.define(table, unquoted(clause["new_name"] or clause["name"]), clause["definition"])
        for old, new in change.renames:
            if old in self.columns:
                self.columns[new] = self.columns.pop(old)

    def used_by(self, change: TableChange) -> str:
        """Return such a default that a write leaves to the server, as messages show it, or ""."""
        for event, table in sorted(change.access.writes):
            for column, cause in self.columns.get(table, {}).items():
                if _leaves_to_default(change.text, event, column):
                    return f"the default {cause} of {column}"
        return ""


def _leaves_to_default(statement: bytes, event: str, column: str) -> bool:
    """Return whether a write gives `column` its default: it says DEFAULT, or inserts without naming it."""
    is_named = column in {unquoted(name).lower() for name in re.findall(ANY_NAME, statement)}
    has_all = bool(_WHOLE_ROWS.match(statement))
    if is_named or has_all:
        return bool(re.search(rb"\bDEFAULT\b", keywords(statement)))
    return event == "INSERT"
