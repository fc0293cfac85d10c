"""The one kind of error that a request ends with."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus

from fastapi.exceptions import RequestValidationError
from pydantic import ValidationError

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
    """Return the error (409) for something that cannot be done in the present state."""
    return Denied(HTTPStatus.CONFLICT, code, message, hint)


def denial(error: Denied | hw.HastewardError | ValidationError | RequestValidationError) -> Denied:
    """Convert an error to Denied: 409 for hasteward's errors, 422 for invalid fields."""
    if isinstance(error, Denied):
        return error
    if isinstance(error, hw.HastewardError):
        return refused(error.code, error.message, error.hint)
    # without the values: one may be a secret that was pasted by mistake
    faults = []
    for fault in error.errors()[:5]:
        field = ".".join(map(str, fault["loc"]))
        faults.append(f"{field}: {fault['msg']}")
    why = "; ".join(faults)
    return Denied(HTTPStatus.UNPROCESSABLE_ENTITY, "console.invalid", why)


def busy(what: str) -> Denied:
    """Return the error (429) for a limit that is reached."""
    return Denied(HTTPStatus.TOO_MANY_REQUESTS, "console.busy", what, "try again in a moment")


def unknown(kind: str, name: str) -> Denied:
    """Return the error (404) for a name that the console does not know."""
    return Denied(HTTPStatus.NOT_FOUND, f"console.no_{kind}", f"there is no {kind} {name!r}")
