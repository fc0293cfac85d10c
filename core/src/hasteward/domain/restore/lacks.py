"""The one list of what a restore lacks. It decides the exit status, and every interface shows it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class LackKind(StrEnum):
    """What a restore can lack, the most serious kind first."""

    #: the rows or documents of a table, the content of a materialized view, or large objects
    ROWS = "rows"
    #: consistency: the data changed while the backup read it
    TORN = "torn"
    #: digits that the backup has rounded
    ROUNDED = "rounded"
    #: an index, constraint, view, trigger or other definition
    OBJECT = "object"
    #: the login of a role or account that owns restored data
    LOGIN = "login"


@dataclass(frozen=True, slots=True)
class Lack:
    """Something that a restore does not bring back, although nobody excluded it. The exit status is then 5.

    A mere possibility is no lack. Nor is what the user has excluded or accepted, or what nobody can have.

    `name` is the table with its database (``shop.public.sessions``), the object with its kind (``trigger
    audit in shop``), or the account. `reason` is a clause that says why, and MUST NOT hold a row's values.
    `remedy` brings it back: a `Hint` of a purpose and a command, or the SQL to run.

    `empties` is set in a plan if live rows would be replaced by none. Core then refuses without ``--force``.
    """

    kind: LackKind
    name: str
    reason: str
    remedy: str = ""
    empties: bool = False
