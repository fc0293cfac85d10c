"""Scheduled runs that a process starts in threads, each with its own hooks, record and notifications."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hasteward.app.execution import Execution
from hasteward.cli.command import Work
from hasteward.cli.session import Session
from hasteward.config.resolve import Settings
from hasteward.domain.events import StepDone, Warned

#: the value of `asked_by` for a run that was started by its schedule, not by a person
SCHEDULE = "schedule"


def carry_out(outer: Execution, settings: Settings, work: Callable[[Session], Work]) -> None:
    """Perform `work` as a scheduled ``run`` in a session of its own, and log its errors and status."""
    session = Session("run", settings, arguments={}, world=replace(outer.world, loaded=outer.plugins))
    run = session.execution
    run.asked_by = SCHEDULE
    run.recorder.keep_last(100_000)  # limits the events that are kept in memory
    try:
        data = run.perform(work(session).request)
    except (Exception, KeyboardInterrupt) as failure:  # noqa: BLE001  everything ends as one error
        finished = run.fail(failure)
    else:
        finished = run.finish(data, data.status)
    for error in finished.answer().errors:
        run.recorder.emit(Warned(error.code, error.message))
    run.recorder.emit(StepDone("run", f"{run.run.id} exited with status {finished.status:d}"))
