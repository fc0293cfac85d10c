"""The polling loop of the repair steps, which reports what it is waiting for."""

from __future__ import annotations

from collections.abc import Callable

from hasteward import EngineContext, HastewardError, Refused, StepDone

#: polling interval, which grows with the time
POLL_SECONDS = 0.5
_SLOWEST_SECONDS = 5.0
#: seconds between messages
_REPORT_SECONDS = 15.0


def poll_until_done(
    context: EngineContext, why_waiting: Callable[[], str], seconds: float, *, what: str
) -> str:
    """Poll `why_waiting` until it returns "". Return "" on success, or its last reason after `seconds`.

    An error in a poll counts as a reason to keep waiting, except for Refused. Every 15 seconds the reason is
    reported in a message that begins with `what`.
    """
    started = reported = context.clock.monotonic()
    while True:
        try:
            why = why_waiting()
        except Refused:
            raise
        except HastewardError as error:
            why = error.message
        if not why:
            return ""
        now = context.clock.monotonic()
        if now - started > seconds:
            return why
        if now - reported > _REPORT_SECONDS:
            reported = now
            context.reporter.emit(StepDone("heal", f"{what} after {now - started:.0f} s: {why}"))
        # Poll less often over time: each poll queries all servers, which should not slow a long transfer.
        interval = max(POLL_SECONDS, (now - started) / 20)
        context.clock.sleep(min(interval, _SLOWEST_SECONDS))
