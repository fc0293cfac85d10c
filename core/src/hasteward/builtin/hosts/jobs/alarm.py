"""Keep what the timer's alarm knows up to date, since it cannot read the configuration file."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from hasteward.builtin.hosts.alarm.folder import Alarm
from hasteward.builtin.hosts.jobs.history import JobHistory
from hasteward.builtin.hosts.jobs.tables import PlannedJob
from hasteward.config.resolve import Settings
from hasteward.domain.errors import HastewardError


def update_alarm(alarm: Alarm, settings: Settings, planned: Sequence[PlannedJob]) -> None:
    """If this fails, the alarm goes by what it knew before."""
    scheduled = (entry for entry in planned if entry.job.schedule)
    # nor may an apprise that is broken, or has changed, stop the jobs
    with suppress(OSError, HastewardError, ImportError, AttributeError):
        alarm.set_jobs({JobHistory(entry.key).file.path().name: _title(entry) for entry in scheduled})
        alarm.set_addresses(settings)


def alarm_of(settings: Settings) -> Alarm | None:
    """The alarm that follows a run with these settings, if it is one as the timer starts it."""
    alarm = Alarm.own() if settings.flag("due") and not settings.flag("dry_run") else None
    return alarm if alarm and alarm.watches(settings.file.path) else None


def _title(entry: PlannedJob) -> str:
    return (
        " in ".join(filter(None, (entry.cluster, entry.repository))) if entry.job.command == "backup" else ""
    )
