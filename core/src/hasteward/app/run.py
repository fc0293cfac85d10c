"""Carry out a request, and return its result or its error."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol

from hasteward.app.execution import Execution, Finished
from hasteward.app.recorder import Recorder
from hasteward.app.world import World
from hasteward.domain.errors import ExitCode
from hasteward.plugins import Observer
from hasteward.ports.context import Reporter
from hasteward.ports.request import ClusterRequest, Confirmation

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
        if pass_on := getattr(self._reporter, "hide", None):
            pass_on(secret)

    def detail(self, text: str) -> None:
        if pass_on := getattr(self._reporter, "detail", None):
            pass_on(text)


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
    cluster = getattr(request, "cluster", None)
    extra_observers = tuple(observers)
    about = getattr(request, "about", ("", "", ""))
    options = getattr(request, "engine_options", {})
    if isinstance(cluster, ClusterRequest):
        options = cluster.options
        ref = cluster.cluster
        about = ref.engine, ref.namespace, ref.name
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
    execution.engine_options = options

    def act() -> tuple[Any, ExitCode]:
        data = request.perform(execution)
        return data, getattr(data, "status", ExitCode.OK)

    return execution.start(act, observed=getattr(request, "is_observed", False))
