"""Shorten a suggested command: name the configuration's tables in place of the flags that they set.

The short command must select the same cluster, repository and databases. In doubt, it stays long.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress

from hasteward.cli.catalog import installed
from hasteward.cli.cluster_tables import LOCATION_SETTINGS, cluster_inputs, default_repository
from hasteward.cli.flags import shown_flags
from hasteward.cli.inherited_flags import command_of, missing_settings, spellings
from hasteward.cli.inputs import Inputs
from hasteward.cli.local_paths import is_relative_variable, local_paths
from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.cli.shared.selection import SHARE
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import tables
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.suggestion import Flag, Suggestion

_REPOSITORY = {setting.name for setting in REPOSITORY if setting not in ACCESS}
_SHARE = {setting.name for setting in SHARE}


class _CommandLine:
    """A suggestion whose flags can be read and replaced by the names of a run's settings."""

    def __init__(self, suggestion: Suggestion, settings: Settings) -> None:
        self.suggestion = suggestion
        self._spellings = {given.setting.name: spellings(given.setting) for given in settings.all()}

    def __contains__(self, name: str) -> bool:
        return self.suggestion.has(*self._spellings.get(name, ()))

    def values(self, name: str) -> list[str]:
        """Return the values that the command gives a setting."""
        return self.suggestion.values(*self._spellings.get(name, ()))

    def repeats(self, given: Resolved) -> bool:
        """Return whether the command has a flag for the setting, with exactly this value."""
        name = given.setting.name
        return name in self and self.values(name) == shown_flags(given)[1::2]

    def remove(self, name: str) -> None:
        """Remove the flags of a setting."""
        self.suggestion = self.suggestion.without(*self._spellings.get(name, ()))

    def replace(self, name: str, replacement: Flag) -> None:
        """Put `replacement` in the place of a setting's flag."""
        replaced = self._spellings[name]
        flags = (replacement if flag.name in replaced else flag for flag in self.suggestion.flags.items)
        self.suggestion = self.suggestion.replacing_flags(*flags)


def naming_tables(settings: Settings, suggestion: Suggestion) -> Suggestion:
    """Return a complete command with ``-c TABLE``, if it is about the configured cluster of `settings`.

    A repository of the configuration file is named by its table too, or left out if it is the default.
    """
    table = _table_name(settings, "cluster")
    line = _CommandLine(suggestion, settings)
    _name_repository(line, settings)
    if table and _is_about_table(line, settings):
        for name in list(_implied_by_table(line, settings)):
            line.remove(name)
        if _has_default_repository(line, settings):
            line.remove("backups_path")
        line.replace("cluster", Flag("-c", table))
    return line.suggestion


def naming_repository(settings: Settings, suggestion: Suggestion) -> Suggestion:
    """Return a command with the name of the run's ``[repositories.NAME]`` in place of that table's values."""
    line = _CommandLine(suggestion, settings)
    _name_repository(line, settings)
    return line.suggestion


def naming_listed_table(inputs: Inputs, clusters: Sequence[Inputs], suggestion: Suggestion) -> Suggestion:
    """Return a command with ``-c TABLE``, for a run about many clusters, such as ``get status``.

    Such a run knows a cluster only by engine, namespace and name. Exactly one of the configured `clusters`
    must have these.
    """
    try:
        fitting = [found for found in clusters if _has_names_of(found, suggestion)]
    except HastewardError:
        return suggestion  # an invalid table may be the one that is meant
    if len(fitting) != 1 or not _reads_tables(suggestion):
        return suggestion
    (configured,) = fitting
    own_repository = [given for given in inputs.settings.all() if given.setting.name == "backups_path"]
    settings = Settings([*configured.settings.all(), *own_repository], inputs.settings.file)
    table = _table_name(settings, "cluster")
    line = _CommandLine(suggestion, settings)
    # The long command finds a table of the cluster's name too. Otherwise it might mean one in Kubernetes.
    is_same = table == settings.text("cluster") or (configured.via and inputs.without_kubernetes)
    has_route = any(name in line for name in ("via", "context", "kubeconfig"))
    if not is_same or has_route or _has_contrary_variable(settings):
        return suggestion
    line.remove("engine")
    line.remove("namespace")
    line.replace("cluster", Flag("-c", table))
    if _has_default_repository(line, settings):
        line.remove("backups_path")
    return line.suggestion


