"""What a command or a job was to do, according to its settings, in the short names of the file."""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from hasteward.app.results import Envelope
from hasteward.app.run_parts import Assignment
from hasteward.app.state import StateFile
from hasteward.cli.flags import shown_flags
from hasteward.cli.render.hints import hint_lines
from hasteward.cli.shared import ACCESS, REPOSITORY, SELECTION
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import tables
from hasteward.domain.errors import DependencyError
from hasteward.domain.saved import without_passwords

#: the settings that choose a part of a cluster, besides options of its engine
_SELECTING = {setting.name for setting in SELECTION} | {"instance", "method"}
_REPOSITORY = {setting.name for setting in REPOSITORY if setting not in ACCESS}


def sends_messages(settings: Settings) -> bool:
    """Whether it is worth finding out what only a message would tell."""
    return "notify" in settings and bool(settings.items("notify"))


def described(work: Assignment, settings: Settings, complete: Callable[[str], str]) -> Assignment:
    """With the repository and the selection. `complete` adds the flags of the run to a command."""

    def advice(hint: str) -> list[str]:
        return [
            f"{mark}: {_shortened(complete(text), work.cluster, settings) if mark == 'next' else text}"
            for mark, text in hint_lines(hint)
            if text
        ]

    def for_repository(command: str) -> str:
        naming = (settings.resolved(name) for name in ("engine", "namespace", "cluster") if name in settings)
        command = _without(f"{complete(command)} ", map(_option, naming))
        return _shortened(command.rstrip(), work.cluster, settings)

    location = without_passwords(settings.text("backups_path")) if "backups_path" in settings else ""
    return replace(
        work,
        name=_table(settings, "cluster") or work.name,
        advice=advice,
        for_repository=for_repository,
        repository=_table(settings, "backups_path") or location,
        location=location,
        selection=_selection(settings, *Origin),
    )


def of_command(work: Assignment, settings: Settings, answer: Envelope) -> Assignment:
    """A command that is no job is told from others by what it was given, and has no history but this."""
    given = _selection(settings, Origin.FLAG, Origin.ENVIRONMENT)
    work = replace(work, key=f"{work.key} {work.location or settings.file.path} {given}")
    if answer.command != "backup" or not sends_messages(settings) or settings.flag("dry_run"):
        return work
    file = StateFile("succeeded", work.key)
    with suppress(DependencyError, KeyError, TypeError, ValueError):
        if answer.success:
            file.write({"time": answer.timestamp})
        return replace(work, succeeded=datetime.fromisoformat(file.read()["time"]))
    return work


def _table(settings: Settings, name: str) -> str:
    return settings.resolved(name).table if name in settings else ""


def _selection(settings: Settings, *origins: Origin) -> str:
    chosen = (
        f"{value.setting.name}={value.shown}"
        for value in settings.all()
        if value.setting.engine or value.setting.name in _SELECTING
        if value.origin in origins and value.origin is not Origin.DEFAULT
    )
    return " ".join(sorted(chosen))


def _shortened(command: str, cluster: tuple[str, str, str], settings: Settings) -> str:
    """With the names of the tables in place of all that they stand for."""
    if not command.startswith("hasteward "):
        return command
    command += " "
    in_tables = {value.setting.name: _option(value) for value in settings.all() if value.table}
    of_repository = {name: in_tables.pop(name) for name in _REPOSITORY & in_tables.keys()}
    place = f" --backups-path {shlex.quote(_table(settings, 'backups_path'))} "
    if (location := of_repository.pop("backups_path", "")) and (location in command or place in command):
        command = _without(command.replace(location, place, 1), of_repository.values())
    if table := _table(settings, "cluster"):
        ways = " -e {0} -c {2} -n {1} ".format(*cluster), in_tables.pop("cluster")
        implied = [words for name, words in in_tables.items() if _table(settings, name) == table]
        short = _without(command, implied + [place] * _is_only_repository(settings))
        for naming in filter(short.__contains__, ways):
            short = short.replace(naming, f" -c {shlex.quote(table)} ", 1)
            # beside these, -c may not mean the table
            if {"-e", "--engine", "-n", "--namespace"}.isdisjoint(short.split()):
                return short.rstrip()
    return command.rstrip()


def _option(value: Resolved) -> str:
    return f" {shlex.join(shown_flags(value))} "


def _without(command: str, options: Iterable[str]) -> str:
    for option in options:
        command = command.replace(option, " ", 1)
    return command


def _is_only_repository(settings: Settings) -> bool:
    """Whether a named cluster can have no other."""
    name = _table(settings, "backups_path")
    if list(tables(settings.file, "repositories")) != [name]:
        return False
    defaults = resolve_job([settings.resolved("backups_path").setting], {}, os.environ, settings.file)
    return defaults.text("backups_path") in {"", name}
