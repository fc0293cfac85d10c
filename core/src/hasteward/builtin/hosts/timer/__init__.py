"""Let systemd or cron start the jobs that are due."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its commands."""
    return tuple(
        CommandSpec(f"timer {verb}", text, f"{__name__}.command:{verb.upper()}", section="Unattended")
        for verb, text in (
            ("install", "Let systemd or cron run the jobs when they are due."),
            ("status", "Show whether the timer is installed and running."),
            ("remove", "Remove the timer."),
        )
    )
