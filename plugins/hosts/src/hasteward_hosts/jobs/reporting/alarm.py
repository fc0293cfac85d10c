"""Keep what the timer's alarm knows up to date, since it cannot read the configuration file."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from hasteward.config.resolve import Settings
from hasteward.domain.errors import HastewardError
from hasteward_hosts.alarm.folder import Alarm
from hasteward_hosts.jobs.config.tables import PlannedJob
from hasteward_hosts.jobs.state.history import JobHistory


def update_alarm(alarm: Alarm, settings: Settings, planned: Sequence[PlannedJob]) -> None:
    """Store the scheduled jobs and the addresses to notify for the timer's alarm.

    The alarm is a script that notifies people if hasteward itself cannot run. It cannot read the
    configuration file, so it needs this copy. If the update fails, it keeps the old values.
    """
    scheduled = (entry for entry in planned if entry.job.schedule and not entry.job.saves_logs)
    # ImportError and AttributeError: a broken or changed apprise must not stop the jobs
    with suppress(OSError, HastewardError, ImportError, AttributeError):
        alarm.set_jobs({JobHistory(entry.key).file.path().name: _title(entry) for entry in scheduled})
        alarm.set_addresses(settings)


def alarm_of(settings: Settings) -> Alarm | None:
    """Return the timer's alarm, a script that reports runs that die, if it watches this run; else None.

    It watches only ``run --due`` on the configuration file for which the timer was installed, and no dry run.
    The timer for logs has no alarm: the host's status check notices if that one stops.
    """
    if not settings.flag("due") or settings.flag("dry_run") or settings.text("log_jobs") == "only":
        return None
    alarm = Alarm.own()
    return alarm if alarm and alarm.watches(settings.file.path) else None


def _title(entry: PlannedJob) -> str:
    """Return "CLUSTER in REPOSITORY" for the alarm's message about a backup job; "" for other jobs."""
    if entry.job.command != "backup":
        return ""
    return " in ".join(name for name in (entry.cluster, entry.repository) if name)
