"""Read the schedule of a job from the configuration."""

from __future__ import annotations

import platform
import time
from dataclasses import replace

from hasteward.adapters.system import local_zone
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.tables import Table
from hasteward.domain.errors import InvalidInput
from hasteward_hosts.jobs.settings import NEVER
from hasteward_monitoring.scheduling.schedule import (
    LOCAL_ZONE,
    UTC_ZONE,
    Schedule,
    names_time_zone,
    time_zone,
)


def schedule_of(job: Table, own: Resolved | None, top: Settings) -> Schedule | None:
    """Return the job's `own` schedule, or else the default from the `top` of the file; None for ``never``.

    An ``H`` in a cron field stands for a hash of the host's name. So hosts start at different times, while
    jobs of one host with the same schedule start together. Raises InvalidInput, which names the line.
    """
    given = own or top.resolved("default_schedule")
    if str(given.value).lower() == NEVER:
        return None
    zone = _zone(top)
    try:
        return replace(Schedule.parse(str(given.value), name=platform.node()), zone=zone)
    except InvalidInput as error:
        hint = error.hint
        if names_time_zone(str(given.value)):
            hint = "set the time zone in time_zone, at the top of the file"
        if own:
            raise job.wrong("schedule", error.message, hint, error.code) from None
        raise InvalidInput(f"{_place(given, top)}: {error.message}", hint=hint, code=error.code) from None


def _zone(top: Settings) -> str:
    """Return the time zone of schedules: the setting `time_zone`, or else this machine's zone."""
    given = top.resolved("time_zone")
    try:
        if given.value:
            return time_zone(str(given.value))
    except InvalidInput as error:
        raise InvalidInput(
            f"{_place(given, top)}: {error.message}", hint=error.hint, code=error.code
        ) from None
    # A container may have its host's zone file without the name.
    is_utc = time.timezone == 0 and not time.daylight
    return local_zone() or (UTC_ZONE if is_utc else LOCAL_ZONE)


def _place(given: Resolved, top: Settings) -> str:
    """Return where a setting was given, for an error message: its line in the file, or else its source."""
    name = given.setting.name
    spelled = given.origin is Origin.FILE and name in top.file.text
    try:
        return top.file.at(name) if spelled else f"{name} ({given.place})"
    except KeyError:  # the file spells the key with a dash, so its line is not found
        return f"{name} ({given.place})"
