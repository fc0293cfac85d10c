"""Find the repositories that share a password."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import REPOSITORY
from hasteward.config import password as ways
from hasteward.config.resolve import Origin, Resolved, resolve_job
from hasteward.config.tables import tables
from hasteward.config.values import expand_home
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.ports.request import Password, PasswordFile, PasswordSecret, RepositoryRequest
from hasteward_commands.inference.repositories import REPOSITORY_SETTINGS, table_values


def sharing_password(inputs: Inputs, password: Password) -> Iterator[tuple[str, RepositoryRequest | None]]:
    """Yield the name and request of each configured repository with the same password file or Secret.

    Inherited passwords count too. The request is None if the repository's other settings are invalid.
    """
    file = inputs.settings.file
    setting = REPOSITORY_SETTINGS["backups_path"]
    repositories = {name: table_values(file, name) for name in tables(file, "repositories")}
    # Repositories without a table: a plain path or URL in `backups_path`, or in a copy's `to`. They use the
    # password at the top of the file, or the environment's password.
    locations = _strings_in(file.values.get(setting.name))
    locations += [os.environ.get(variable, "") for variable in setting.env]
    locations += _strings_in(file.values.get("to"))
    for job in tables(file, "jobs").values():
        locations += _strings_in(job.values.get("to"))
    for location in locations:
        if location and location not in repositories:
            repositories[location] = {setting.name: Resolved(setting, expand_home(location), Origin.FLAG)}
    for name, values in repositories.items():
        other = Inputs(resolve_job(REPOSITORY, values, os.environ, file), inputs.execution)
        if _uses_password(other, password):
            try:
                yield name, other.repository()
            except HastewardError:
                yield name, None


def _strings_in(value: object) -> list[str]:
    """Return the strings in a configuration value, which may be a single value or a list."""
    items = value if isinstance(value, list | tuple) else [value]
    return [item for item in items if isinstance(item, str)]


def _uses_password(inputs: Inputs, password: Password) -> bool:
    """Return whether the repository of `inputs` reads its password from the same file or Secret.

    A password command counts if any of its arguments names the file.
    """
    settings = inputs.settings
    try:
        source = ways.password_source(settings)
    except InvalidInput:
        return False
    if inputs.lookup(settings.text("backups_path")) and not source.origin.is_particular:
        return False  # a BackupRepository does not inherit the password
    setting = source.setting.name
    if isinstance(password, PasswordSecret):
        return setting == ways.SECRET and source.value == password.reference
    if not isinstance(password, PasswordFile) or setting not in {ways.FILE, ways.COMMAND}:
        return False
    paths = settings.items(setting) if setting == ways.COMMAND else (settings.text(setting),)
    return Path(password.name).expanduser().resolve() in {Path(expand_home(path)).resolve() for path in paths}
