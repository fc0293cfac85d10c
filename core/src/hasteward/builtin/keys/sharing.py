"""Find the repositories that share a password."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from hasteward.cli.inputs import Inputs
from hasteward.cli.repositories import REPOSITORY_SETTINGS, table_values
from hasteward.cli.shared import REPOSITORY
from hasteward.config import password as ways
from hasteward.config.resolve import Origin, Resolved, resolve_job
from hasteward.config.tables import tables
from hasteward.config.values import expand_home
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.ports.request import Password, PasswordFile, PasswordSecret, RepositoryRequest


def sharing_password(inputs: Inputs, password: Password) -> Iterator[tuple[str, RepositoryRequest | None]]:
    """Every repository of the configuration that takes its password from the same file or Secret, also by
    inheriting it, with its name. None stands for one whose other settings are wrong.
    """
    file = inputs.settings.file
    place = REPOSITORY_SETTINGS["backups_path"]
    named = {name: table_values(file, name) for name in tables(file, "repositories")}
    # a path or a URL uses the password at the top of the file, or that of the environment
    jobs = [file.values, *(one.values for one in tables(file, "jobs").values())]
    targets = [one for job in jobs for one in _listed(job.get("to"))]
    for text in (*_listed(file.values.get(place.name)), *map(os.environ.get, place.env), *targets):
        if text and text not in named:
            named[text] = {place.name: Resolved(place, expand_home(text), Origin.FLAG)}
    for name, said in named.items():
        asked = Inputs(resolve_job(REPOSITORY, said, os.environ, file), inputs.execution)
        if _takes_from(asked, password):
            try:
                yield name, asked.repository()
            except HastewardError:
                yield name, None


def _listed(value: object) -> list[str]:
    return [one for one in (value if isinstance(value, list | tuple) else [value]) if isinstance(one, str)]


def _takes_from(inputs: Inputs, password: Password) -> bool:
    settings = inputs.settings
    try:
        found = ways.chosen(settings)
    except InvalidInput:
        return False
    if inputs.lookup(settings.text("backups_path")) and not found.origin.is_particular:
        return False  # a BackupRepository inherits none
    way = found.setting.name
    if isinstance(password, PasswordSecret):
        return way == ways.SECRET and found.value == password.reference
    if not isinstance(password, PasswordFile) or way not in {ways.FILE, ways.COMMAND}:
        return False
    words = settings.items(way) if way == ways.COMMAND else (settings.text(way),)
    return Path(password.name).expanduser().resolve() in {Path(expand_home(one)).resolve() for one in words}