def without_cluster(settings: Settings, suggestion: Suggestion) -> Suggestion:
    """Return a command without the flags that name the run's cluster."""
    line = _CommandLine(suggestion, settings)
    for name in ("engine", "namespace", "cluster"):
        if name in settings and line.repeats(settings.resolved(name)):
            line.remove(name)
    return line.suggestion


def with_absolute_paths(settings: Settings, suggestion: Suggestion) -> Suggestion:
    """Return a command with the run's relative paths made absolute.

    Pasted in another directory, a relative path would name another repository or configuration file.
    """
    line = _CommandLine(suggestion, settings)
    for given in settings.all():
        paths = local_paths(given, settings) if given.value else []
        if len(paths) != 1 or not line.repeats(given):
            continue
        # Those who read a path expand a leading ~ themselves.
        if not str(paths[0]).startswith(("/", "~")):
            with suppress(FileNotFoundError):  # the working directory was deleted
                line.replace(given.setting.name, Flag(given.setting.flag, str(paths[0].absolute())))
    return line.suggestion


def configured_clusters(inputs: Inputs) -> list[Inputs]:
    """Return the inputs of each cluster of the configuration file; none if any of them is invalid."""
    clusters = tables(inputs.settings.file, "clusters")
    try:
        return [cluster_inputs(table, inputs.execution) for table in clusters.values()]
    except HastewardError:
        return []


def _has_names_of(configured: Inputs, suggestion: Suggestion) -> bool:
    """Return whether the command gives the table, or the engine, namespace and name, of a cluster."""
    settings = configured.settings
    names = (_table_name(settings, "cluster"), settings.text("cluster"))
    if not any(flag.value in names for flag in suggestion.flags.items):
        return False  # That is quick to see, and true of all but one of many clusters.
    line = _CommandLine(suggestion, settings)
    if "engine" not in line and "namespace" not in line:
        return line.values("cluster") == [_table_name(settings, "cluster")]
    has_name = line.repeats(settings.resolved("engine")) and line.repeats(settings.resolved("cluster"))
    return has_name and line.values("namespace") == [configured.namespace]


def _reads_tables(suggestion: Suggestion) -> bool:
    """Return whether the command's ``-c`` can name a table. A command that lists clusters reads none."""
    command = command_of(suggestion)
    return command is not None and not command.cluster_is_filter


def _table_name(settings: Settings, name: str) -> str:
    """Return the name of the table that a setting comes from; "" if there is none."""
    return settings.resolved(name).table if name in settings else ""


def _name_repository(line: _CommandLine, settings: Settings) -> None:
    """Replace the location and the other values of a ``[repositories.NAME]`` by its name."""
    table = _table_name(settings, "backups_path")
    if table not in tables(settings.file, "repositories"):
        return
    if line.repeats(settings.resolved("backups_path")) or line.values("backups_path") == [table]:
        line.replace("backups_path", Flag("--backups-path", table))
        for name in _REPOSITORY - {"backups_path"}:
            if _table_name(settings, name) == table and line.repeats(settings.resolved(name)):
                line.remove(name)


def _is_about_table(line: _CommandLine, settings: Settings) -> bool:
    """Return whether the command selects the run's cluster, and ``-c TABLE`` would select that one too."""
    if not _reads_tables(line.suggestion):
        return False
    if any(given.setting.name not in _REPOSITORY for given in missing_settings(settings, line.suggestion)):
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


def _implied_by_table(line: _CommandLine, settings: Settings) -> Iterator[str]:
    """Yield the names of the settings whose flags in the command say only what ``-c TABLE`` says."""
    table = _table_name(settings, "cluster")
    accepted = installed()[line.suggestion.verb].settings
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


def _has_default_repository(line: _CommandLine, settings: Settings) -> bool:
    """Return whether the command names the repository that ``-c TABLE`` uses anyway."""
    table = _table_name(settings, "cluster")
    return "backups_path" in line and line.values("backups_path") == [_default_repository(settings, table)]


def _default_repository(settings: Settings, table: str) -> str | None:
    """Return the repository that ``-c TABLE`` uses without ``--backups-path``; None if that is unknown."""
    default = _without_flag(settings.resolved("backups_path"), settings)
    if default.value:
        return None if is_relative_variable(default, settings) else str(default.value)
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
