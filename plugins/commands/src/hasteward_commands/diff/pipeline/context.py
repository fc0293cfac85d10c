"""The context of the hook `compare_rows`, in which an engine can dump the live data as for a backup."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward.domain.events import Event, Gap, PhaseStarted, Progress, StepDone, Warned
from hasteward.ports.context import EngineContext, Reporter

PHASE = "compare"


@dataclass(frozen=True, slots=True)
class _ComparisonReporter:
    """Leaves out what a dump says about itself as a backup, because no backup is made."""

    reporter: Reporter

    def emit(self, event: Event) -> None:
        """Turn a gap into a warning, and pass on only the other events that matter for a comparison."""
        if isinstance(event, Gap):
            # What the live dump lacks would seem to be lost, so the user must still hear of it.
            self.reporter.emit(Warned("diff.live_data", f"in the dump of the live data: {event.text}"))
        elif _concerns_comparison(event):
            self.reporter.emit(event)


def _concerns_comparison(event: Event) -> bool:
    """Return whether an event of the engine is about reading or comparing, and not about making a backup."""
    if isinstance(event, Warned):
        return not event.code.startswith("dump.")
    if isinstance(event, PhaseStarted | StepDone):
        return event.phase in {"read", PHASE}
    return isinstance(event, Progress)


def comparison_context(context: EngineContext, database: str) -> EngineContext:
    """Return the context in which an engine dumps the live `database` only to compare its rows.

    No backup is made, so the dump's plan is approved unseen, no lock is held, and its events are filtered.
    """
    reporter = _ComparisonReporter(context.reporter)
    return replace(
        context, approve=lambda _plan: True, reporter=reporter, databases=(database,), is_unlocked=True
    )
