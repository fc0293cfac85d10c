"""Distinguishes the rejection of one object from a failure of the server, and lists skipped objects. Pure.

Only the errors listed here are rejections. A full disk, a lost connection, a timeout or a missing privilege
must end the restore, because the object would be fine at the next attempt.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward import OBJECT_FAILED, Lack, RunFailed, SkippedObject

_ERROR = re.compile(r"ERROR (\d+) \(\w+\)(?: at line (\d+))?: (.*)", re.DOTALL)
_DUPLICATE = {1062, 1169, 1586, 1859}
_VIOLATED = {3819, 4025}
#: a value does not fit a functional or multi-valued index
_NOT_INDEXABLE = {3751, 3752, 3903, 3904, 3905, 3906, 3907}
_DEFINITION_ERRORS = {
    *(1059, 1064, 1115, 1166, 1235, 1253, 1267, 1270, 1271, 1273, 1911, 4161),  # syntax, names, collations
    *(1054, 1128, 1305, 1524, 1582, 1583, 1584, 1630),  # columns, functions, parsers
    *(1061, 1069, 1070, 1071, 1089, 1167, 1170, 1214, 1252, 1283, 1464, 1503, 1709, 3152),  # indexes
    *(1903, 1904, 3106, 3753, 3754, 3756, 3757, 3758),  # indexes of expressions
    *(1215, 1506, 1821, 1822, 1825, 1826, 1830, 1905, 3104, 3733, 3734, 3780, 6125),  # foreign keys
    *(1901, 3812, 3813, 3814, 3815, 3816, 3818, 3822, 3823),  # checks
    *(1060, 1176, 1210, 1221, 1222, 1241, 1247, 1318, 1353, 1368, 3065, 3995),  # views
}
#: MariaDB reports a duplicate key in the first INSERT into a table with only this message.
_DUPLICATE_IN_BULK = re.compile(r"Got error 1 .* during COMMIT")
#: a foreign key is incorrectly formed, or its name is taken; the same error number reports a full disk
_FOREIGN_KEY_ERROR = re.compile(r"Can't create table .*\(errno: (?:150|121) \"(.*)\"\)")
_OBJECT_NAME = re.compile(r".*(?:for key|Check constraint|functional index) '([^']*)'", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Rejection:
    """A server's error about an index, a constraint or a view that it does not accept."""

    number: int
    line: int
    #: Never contains a value from a row.
    reason: str
    #: Whether the rows violate the object. Otherwise its definition was rejected.
    of_rows: bool = False
    #: The name of the violated object, if the server has reported it.
    name: str = ""
    #: The table, if the session has worked on only one.
    table: str = ""


def rejection_in(error: RunFailed) -> Rejection | None:
    """Parse `error` as the rejection of an index, constraint or view. Return None for any other error.

    For example: ``ERROR 1062 (23000) at line 40: Duplicate entry '7' for key 'email'``.
    """
    parts = _ERROR.search(error.message)
    if parts is None:
        return None
    number = int(parts[1])
    line = int(parts[2] or 0)
    text = " ".join(parts[3].split())
    if fault := _describe_violation(number, text):
        named = _OBJECT_NAME.match(text)
        return Rejection(
            number, line, f"ERROR {number}: {fault}", of_rows=True, name=named[1] if named else ""
        )
    if foreign := _FOREIGN_KEY_ERROR.match(text):
        return Rejection(number, line, f"ERROR {number}: {foreign[1]}")
    if number in _DEFINITION_ERRORS:
        return Rejection(number, line, f"ERROR {number}: {shortened(text)}")
    return None


def _describe_violation(number: int, text: str) -> str:
    """Describe how rows violate a key or a check, without quoting values. Return "" for other errors."""
    if number in _DUPLICATE or _DUPLICATE_IN_BULK.match(text):
        return "several rows have the same key"
    if number in _VIOLATED:
        return "a row violates the check"
    return "a row has a value that the index cannot hold" if number in _NOT_INDEXABLE else ""


def shortened(text: str) -> str:
    """Return a server's error message without its advice to read the manual."""
    return re.sub(r"You have an error in your SQL syntax;.*? near ", "syntax error near ", text)


def object_failed(database: str, kind: str, name: str, reason: str) -> RunFailed:
    """Return the error for an object that cannot be created, in a restore that may not skip objects."""
    message = f"{kind} {name} of schema {database} cannot be created: {reason}"
    return RunFailed(message, code=OBJECT_FAILED).forcible()


@dataclass(slots=True)
class Omissions:
    """The objects that a restore has skipped, and whether skipping is `allowed` at all."""

    allowed: bool = False
    skipped: list[SkippedObject] = field(default_factory=list)
    #: What else has not come back. None in a run whose result has no such list.
    lacks: list[Lack] | None = None
    #: Whether a view that cannot be created counts as skipped. Otherwise it is among the `lacks`.
    lists_all_views: bool = False

    def skip(self, rejected: SkippedObject) -> None:
        """Record the object, or raise if nothing may be skipped."""
        if not self.allowed:
            raise object_failed(rejected.database, rejected.kind, rejected.name, rejected.reason)
        self.skipped.append(rejected)
