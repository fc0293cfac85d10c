"""Carry out a request, and return its result or its error."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol

from hasteward.app import traits
from hasteward.app.execution import Execution, Finished
from hasteward.app.recorder import Recorder
from hasteward.app.world import World
from hasteward.domain.errors import ExitCode
from hasteward.plugins import Observer
from hasteward.ports.context import Reporter
from hasteward.ports.optional import provides
from hasteward.ports.request import Confirmation

__all__ = ["Finished", "Request", "run"]


class Request(Protocol):
    """A request for a run."""

    @property
    def command(self) -> str:
        """The name of the command, for reports and observers."""

    def perform(self, run: Execution) -> Any:
        """Carry it out. The result becomes `data` in the JSON answer, and its `status` the exit status."""


class _ForwardingRecorder(Recorder):
    """A recorder that also passes events, secrets and details to the caller's reporter."""

    def __init__(self, run: Execution, reporter: Reporter | None) -> None:
        super().__init__(run.command, run.run.id, now=run.clock.now)
        self._reporter = reporter

    def show(self, event: Any, line: Any) -> None:
        del line
        if self._reporter is not None:
            self._reporter.emit(event)

    def hide(self, secret: str) -> None:
        super().hide(secret)
        if provides(self._reporter, traits.HidingReporter):
            self._reporter.hide(secret)

    def detail(self, text: str) -> None:
        if provides(self._reporter, traits.VerboseReporter):
            self._reporter.detail(text)


def run(
    request: Request,
    *,
    world: World | None = None,
    confirmation: Confirmation | None = None,
    reporter: Reporter | None = None,
    observers: Iterable[Observer] = (),
    part_of: str = "program",
    asked_by: str = "",
    run_id: str = "",
) -> Finished:
    """Carry out a request. Errors are not raised, but returned in the result.

    `reporter` receives every event immediately. Several runs can be active in different threads.
    Installed plugins observe the run and can veto it, as do `observers`. `part_of` and `asked_by` are passed
    to them in `RunInfo`; `run_id` is by default a new one.
    """
    extra_observers = tuple(observers)
    about = traits.subject_of(request)
    execution = Execution(
        request.command,
        world or World(),
        confirmation or Confirmation(),
        recorder=lambda new_execution: _ForwardingRecorder(new_execution, reporter),
        observers=(lambda: extra_observers) if extra_observers else None,
        about=lambda: about,
        run_id=run_id,
    )
    execution.part_of = part_of
    execution.asked_by = asked_by
    if cluster := traits.cluster_of(request):
        execution.engine_options = cluster.options
    elif provides(request, traits.WithEngineOptions):
        execution.engine_options = request.engine_options
    try:
        execution.begin_if_observed(always=provides(request, traits.WithObservers) and request.is_observed)
        data = request.perform(execution)
        status = data.status if provides(data, traits.WithStatus) else ExitCode.OK
    except (Exception, KeyboardInterrupt) as failure:  # noqa: BLE001  everything ends as one error
        return execution.fail(failure)
    return execution.finish(data, status)
