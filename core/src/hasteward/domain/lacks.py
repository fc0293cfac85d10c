"""The one list of what a restore lacks. It decides the exit status, and every interface shows it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import NamedTuple

from hasteward.domain.errors import RunFailed
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import some_of


class LackKind(StrEnum):
    """What a restore can lack, the most serious kind first."""

    #: the rows or documents of a table, the content of a materialized view, or large objects
    ROWS = "rows"
    #: whatever else a gap of the backup names, such as a database that could not be read
    GAP = "gap"
    #: consistency: the data changed while the backup read it
    TORN = "torn"
    #: digits that the backup has rounded
    ROUNDED = "rounded"
    #: an index, constraint, view, trigger or other definition
    OBJECT = "object"
    #: the login of a role or account that owns restored data
    LOGIN = "login"

    @property
    def code(self) -> str:
        """The code of the error that reports this kind."""
        return _WORDINGS[self].code

    @property
    def condition(self) -> str:
        """The reason in the conditions of a DatabaseRestore."""
        return _WORDINGS[self].condition


class _Wording(NamedTuple):
    code: str
    condition: str
    #: what precedes the names in a message
    subject: str


_WORDINGS = {
    LackKind.ROWS: _Wording("restore.rows_missing", "RowsMissing", "the rows of "),
    LackKind.GAP: _Wording("restore.gap", "Gap", "a part of "),
    LackKind.TORN: _Wording("restore.torn", "Torn", "a consistent state of "),
    LackKind.ROUNDED: _Wording("restore.values_rounded", "ValuesRounded", "some digits of "),
    LackKind.OBJECT: _Wording("restore.objects_skipped", "ObjectsSkipped", ""),
    LackKind.LOGIN: _Wording("restore.login_off", "LoginOff", "the login of "),
}


@dataclass(frozen=True, slots=True)
class Lack:
    """Something that a restore does not bring back, although nobody excluded it. The exit status is then 5.

    A mere possibility is no lack. Nor is what the user has excluded or accepted, or what nobody can have.

    `name` is the table with its database (``shop.public.sessions``), the object with its kind (``trigger
    audit in shop``), or the account. `reason` is a clause that says why, and MUST NOT hold a row's values.
    `remedy` brings it back: a `Hint` of a purpose and a command, or the SQL to run.

    `empties` is set in a plan if live rows would be replaced by none. Core then refuses without ``--force``.

    Core makes a lack of each open gap of the backup. An engine's lack that has the gap's subject as its name
    takes the place of that one.
    """

    kind: LackKind
    name: str
    reason: str
    remedy: str = ""
    empties: bool = False

    @property
    def text(self) -> str:
        """What is lacking and why, in one line."""
        if self.kind is LackKind.GAP:
            return self.reason
        return f"{_WORDINGS[self.kind].subject}{self.name}: {self.reason}"


def one_list(
    of_engine: Iterable[Lack], of_gaps: Sequence[Lack], accepted: Collection[str]
) -> tuple[Lack, ...]:
    """Return each lack once, the most serious first. `accepted` are the subjects of accepted gaps."""
    remedies = {lack.name: lack.remedy for lack in of_gaps}
    own = [
        replace(lack, remedy=lack.remedy or remedies.get(lack.name, ""))
        for lack in of_engine
        if lack.kind is not LackKind.ROWS or lack.name not in accepted
    ]
    replaced = {lack.name for lack in own if lack.kind is not LackKind.LOGIN}
    others = [lack for lack in of_gaps if lack.kind is LackKind.TORN or lack.name not in replaced]
    order = list(LackKind)
    return tuple(sorted(dict.fromkeys([*others, *own]), key=lambda lack: order.index(lack.kind)))


def errors_about(lacks: Sequence[Lack], *, done: str = "the backup is restored") -> list[RunFailed]:
    """Return the errors that explain a restore's status 5: one for each kind, with its commands as hint."""
    errors = []
    for kind, wording in _WORDINGS.items():
        of_kind = [lack for lack in lacks if lack.kind is kind]
        if not of_kind:
            continue
        names = some_of(list(dict.fromkeys(lack.name for lack in of_kind)))
        commands = dict.fromkeys(lack.remedy for lack in of_kind if isinstance(lack.remedy, Hint))
        errors.append(
            RunFailed(
                f"{done}, but without {wording.subject}{names}",
                hint=Hint.of_lines(commands) or "the result lists the reason for each, and any remedy",
                code=wording.code,
            )
        )
    return errors
