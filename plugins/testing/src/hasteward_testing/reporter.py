"""A reporter that records events, and an `Approve` with a fixed answer."""

from __future__ import annotations

from dataclasses import dataclass, field

from hasteward.domain.errors import Refused
from hasteward.domain.events import Event, StepDone, Warned
from hasteward.domain.plan import Plan


@dataclass(slots=True)
class RecordingReporter:
    """Records all events in order."""

    events: list[Event] = field(default_factory=list)

    def emit(self, event: Event) -> None:
        """Record the event."""
        self.events.append(event)

    def warnings(self) -> list[str]:
        """Return the codes of all warnings so far."""
        return [event.code for event in self.events if isinstance(event, Warned)]

    def steps(self) -> list[str]:
        """Return the texts of all steps that have finished so far."""
        return [event.text for event in self.events if isinstance(event, StepDone)]


@dataclass(slots=True)
class Approval:
    """Implements `Approve`: always returns `answer`, and records the plans.

    With ``yes=False``, a plan that gives something up is refused, like on the command line without ``--yes``.
    """

    answer: bool = True
    yes: bool = True
    plans: list[Plan] = field(default_factory=list)

    def __call__(self, plan: Plan) -> bool:
        """Record the plan and return the answer."""
        self.plans.append(plan)
        if self.answer and plan.gives_up and not self.yes:
            raise Refused("nobody agreed to the plan", hint="add --yes", code="gate.yes")
        return self.answer
