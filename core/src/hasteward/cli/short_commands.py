"""Shorten a suggested command: name the configuration's tables in place of the flags that they set.

The short command must select the same cluster, repository and databases. In doubt, it stays long.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice

from hasteward.cli.catalog import installed
from hasteward.cli.flags import shown_flags
from hasteward.cli.inference.clusters import LOCATION_SETTINGS, cluster_inputs, default_repository
from hasteward.cli.inputs import Inputs
from hasteward.cli.local_paths import local_paths
from hasteward.cli.render.hints import is_command, verb_of
from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.cli.shared.selection import SHARE
from hasteward.cli.suggestions import missing_settings
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Kind, Setting
from hasteward.config.tables import tables
from hasteward.domain.errors import HastewardError, InvalidInput

_REPOSITORY = {setting.name for setting in REPOSITORY if setting not in ACCESS}
_SHARE = {setting.name for setting in SHARE}


class _CommandLine:
    """The words of a command, in which the flags of a run's settings can be read and replaced."""

    def __init__(self, words: Sequence[str], settings: Settings) -> None:
        by_flag: dict[str | None, Setting] = {}
        for given in settings.all():
            by_flag |= dict.fromkeys((given.setting.flag, given.setting.short or None), given.setting)
        #: the name of a setting with its flag and value, or "" with any other word
        self._parts: list[tuple[str, list[str]]] = []
        remaining = iter(words)
        for word in remaining:
            setting = by_flag.get(word)
            # An optional value is written as ``--deep=stop``, so it is never the next word.
            takes_next_word = setting and setting.kind is not Kind.BOOLEAN and not setting.bare
            value = list(islice(remaining, 1)) if takes_next_word else []
            self._parts.append((setting.name if setting else "", [word, *value]))

    def __contains__(self, name: str) -> bool:
        return any(part_name == name for part_name, _words in self._parts)

    def __str__(self) -> str:
        return shlex.join(word for _name, words in self._parts for word in words)

    def values(self, name: str) -> list[str]:
        """Return the values that the command gives a setting."""
        return [value for part_name, words in self._parts if part_name == name for value in words[1:]]

    def repeats(self, given: Resolved) -> bool:
        """Return whether the command has a flag for the setting, with exactly this value."""
        name = given.setting.name
        return name in self and self.values(name) == shown_flags(given)[1::2]

    def remove(self, name: str) -> None:
        """Remove the flags of a setting."""
        self._parts = [(part_name, words) for part_name, words in self._parts if part_name != name]

    def replace(self, name: str, *flag: str) -> None:
        """Put `flag` in the place of a setting's flag."""
        self._parts = [(other, list(flag) if other == name else words) for other, words in self._parts]


def shorten_command(settings: Settings, command: str) -> str:
    """Return a complete command with ``-c TABLE``, if it is about the configured cluster of `settings`.

    A repository of the configuration file is named by its table too, or left out if it is the default.
    """
    table = _table_name(settings, "cluster")
    if not (table or _table_name(settings, "backups_path")) or not _is_plain_command(command):
        return command
    words = shlex.split(command)
    line = _CommandLine(words, settings)
    _name_repository(line, settings)
    if table and _is_about_table(line, words, settings):
        for name in _implied_by_table(line, words, settings):
            line.remove(name)
        line.replace("cluster", "-c", table)
    return str(line)


def shorten_listed_command(inputs: Inputs, command: str) -> str:
    """Return a command with ``-c TABLE``, for a run about many clusters, such as ``get status``.

    Such a run knows a cluster only by engine, namespace and name. Exactly one table must have these.
    """
    if not (tables(inputs.settings.file, "clusters") and _is_plain_command(command)):
        return command
    words = shlex.split(command)
    try:
        fitting = [found for found in _configured(inputs) if _has_names_of(found, words)]
    except HastewardError:
        return command  # an invalid table may be the one that is meant
    if len(fitting) != 1 or installed()[verb_of(words)[0]].cluster_is_filter:
        return command
    (configured,) = fitting
    own_repository = [given for given in inputs.settings.all() if given.setting.name == "backups_path"]
    settings = Settings([*configured.settings.all(), *own_repository], inputs.settings.file)
    table = _table_name(settings, "cluster")
    line = _CommandLine(words, settings)
    # The long command finds a table of the cluster's name too. Otherwise it might mean one in Kubernetes.
    is_same = table == settings.text("cluster") or (configured.via and inputs.without_kubernetes)
    has_route = any(name in line for name in ("via", "context", "kubeconfig"))
    if not is_same or has_route or _has_contrary_variable(settings):
        return command
    line.remove("engine")
    line.remove("namespace")
    line.replace("cluster", "-c", table)
    if _has_default_repository(line, settings):
        line.remove("backups_path")
    return str(line)


def with_absolute_paths(inputs: Inputs, command: str) -> str:
    """Return a command with the run's relative paths made absolute.

    Pasted in another directory, a relative path would name another repository or configuration file.
    """
    settings = inputs.settings
    if not _is_plain_command(command):
        return command
    line = _CommandLine(shlex.split(command), settings)
    for given in settings.all():
        paths = local_paths(given, settings) if given.value else []
        if len(paths) != 1 or not line.repeats(given):
            continue
        # Those who read a path expand a leading ~ themselves.
        if not str(paths[0]).startswith(("/", "~")):
            with suppress(FileNotFoundError):  # the working directory was deleted
                line.replace(given.setting.name, given.setting.flag, str(paths[0].absolute()))
    return str(line)


