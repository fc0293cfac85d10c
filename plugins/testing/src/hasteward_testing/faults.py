"""Inject failures into the fakes: assign one of these classes to `on_call` of a fake or of a `World`.

To let every call fail once, increase `nth` until no call is left::

    for k in itertools.count(1):
        world = make_world()
        world.on_call = fault = FailNth(k)
        ...
        if not fault.struck:
            break
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from hasteward.domain.errors import DependencyError, HastewardError, RunFailed
from hasteward.ports.kubernetes import (
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ApiUnauthorized,
    ApiUnavailable,
    StreamBroken,
    StreamStalled,
)

#: returns the error for the call with this name; None if it cannot fail in this way
Failure = Callable[[str], HastewardError | None]

_WRITES = ("create ", "replace ", "patch ", "delete ")


class Killed(BaseException):
    """Our process is dead. `except Exception` does not catch it, just as nothing catches a SIGKILL."""


def no_fault(_call: str) -> None:
    """Let every call succeed. This is the default of `on_call`."""


def asks_api(call: str) -> bool:
    """Whether `call` names a request to the API server, such as ``get pods`` or ``exec``.

    The calls of streams and of the repository, such as ``exec.receive``, have no space in their names.
    """
    return " " in call or call == "exec"


def away(call: str) -> HastewardError:
    """Return the error that the real port raises for this call if the other side is unreachable."""
    if call.startswith("exec."):
        return StreamBroken(f"injected: the connection was lost at {call}")
    if asks_api(call) or call == "watch.event":
        return ApiUnavailable(f"injected: the API server did not answer {call}")
    if call.startswith("host."):
        return DependencyError(f"injected: the host did not answer {call}", code="via.program")
    return RunFailed(f"injected: the store failed at {call}", code="restic.failed")


def stalled(call: str) -> HastewardError | None:
    """Return the error of a stream that makes no more progress; None if the call is not part of a stream."""
    return StreamStalled(f"injected: nothing moved at {call}") if call.startswith("exec.") else None


def forbidden(call: str) -> HastewardError | None:
    """Return the error of an HTTP 403 to inject; None if the call is not an API request."""
    return ApiForbidden(f"injected: not allowed to {call}") if asks_api(call) else None


def unauthorized(call: str) -> HastewardError | None:
    """Return the error of an HTTP 401 to inject; None if the call is not an API request."""
    return ApiUnauthorized(f"injected: no credentials to {call}") if asks_api(call) else None


def conflict(call: str) -> HastewardError | None:
    """Return the error of an HTTP 409 (another client changed the object); None if the call is no write."""
    return ApiConflict(f"injected: conflict at {call}") if call.startswith(_WRITES) else None


def pod_gone(call: str) -> HastewardError | None:
    """Return the error of an exec in a pod that was deleted; None for any other call."""
    return ApiNotFound("injected: the pod does not exist") if call == "exec" else None


#: the kinds of failure that conformance tests inject into every call; for streams, see `StreamFault`
FAILURES: Mapping[str, Failure] = {
    "away": away,
    "forbidden": forbidden,
    "unauthorized": unauthorized,
    "conflict": conflict,
    "pod gone": pod_gone,
}


@dataclass(slots=True)
class FailNth:
    """Raises an error in the `nth` call (from 1) that can fail in this way and whose name contains `match`.

    `failure` is an error, or a function that returns one for a call. `calls` are the names of the calls that
    were counted, `struck` that of the call that failed.
    """

    nth: int
    failure: HastewardError | Failure = away
    match: str = ""
    calls: list[str] = field(default_factory=list)
    struck: str = ""

    def __call__(self, call: str) -> None:
        """Count the call, and raise if it is the `nth`."""
        error = self.failure if isinstance(self.failure, HastewardError) else self.failure(call)
        if error is None or self.match not in call:
            return
        self.calls.append(call)
        if len(self.calls) == self.nth:
            self.struck = call
            raise error


@dataclass(slots=True)
class KillNth:
    """Kills our process before the `nth` call (from 1).

    All later calls are killed too, so that a `finally` block cannot clean up what a dead process would leave.
    """

    nth: int
    calls: list[str] = field(default_factory=list)
    struck: str = ""

    def __call__(self, call: str) -> None:
        """Count the call, and raise from the `nth` on."""
        self.calls.append(call)
        if len(self.calls) >= self.nth:
            self.struck = self.struck or call
            raise Killed(f"killed before {self.struck}")
