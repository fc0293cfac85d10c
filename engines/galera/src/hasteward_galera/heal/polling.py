"""The polling loop of the repair steps."""

from __future__ import annotations

from collections.abc import Callable

from hasteward import EngineContext, HastewardError, PodRef, Refused, Wait

#: polling interval, which grows with the time
POLL_SECONDS = 0.5
_SLOWEST_SECONDS = 5.0


def poll_until_done(
    context: EngineContext,
    why_waiting: Callable[[], str],
    seconds: float,
    *,
    what: str,
    pod: PodRef | None = None,
) -> str:
    """Poll `why_waiting` until it returns "". Return "" on success, or its last reason after `seconds`.

    An error in a poll counts as a reason to keep waiting, except for Refused. `what` is the goal of the
    `Wait`, and `pod` a pod that has to start for it.
    """
    wait = Wait(context, "heal", what, seconds)
    while True:
        try:
            why = why_waiting()
        except Refused:
            raise
        except HastewardError as error:
            why = error.message
        if not why:
            return ""
        if wait.is_over:
            return wait.explain(why)
        # Poll less often over time: each poll queries all servers, which should not slow a long transfer.
        interval = max(POLL_SECONDS, wait.waited / 20)
        wait.sleep(min(interval, _SLOWEST_SECONDS), why, pod=pod)
