"""Read the schedule of a job from the configuration."""

from __future__ import annotations

import platform
from datetime import datetime

from hasteward.adapters.system import zone_tag
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.tables import Table
from hasteward.domain.errors import InvalidInput
from hasteward.scheduling.schedule import UTC_ZONE, Schedule, time_zone
from hasteward_hosts.jobs.settings import NEVER


def schedule_of(job: Table, own: Resolved | None, top: Settings, now: datetime) -> Schedule | None:
    """Return the job's `own` schedule, or else the default from the `top` of the file; None for ``never``.

    An ``H`` in a cron field stands for a hash of the host's name. So hosts start at different times, while
    jobs of one host with the same schedule start together. Raises InvalidInput, which names the line.
    """
    given = own or top.resolved("default_schedule")
    if str(given.value).lower() == NEVER:
        return None
    zone = _zone(top, now)
    try:
        return Schedule.parse(str(given.value), zone, platform.node())
    except InvalidInput as error:
        hint = error.hint.replace("timeZone", "time_zone, at the top of the file")
        if own:
            raise job.wrong("schedule", error.message, hint, error.code) from None
        raise InvalidInput(f"{_place(given, top)}: {error.message}", hint=hint, code=error.code) from None


def _zone(top: Settings, now: datetime) -> str:
    """Return the time zone of schedules: the setting `time_zone`, or else this machine's zone.

    The machine's zone is read from a tag such as ``+01:00[Europe/Berlin]``.
    """
    given = top.resolved("time_zone")
    try:
        if given.value:
            return time_zone(str(given.value))
    except InvalidInput as error:
        raise InvalidInput(
            f"{_place(given, top)}: {error.message}", hint=error.hint, code=error.code
        ) from None
    offset, _, name = zone_tag(now).removesuffix("]").partition("[")
    if name or not offset:
        return name or UTC_ZONE
    # a container may have the zone of its host without its name; the offset of today is then all we know
    hours = int(offset[:3])
    # The names of these zones have the opposite sign: Etc/GMT-1 is UTC+1.
    return f"Etc/GMT{-hours:+d}" if hours else UTC_ZONE


def _place(given: Resolved, top: Settings) -> str:
    """Return where a setting was given, for an error message: its line in the file, or else its source."""
    name = given.setting.name
    spelled = given.origin is Origin.FILE and name in top.file.text
    try:
        return top.file.at(name) if spelled else f"{name} ({given.place})"
    except KeyError:  # the file spells the key with a dash, so its line is not found
        return f"{name} ({given.place})"
