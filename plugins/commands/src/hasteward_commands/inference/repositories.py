"""Find repositories by their names in the configuration file, and the one to use if none is named."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path

from hasteward.adapters.small_file import read_small
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.cli.typed_command import TypedCommand
from hasteward.config import password
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import tables
from hasteward.config.values import expand_home
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.text import NotText, text_of
from hasteward.ports.request import RepositoryRequest

#: the settings that a table ``[repositories.NAME]`` can have
REPOSITORY_SETTINGS = {setting.name: setting for setting in REPOSITORY if not setting.secret}
RESTIC_VARIABLES = ("RESTIC_REPOSITORY", "RESTIC_REPOSITORY_FILE")


def with_repository(settings: Settings) -> Settings:
    """If ``--backups-path`` names a ``[repositories.NAME]``, return the settings with that table's values.

    Only flags override them. The table's `kubeconfig` and `context` go only into `Settings.of_repository`,
    because they locate the repository's Secret and not the database.
    """
    if "backups_path" not in settings:
        return settings
    values = table_values(settings.file, settings.text("backups_path"))
    if not values:
        return settings
    overridden = {given.setting.name for given in settings.all() if given.origin is Origin.FLAG}
    overridden.discard("backups_path")  # this flag only names the table, which has the real location
    by_flag = settings.resolved("backups_path").origin is Origin.FLAG
    values = {
        name: replace(value, by_flag=by_flag) for name, value in values.items() if name not in overridden
    }
    of_repository = Settings(_override(settings.of_repository, values), settings.file)
    return Settings(_override(settings, without_access(values)), settings.file, of_repository)


def _override(settings: Settings, overrides: Mapping[str, Resolved]) -> list[Resolved]:
    return [overrides.get(value.setting.name, value) for value in settings.all()]


def with_default_repository(typed: TypedCommand) -> Settings:
    """Return the run's settings, with a default repository if none is given.

    The default is the only repository of the configuration file. If the file has no repositories, it comes
    from restic's own variables.
    """
    settings = typed.session.settings
    verb = typed.asked.verb
    if not typed.omits("backups_path"):
        return settings
    backups_path = settings.resolved("backups_path")
    variables = [name for name in RESTIC_VARIABLES if typed.environ.get(name)]
    if names := list(tables(settings.file, "repositories")):
        if len(names) == 1 and verb.opens_repository(settings):
            backups_path = replace(
                backups_path, value=names[0], origin=Origin.FILE, place=str(settings.file.path)
            )
    elif variables and _uses_restic_variables(typed):
        location = expand_home(_location(variables, typed.environ))
        backups_path = replace(backups_path, value=location, origin=Origin.ENVIRONMENT, place=variables[0])
    of_repository = Settings((*settings.of_repository.all(), backups_path), settings.file)
    return Settings((*settings.all(), backups_path), settings.file, of_repository)


def declared_repositories(inputs: Inputs) -> list[str]:
    """Return the names of the repositories that plugins know, such as BackupRepository objects.

    They are candidates for a missing ``--backups-path``. So the list is empty if that is set, or if the
    configuration file has repositories.
    """
    settings = inputs.settings
    is_set = settings.resolved("backups_path").origin is not Origin.DEFAULT
    if is_set or tables(settings.file, "repositories"):
        return []
    run = inputs.execution
    with suppress(HastewardError):  # without Kubernetes, the error to report is the missing path
        listings = run.plugins.collect("repositories", run=run, access=inputs.access)
        return [repository.name for repository in chain.from_iterable(listings)]
    return []


def _uses_restic_variables(typed: TypedCommand) -> bool:
    """Return whether a command without ``--backups-path`` should fall back on ``RESTIC_REPOSITORY[_FILE]``.

    These variables may be set for unrelated backups, and must not change a command that works without them.
    So a command whose repository is optional uses them only with a password, and without Kubernetes.
    """
    session = typed.session
    verb = typed.asked.verb
    if verb.repository_on_demand and declared_repositories(session):
        return False
    # the last two stand for commands about the set-up itself, such as `config init` and `config show`
    if verb.opens_repository(session.settings) or verb.without_file or verb.every_setting:
        return True
    has_password = any(session.settings.resolved(way).value for way in password.WAYS)
    return has_password and session.without_kubernetes


def _location(variables: Sequence[str], environ: Mapping[str, str]) -> str:
    """Return the repository's location from ``RESTIC_REPOSITORY`` or ``RESTIC_REPOSITORY_FILE``.

    `variables` names those of the two that are set. Raises InvalidInput if both are.
    """
    if len(variables) > 1:
        both = " and ".join(variables)
        raise InvalidInput(f"{both} exclude each other", hint="unset one of them", code="setting.conflict")
    value = environ[variables[0]]
    try:
        return text_of(read_small(Path(value))).strip() if variables[0].endswith("_FILE") else value
    except (OSError, NotText) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not text"
        raise InvalidInput(f"{variables[0]}: {value} cannot be read: {why}", code="setting.invalid") from None


def without_access(values: Mapping[str, Resolved]) -> dict[str, Resolved]:
    """Return the values of a repository's table without `kubeconfig` and `context`.

    These two lead only to the repository's Secret. Applied to the whole run, they could select a database of
    the same name in another Kubernetes cluster.
    """
    return {name: value for name, value in values.items() if value.setting not in ACCESS}


def named_repository(inputs: Inputs, name: str) -> RepositoryRequest:
    """Build the request for a second repository beside the run's own, such as the target of a copy.

    `name` is a ``[repositories.NAME]``, a plugin's name for a repository, a path or a URL. A path or a URL
    shares the run's password and credentials, unless those come from a table or a plugin.
    """
    settings = inputs.settings
    values = table_values(settings.file, name)
    if not values:
        backups_path = settings.resolved("backups_path")
        declared = inputs.lookup(name) or inputs.lookup(settings.text("backups_path"))
        if backups_path.origin is not Origin.TABLE and not declared:
            return replace(inputs.repository(), location=expand_home(name))
        # the password and credentials of the run belong only to its own repository
        values = {"backups_path": replace(backups_path, value=expand_home(name), origin=Origin.FLAG)}
    # flags for the API server apply to all repositories of the run
    for setting in ACCESS:
        given = settings.resolved(setting.name)
        if given.origin is Origin.FLAG:
            values.setdefault(setting.name, given)
    return Inputs(resolve_job(REPOSITORY, values, os.environ, settings.file), inputs.execution).repository()


def table_values(file: ConfigFile, name: str) -> dict[str, Resolved]:
    """Return the values of the table ``[repositories.NAME]``; empty if it does not exist."""
    table = tables(file, "repositories").get(name)
    if table is None:
        return {}
    values = table.resolved(REPOSITORY_SETTINGS)
    if "backups_path" not in values:
        raise table.lacks("backups_path")
    return values
