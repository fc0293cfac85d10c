"""Remember which helper pods of a run could not start, so that the run waits for that cause only once."""

from __future__ import annotations

from dataclasses import dataclass
from typing import cast

from hasteward.domain.errors import HastewardError
from hasteward.ports.context import EngineContext

_MEMO_KEY = "failed helper pods"
#: long enough for the undo that follows a failure; a run that goes on for longer tries again
_RETRY_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class _Failure:
    """Why a helper pod did not start, and the time on the monotonic clock when that was known."""

    error: HastewardError
    time: float


def _failures(context: EngineContext) -> dict[str, _Failure]:
    """Return the failures of this run by the name of the pod."""
    return cast("dict[str, _Failure]", context.memo.setdefault((_MEMO_KEY, context.run.id), {}))


def note_failure(context: EngineContext, name: str, error: HastewardError) -> HastewardError:
    """Remember that the helper pod `name` could not start, and return the error."""
    _failures(context)[name] = _Failure(error, context.clock.monotonic())
    return error


def note_start(context: EngineContext, name: str) -> None:
    """Forget an earlier failure of the helper pod `name`, which has started now."""
    _failures(context).pop(name, None)


def recent_failures(context: EngineContext) -> dict[str, HastewardError]:
    """Return the errors of the helper pods that have failed too recently to be tried again, by pod name."""
    since = context.clock.monotonic() - _RETRY_SECONDS
    return {name: failure.error for name, failure in _failures(context).items() if failure.time > since}


def helper_failure(context: EngineContext, *, quoted_in: str | None = None) -> HastewardError | None:
    """Return why a helper pod of this run could not start, or None if none has failed.

    The cause is a quota, a policy, the scheduler or the kubelet, and says nothing about the member's data.
    With `quoted_in`, only an error whose message is part of that text counts. Use it to learn whether a
    helper pod is the reason why something is unknown.
    """
    for failure in _failures(context).values():
        if quoted_in is None or failure.error.message in quoted_in:
            return failure.error
    return None
