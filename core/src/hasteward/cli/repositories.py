"""Find repositories by their names in the configuration file: ``[repositories.NAME]``."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.builtin.policies.kinds import name_in
from hasteward.cli.requests import Requests
from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.config import password as ways
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import tables
from hasteward.config.values import expand_home
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.ports.request import Password, PasswordFile, PasswordSecret

if TYPE_CHECKING:
    from hasteward.cli.session import Session
    from hasteward.config.file import ConfigFile
    from hasteward.ports.request import RepositoryRequest

#: the settings that such a table can have
REPOSITORY_SETTINGS = {one.name: one for one in REPOSITORY if not one.secret}


def with_repository(settings: Settings) -> Settings:
    """If ``--backups-path`` is the name of a table, use that table's settings. Only flags override them."""
    said = "backups_path" in settings and _table_values(settings.file, settings.text("backups_path"))
    if not said:
        return settings
    typed = {one.setting.name for one in settings.all() if one.origin is Origin.FLAG} - {"backups_path"}
    said = {name: one for name, one in said.items() if name not in typed}

    def changed(by: Mapping[str, Resolved]) -> list[Resolved]:
        return [by.get(one.setting.name, one) for one in settings.all()]

    return Settings(changed(without_access(said)), settings.file, Settings(changed(said), settings.file))


def without_access(said: Mapping[str, Resolved]) -> dict[str, Resolved]:
    """The values of a repository's table that apply to the whole run. Its `kubeconfig` and `context` lead
    only to its Secret: a database of the same name in that Kubernetes cluster is another database.
    """
    return {name: one for name, one in said.items() if one.setting not in ACCESS}


def named_repository(session: Session, name: str) -> RepositoryRequest:
    """Another repository than that of the run. If `name` is not a table, it is a path or a URL, which uses
    the password and credentials of the run.
    """
    chosen = session.settings
    said = _table_values(chosen.file, name)
    if not said:
        place = chosen.resolved("backups_path")
        declared = {name_in(name), name_in(chosen.text("backups_path"))} != {None}
        if place.origin is not Origin.TABLE and not declared:
            return replace(session.repository(), location=expand_home(name))
        # the password and credentials of the run belong only to its own repository
        said = {"backups_path": replace(place, value=expand_home(name), origin=Origin.FLAG)}
    # flags for the API server apply to all repositories of the run
    way = {one.name: chosen.resolved(one.name) for one in ACCESS}
    said = {key: one for key, one in way.items() if one.origin is Origin.FLAG} | said
    asked = Requests()
    asked.settings = resolve_job(REPOSITORY, said, os.environ, chosen.file)
    asked.execution, asked.console = session.execution, session.console
    return asked.repository()


def sharing_password(session: Session, password: Password) -> Iterator[tuple[str, RepositoryRequest | None]]:
    """Every repository of the configuration that takes its password from the same file or Secret, also by
    inheriting it, with its name. None stands for one whose other settings are wrong.
    """
    file = session.settings.file
    place = REPOSITORY_SETTINGS["backups_path"]
    named = {name: _table_values(file, name) for name in tables(file, "repositories")}
    # a path or a URL uses the password at the top of the file, or that of the environment
    jobs = [file.values, *(one.values for one in tables(file, "jobs").values())]
    targets = [one for job in jobs for one in _listed(job.get("to"))]
    for text in (*_listed(file.values.get(place.name)), *map(os.environ.get, place.env), *targets):
        if text and text not in named:
            named[text] = {place.name: Resolved(place, expand_home(text), Origin.FLAG)}
    for name, said in named.items():
        asked = Requests()
        asked.settings = resolve_job(REPOSITORY, said, os.environ, file)
        asked.execution, asked.console = session.execution, session.console
        if _takes_from(asked.settings, password):
            try:
                yield name, asked.repository()
            except HastewardError:
                yield name, None


def _listed(value: object) -> list[str]:
    return [one for one in (value if isinstance(value, list | tuple) else [value]) if isinstance(one, str)]


def _takes_from(settings: Settings, password: Password) -> bool:
    try:
        found = ways.chosen(settings)
    except InvalidInput:
        return False
    if name_in(settings.text("backups_path")) is not None and not found.origin.is_particular:
        return False  # a BackupRepository inherits none
    way = found.setting.name
    if isinstance(password, PasswordSecret):
        return way == ways.SECRET and found.value == password.reference
    if not isinstance(password, PasswordFile) or way not in {ways.FILE, ways.COMMAND}:
        return False
    words = settings.items(way) if way == ways.COMMAND else (settings.text(way),)
    return Path(password.name).expanduser().resolve() in {Path(expand_home(one)).resolve() for one in words}


def _table_values(file: ConfigFile, name: str) -> dict[str, Resolved]:
    """The values of the table; none if it does not exist."""
    table = tables(file, "repositories").get(name)
    if table is None:
        return {}
    if "backups_path" not in (said := table.resolved(REPOSITORY_SETTINGS)):
        raise table.lacks("backups_path")
    return said
