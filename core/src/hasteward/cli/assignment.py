"""Describe the work of a command or a job for notifications, with the names of the configuration file."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.app.observing.assignment import Assignment
from hasteward.app.output.results import Envelope
from hasteward.app.state import StateFile
from hasteward.cli.render.console import Suggest
from hasteward.cli.render.hints import completed_lines
from hasteward.cli.shared import SELECTION
from hasteward.config.resolve import Origin, Settings
from hasteward.domain.errors import DependencyError, ExitCode
from hasteward.domain.text import without_passwords

_NARROWING = {setting.name for setting in SELECTION}
#: the settings that choose a part of a cluster, besides options of its engine
_SELECTING = _NARROWING | {"instance", "method"}


def sends_messages(settings: Settings) -> bool:
    """Return whether `notify` is set, so that facts which only notifications show are worth collecting."""
    return "notify" in settings and bool(settings.items("notify"))


def describe_work(work: Assignment, settings: Settings, suggest: Suggest) -> Assignment:
    """Return `work` with the names, repository and selection from `settings`, for notifications."""
    location = without_passwords(settings.text("backups_path")) if "backups_path" in settings else ""
    return replace(
        work,
        name=_table_name(settings, "cluster") or work.name,
        advice=partial(completed_lines, complete=suggest),
        completed=suggest,
        for_repository=partial(suggest, about_repository=True),
        repository=_table_name(settings, "backups_path") or location,
        location=location,
        selection=_selection(settings, *Origin),
        wider_selection=_selection(settings, *Origin, without_flags=_NARROWING),
    )


def identify_command(work: Assignment, settings: Settings, answer: Envelope) -> Assignment:
    """Return `work` with a key and the time of the last success, for a command that is not a job.

    By the key, notifications recognize later runs of the same work. A job has a name for that; here the
    repository and the explicit selection stand in. There is no job history either, so a backup that sends
    notifications records its last success in a state file. Any backup of the same data counts as one.
    """
    given = _selection(settings, Origin.FLAG, Origin.ENVIRONMENT)
    work = replace(work, key=f"{work.key} {work.location or settings.file.path} {given}")
    if answer.command != "backup" or not sends_messages(settings) or settings.flag("dry_run"):
        return work
    if answer.exit_code == ExitCode.INVALID:
        # A database that the flags name may not exist, and then a wider backup lacks it too.
        work = replace(work, wider_selection=work.selection)
    # With another flag it is another command, which may be mistyped.
    flags = [f"{value.setting.name}={value.shown}" for value in settings.all() if value.origin is Origin.FLAG]
    command = StateFile("succeeded", work.key, *sorted(flags))
    if answer.success:
        _write_time(command, answer.timestamp)
        record_backup(work, answer.timestamp)
    files = (command, _series_file(work, work.selection), _series_file(work, work.wider_selection))
    times = [_read_time(file) for file in files]
    return replace(work, succeeded=max(filter(None, times), default=None), has_worked=bool(times[0]))


def record_backup(work: Assignment, time: datetime) -> None:
    """Record that a job or a command has saved the data of `work`, for the mail about a later failure."""
    _write_time(_series_file(work, work.selection), time)


def _series_file(work: Assignment, selection: str) -> StateFile:
    return StateFile("succeeded", *work.cluster, work.location, selection)


def _write_time(file: StateFile, time: datetime) -> None:
    with suppress(DependencyError):
        file.write({"time": time})


def _read_time(file: StateFile) -> datetime | None:
    with suppress(KeyError, TypeError, ValueError):
        return datetime.fromisoformat(file.read()["time"])
    return None


def _table_name(settings: Settings, name: str) -> str:
    """Return the name of the configuration table that a setting comes from; "" if there is none."""
    return settings.resolved(name).table if name in settings else ""


def _selection(settings: Settings, *origins: Origin, without_flags: Collection[str] = ()) -> str:
    """Return the settings from `origins` that select the data, as sorted ``name=value`` pairs."""
    pairs = []
    for value in settings.all():
        selects_data = value.setting.engine or value.setting.name in _SELECTING
        is_left_out = value.origin is Origin.FLAG and value.setting.name in without_flags
        if selects_data and value.origin in set(origins) - {Origin.DEFAULT} and not is_left_out:
            pairs.append(f"{value.setting.name}={value.shown}")
    return " ".join(sorted(pairs))
