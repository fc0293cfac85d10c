"""The one kind of error that a request ends with."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus

import hasteward as hw


@dataclass(frozen=True, slots=True)
class Problem(hw.Result):
    """Why something could not be done. `code` is stable, and `hint` says what to do."""

    code: str
    message: str
    hint: str = ""


class Denied(Exception):
    """Ends a request with this status. Nothing was changed."""

    def __init__(self, status: HTTPStatus, code: str, message: str, hint: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.problem = Problem(code, message, hint)


def refused(code: str, message: str, hint: str = "") -> Denied:
    """The refusal of something that cannot be done as things are."""
    return Denied(HTTPStatus.CONFLICT, code, message, hint)


def busy(what: str) -> Denied:
    """The refusal at a limit."""
    return Denied(HTTPStatus.TOO_MANY_REQUESTS, "console.busy", what, "try again in a moment")


def unknown(kind: str, name: str) -> Denied:
    """The refusal of a name that the console does not know."""
    return Denied(HTTPStatus.NOT_FOUND, f"console.no_{kind}", f"there is no {kind} {name!r}")
