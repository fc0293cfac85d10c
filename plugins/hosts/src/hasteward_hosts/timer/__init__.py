"""Let systemd or cron start the jobs that are due."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_monitoring.listings import Listings
    from hasteward_monitoring.scheduling.evidence import Evidence


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare ``timer install``, ``timer status`` and ``timer remove``."""
    return tuple(
        CommandSpec(
            f"timer {verb}", text, f"{__name__}.command:{verb.upper()}", section="Schedules and notifications"
        )
        for verb, text in (
            ("install", "Let systemd or cron run the jobs when they are due."),
            ("status", "Show whether the timer is installed and running."),
            ("remove", "Remove the timer."),
        )
    )


@hookimpl
def evidence(inputs: Inputs, listings: Listings) -> tuple[Evidence, ...]:
    """Report that the timer for this configuration file does not start its jobs, or that there is none."""
    from hasteward_hosts.timer.health import timer_evidence

    return tuple(timer_evidence(inputs, listings))
