"""Notes that an engine adds to a plan made by shared code."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from hasteward.domain.plan import Plan
from hasteward.ports.context import EngineContext


def noted(context: EngineContext, notes: Iterable[str]) -> EngineContext:
    """Return a copy of the context whose `approve` appends `notes` to every plan."""
    extra_notes = tuple(notes)

    def approve(plan: Plan) -> bool:
        return context.approve(replace(plan, notes=(*plan.notes, *extra_notes)))

    return replace(context, approve=approve)
