"""Takes out of a logged statement the DROP of a key that the scratch server could not create. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.facts.manifest import LackingEntry
from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.recovery.table_changes import IF_EXISTS

_DROP = re.compile(
    rb"(?i)\bDROP\s+(?:PRIMARY\s+KEY\b|(?P<kind>INDEX|KEY|FOREIGN\s+KEY|CONSTRAINT|CHECK)\b"
    rb"\s*%b?(?P<name>%b)(?P<on_table>\s*ON\b)?)" % (IF_EXISTS, ANY_NAME)
)
#: a clause of ALTER TABLE that changes nothing
_IDLE_CLAUSE = b"LOCK = DEFAULT "


def without_drop(statement: bytes, key: LackingEntry) -> bytes:
    """Return an ALTER TABLE or DROP INDEX in which the DROP of `key`, if any, is replaced by a no-op.

    The scratch server lacks that key, so dropping it would fail the replay.
    """
    for drop in _DROP.finditer(statement):
        if _drops(drop, key):
            if drop["on_table"]:
                return b"COMMIT"  # DDL ends its transaction, and MySQL insists on that
            return statement[: drop.start()] + _IDLE_CLAUSE + statement[drop.end() :]
    return statement


def _drops(drop: re.Match[bytes], key: LackingEntry) -> bool:
    """Return whether this DROP clause refers to `key`, by both name and kind."""
    name = unquoted(drop["name"] or b"PRIMARY")
    if f"{key['table']}.{name}".lower() != key["name"].lower():
        return False
    # a foreign key often has the name of its index
    kind = (drop["kind"] or b"KEY").upper()
    return kind == b"CONSTRAINT" or kind.startswith(b"FOREIGN") == ("FOREIGN KEY" in key["sql"])
