"""Decide what is due and what needs attention, and say so in metrics and notifications."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl
from hasteward_monitoring.specs import MonitoringHooks

if TYPE_CHECKING:
    from hasteward.app.observing.assignment import Assignment
    from hasteward.app.output.results import Envelope
    from hasteward.domain.run import RunPart


@hookimpl
def run_parts(work: Assignment, answer: Envelope) -> list[RunPart]:
    """Split the answer of a run into its outcome and its findings."""
    from hasteward_monitoring.findings import parts_of

    return parts_of(work, answer)


@hookimpl
def hookspecs() -> tuple[object, ...]:
    """Declare the hooks of this project."""
    return (MonitoringHooks,)
