"""Suggest how to go on after a run that nobody has confirmed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward.cli.repeated_command import repeat_command
from hasteward.cli.session import Session
from hasteward.cli.shared import CONFIRM
from hasteward.config.resolve import Settings
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Flags, Hint


def suggest_confirmation(
    session: Session, error: HastewardError, command: Sequence[str], typed: Settings
) -> None:
    """Add to the hint the typed `command` that confirms the plan just shown, or else one that shows a plan.

    It never has ``--yes``, which would also confirm the different plan that a later run may make.
    """
    if CONFIRM.name not in typed:
        return
    plan = session.execution.plan
    if plan is not None and plan.gives_up:
        # A time such as "10 minutes ago" would mean another moment then, and so another plan.
        fixed = [replace(typed.resolved(name), value=str(moment)) for name, moment in session.moments.items()]
        same_plan = Settings([*typed.all(), *fixed], typed.file)
        if confirming := repeat_command(command, same_plan, Flags(confirm=plan.token)):
            error.hint += Hint(", or confirm only this plan: ", confirming)
    elif dry_run := repeat_command(command, typed, Flags(dry_run=True)):
        error.add_hint(dry_run)
