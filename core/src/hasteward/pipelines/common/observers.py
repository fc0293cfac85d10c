"""Inform observers of a run, without letting them affect it.

Each observer has its own thread, which makes one call at a time. The run waits only before it begins, for a
veto, and at its end, for calls that are not finished.
"""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import PhaseStarted
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.plugins import Observer

Warn = Callable[[str, str], None]

_SLICE_SECONDS = 0.1


class _HookCall:
    """A call of a hook and its result."""

    def __init__(self, hook: str, arguments: dict[str, Any]) -> None:
        self.hook = hook
        self.arguments = arguments
        self.done = threading.Event()
        self.veto: Refused | None = None
        self.has_returned = False


class _ObserverThread:
    """An observer and its thread, which starts with the first call."""

    def __init__(self, observer: Observer, run: RunInfo, warn: Warn) -> None:
        self._observer = observer
        self._run = run
        self._warn = warn
        self._calls: queue.SimpleQueue[_HookCall | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None
        self._last: _HookCall | None = None
        self.has_timed_out = False

    def post(self, hook: str, **arguments: Any) -> _HookCall | None:
        """Queue a call of the hook and return it; None if the observer lacks the hook or has timed out."""
        if self.has_timed_out or not self._observer.implements(hook):
            return None
        if self._thread is None:
            # a daemon thread, so that an observer that hangs does not keep the process alive
            name = f"observer {self._observer.name}"
            self._thread = threading.Thread(target=self._work, name=name, daemon=True)
            self._thread.start()
        call = _HookCall(hook, {"run": self._run, **arguments})
        self._last = call
        self._calls.put(call)
        return call

    def approve(self) -> None:
        """Call ``before_run`` and wait for it. Raises Refused if the observer does not let the run begin."""
        call = self.post("before_run")
        if call is None:
            return
        self.wait(call, time.monotonic())
        if call.veto is not None and not self.has_timed_out:
            raise call.veto
        if self._observer.must_approve and not call.has_returned:
            raise Refused(
                f"{self._observer.name}: what must precede the run has failed or hangs",
                hint="fix the cause that the warning names, and run this again",
                code="hook.refused",
            )

    def join(self, began: float) -> None:
        """Let the thread end after its queued calls, and wait for them. The time limit counts from
        `began`.
        """
        self._calls.put(None)
        if self._last is not None and not self.has_timed_out:
            self.wait(self._last, began)

    def wait(self, call: _HookCall, began: float) -> None:
        """Wait for `call`, but not longer than the observer's time limit, counted from `began`."""
        seconds = self._observer.seconds
        # wait in short intervals, so that Python can handle signals in between
        while not call.done.wait(_SLICE_SECONDS):
            if time.monotonic() - began >= seconds:
                self.has_timed_out = True
                text = f"{call.hook} did not finish within {seconds:g} s"
                self._warn("observer.silent", f"{self._observer.name}: {text}")
                return

    def _work(self) -> None:
        """Make the queued calls until None arrives. This is the body of the observer's thread.

        An error becomes a warning, except for a Refused from ``before_run``, which vetoes the run.
        """
        while (call := self._calls.get()) is not None:
            try:
                self._observer.call(call.hook, **call.arguments)
                call.has_returned = True
            except Refused as error:
                call.veto = error
                if call.hook != "before_run":
                    self._warn_of_failure(call, error)
            except BaseException as error:  # noqa: BLE001  code of others can raise anything
                self._warn_of_failure(call, error)
            finally:
                call.done.set()

    def _warn_of_failure(self, call: _HookCall, error: BaseException) -> None:
        """Warn that a hook has failed, unless the run has already given up on this observer."""
        if self.has_timed_out:
            return
        text = error.message if isinstance(error, HastewardError) else f"{type(error).__name__}: {error}"
        self._warn("observer.failed", f"{self._observer.name}: {call.hook}: {text}")


class Observers:
    """All observers of a run. `warn` takes a code and a text, and may be called from any thread."""

    def __init__(self, observers: Iterable[Observer], run: RunInfo, warn: Warn) -> None:
        self._threads = [_ObserverThread(observer, run, warn) for observer in observers]

    def before_run(self) -> None:
        """Call `before_run` of every observer, then `run_started`. Raises the `Refused` of the first veto."""
        for thread in self._threads:
            thread.approve()
        for thread in self._threads:
            thread.post("run_started")

    def phase(self, event: PhaseStarted) -> None:
        """Report a phase, without waiting."""
        for thread in self._threads:
            thread.post("phase", event=event)

    def event(self, line: str) -> None:
        """Report an event, without waiting."""
        for thread in self._threads:
            thread.post("event", line=line)

    def finished(self, outcome: RunOutcome) -> None:
        """Report the end of the run, and wait for all observers together."""
        for thread in self._threads:
            thread.post("run_finished", outcome=outcome)
        began = time.monotonic()
        for thread in self._threads:
            thread.join(began)
