"""The one way to wait, so that no wait is silent."""

from __future__ import annotations

import math

from hasteward.domain.events import WAIT_REPEAT_SECONDS, StepDone, Warned
from hasteward.domain.suggestion import Hint
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PodRef

#: Most waits are over by then, and need no message.
_QUIET_SECONDS = 5.0


class Wait:
    """A wait that tells the user what it is for, and warns at once if only a person can end it.

    ```python
    wait = Wait(context, "heal", f"{member} to join", context.tuning.heal_seconds)
    while why := why_not_joined(member):
        if wait.is_over:
            raise RunFailed(f"{member} has not joined: {wait.explain(why)}")
        wait.sleep(1, why, pod=pod)
    ```
    """

    def __init__(self, context: EngineContext, phase: str, goal: str, seconds: float = math.inf) -> None:
        """Begin a wait of at most `seconds`. `goal` continues the words "waiting for"."""
        self._context = context
        self._phase = phase
        self._goal = goal
        self._seconds = seconds
        self._begun = context.clock.monotonic()
        self._next_report = self._begun + _QUIET_SECONDS
        self._warnings: set[str] = set()
        #: what keeps the pod from starting; "" if nothing is known
        self._holdup = ""

    @property
    def waited(self) -> float:
        """The seconds since the wait has begun."""
        return self._context.clock.monotonic() - self._begun

    @property
    def is_over(self) -> bool:
        """Whether the time is up."""
        return self.waited > self._seconds

    def explain(self, why: str) -> str:
        """Return `why`, and what keeps the pod from starting if that is known. For the error of a timeout."""
        return "; ".join(reason for reason in (why, self._holdup) if reason)

    def sleep(self, seconds: float, why: str = "", *, remedy: str = "", pod: PodRef | None = None) -> None:
        """Pause until the next poll. `why` says what is still missing.

        Give a `remedy` with the command to run if only a person can end the wait. If the wait needs a `pod`
        to start, Kubernetes is asked what holds it up, such as its image, a PVC or a quota.
        """
        if remedy:
            self._ask_for_help(why, remedy)
        clock = self._context.clock
        while True:
            part = min(seconds, WAIT_REPEAT_SECONDS)
            if clock.monotonic() + part > self._next_report:
                self._report(why, pod)
            clock.sleep(part)
            seconds -= part
            if seconds <= 0:
                return

    def _report(self, why: str, pod: PodRef | None) -> None:
        self._next_report = self._context.clock.monotonic() + WAIT_REPEAT_SECONDS
        holdup = site_of(self._context).holdup(self._context, pod) if pod else None
        self._holdup = ""
        if holdup:
            self._holdup = ": ".join((holdup.text, *holdup.evidence))
            # without the evidence, which changes between two attempts of Kubernetes
            self._ask_for_help(holdup.text, Hint.of_lines(holdup.remedy.splitlines(), "; "))
        reason = self.explain(why)
        text = f"waiting for {self._goal}: {reason}" if reason else f"waiting for {self._goal}"
        self._context.reporter.emit(StepDone(self._phase, text, waiting=True))

    def _ask_for_help(self, why: str, remedy: str) -> None:
        text = Hint(f"waiting for {self._goal}, which needs your help: {why}; ", remedy)
        if text not in self._warnings:
            self._warnings.add(text)
            self._context.reporter.emit(Warned("wait.needs_help", text))