def _configured(inputs: Inputs) -> list[Inputs]:
    """Return the inputs of each cluster of the configuration file."""
    clusters = tables(inputs.settings.file, "clusters")
    return [cluster_inputs(table, inputs.execution) for table in clusters.values()]


def _has_names_of(configured: Inputs, words: Sequence[str]) -> bool:
    """Return whether the command gives the table, or the engine, namespace and name, of a cluster."""
    settings = configured.settings
    line = _CommandLine(words, settings)
    if "engine" not in line and "namespace" not in line:
        return line.values("cluster") == [_table_name(settings, "cluster")]
    has_name = line.repeats(settings.resolved("engine")) and line.repeats(settings.resolved("cluster"))
    return has_name and line.values("namespace") == [configured.namespace]


def _is_plain_command(command: str) -> bool:
    """Return whether this is our command, without a pipe or a comment, which quoting would spoil."""
    if not (command.startswith("hasteward ") and is_command(command)):
        return False
    words = shlex.split(command)
    return shlex.join(words) == command and bool(verb_of(words)[0])


def _table_name(settings: Settings, name: str) -> str:
    """Return the name of the table that a setting comes from; "" if there is none."""
    return settings.resolved(name).table if name in settings else ""


def _name_repository(line: _CommandLine, settings: Settings) -> None:
    """Replace the location and the other values of a ``[repositories.NAME]`` by its name."""
    table = _table_name(settings, "backups_path")
    if table not in tables(settings.file, "repositories"):
        return
    if line.repeats(settings.resolved("backups_path")) or line.values("backups_path") == [table]:
        line.replace("backups_path", "--backups-path", table)
        for name in _REPOSITORY - {"backups_path"}:
            if _table_name(settings, name) == table and line.repeats(settings.resolved(name)):
                line.remove(name)


def _is_about_table(line: _CommandLine, words: Sequence[str], settings: Settings) -> bool:
    """Return whether the command selects the run's cluster, and ``-c TABLE`` would select that one too."""
    if installed()[verb_of(list(words))[0]].cluster_is_filter:
        return False  # it reads no table
    if any(given.setting.name not in _REPOSITORY for given in missing_settings(settings, words)):
        return False  # without one of the run's flags, it may mean another cluster of that name
    if not line.repeats(settings.resolved("cluster")):
        return False
    location = [settings.resolved(name) for name in LOCATION_SETTINGS if name in line]
    return all(map(line.repeats, location)) and not _has_contrary_variable(settings)


def _has_contrary_variable(settings: Settings) -> bool:
    """Return whether a variable contradicts the cluster's table, which ``-c`` alone then does not use."""
    for name in LOCATION_SETTINGS:
        if name in settings:
            given = settings.resolved(name)
            default = _without_flag(given, settings)
            is_variable = default.origin is Origin.ENVIRONMENT and default.place != "KUBECONFIG"
            if is_variable and default.value != given.value:
                return True
    return False


def _implied_by_table(line: _CommandLine, words: Sequence[str], settings: Settings) -> Iterator[str]:
    """Yield the names of the settings whose flags in the command say only what ``-c TABLE`` says."""
    table = _table_name(settings, "cluster")
    accepted = installed()[verb_of(list(words))[0]].settings
    # As a flag of other commands, --database selects a part of the cluster, even if it names all of them.
    shares = [settings.resolved(setting.name) for setting in SHARE if setting.name in settings]
    is_same_share = SHARE[0] in accepted and all(
        given.table == table and line.repeats(given) for given in shares if given.setting.name in line
    )
    for given in settings.all():
        name = given.setting.name
        if name in LOCATION_SETTINGS:
            yield name
        elif name in _SHARE:
            yield from [name] if is_same_share else []
        elif given.setting.engine and given.setting.in_file and given.table == table and line.repeats(given):
            yield name
    if _has_default_repository(line, settings):
        yield "backups_path"


def _has_default_repository(line: _CommandLine, settings: Settings) -> bool:
    """Return whether the command names the repository that ``-c TABLE`` uses anyway."""
    table = _table_name(settings, "cluster")
    return "backups_path" in line and line.values("backups_path") == [_default_repository(settings, table)]


def _default_repository(settings: Settings, table: str) -> str | None:
    """Return the repository that ``-c TABLE`` uses without ``--backups-path``; None if that is unknown."""
    if location := _without_flag(settings.resolved("backups_path"), settings).value:
        return str(location)
    repositories = list(tables(settings.file, "repositories"))
    if len(repositories) == 1:
        return repositories[0]
    clusters = tables(settings.file, "clusters")
    if table in clusters:
        with suppress(InvalidInput):  # a job names a cluster of a plugin
            return default_repository(settings, clusters, table) or None
    return None


def _without_flag(given: Resolved, settings: Settings) -> Resolved:
    """Return the value that a setting has from the environment, the top of the file, or its default."""
    return resolve_job([given.setting], {}, os.environ, settings.file).resolved(given.setting.name)
