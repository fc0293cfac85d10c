"""Find repositories by their names in the configuration file: ``[repositories.NAME]``."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace

from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import tables
from hasteward.config.values import expand_home
from hasteward.ports.request import RepositoryRequest

#: the settings that such a table can have
REPOSITORY_SETTINGS = {one.name: one for one in REPOSITORY if not one.secret}


def with_repository(settings: Settings) -> Settings:
    """If ``--backups-path`` is the name of a table, use that table's settings. Only flags override them."""
    said = "backups_path" in settings and table_values(settings.file, settings.text("backups_path"))
    if not said:
        return settings
    typed = {one.setting.name for one in settings.all() if one.origin is Origin.FLAG} - {"backups_path"}
    by_flag = settings.resolved("backups_path").origin is Origin.FLAG
    said = {name: replace(one, by_flag=by_flag) for name, one in said.items() if name not in typed}

    def changed(base: Settings, by: Mapping[str, Resolved]) -> list[Resolved]:
        return [by.get(one.setting.name, one) for one in base.all()]

    own = Settings(changed(settings.of_repository, said), settings.file)
    return Settings(changed(settings, without_access(said)), settings.file, own)


def without_access(said: Mapping[str, Resolved]) -> dict[str, Resolved]:
    """The values of a repository's table that apply to the whole run. Its `kubeconfig` and `context` lead
    only to its Secret: a database of the same name in that Kubernetes cluster is another database.
    """
    return {name: one for name, one in said.items() if one.setting not in ACCESS}


def named_repository(inputs: Inputs, name: str) -> RepositoryRequest:
    """Another repository than that of the run. If `name` is not a table, it is a path or a URL, which uses
    the password and credentials of the run.
    """
    chosen = inputs.settings
    said = table_values(chosen.file, name)
    if not said:
        place = chosen.resolved("backups_path")
        declared = inputs.lookup(name) or inputs.lookup(chosen.text("backups_path"))
        if place.origin is not Origin.TABLE and not declared:
            return replace(inputs.repository(), location=expand_home(name))
        # the password and credentials of the run belong only to its own repository
        said = {"backups_path": replace(place, value=expand_home(name), origin=Origin.FLAG)}
    # flags for the API server apply to all repositories of the run
    way = {one.name: chosen.resolved(one.name) for one in ACCESS}
    said = {key: one for key, one in way.items() if one.origin is Origin.FLAG} | said
    return Inputs(resolve_job(REPOSITORY, said, os.environ, chosen.file), inputs.execution).repository()


def table_values(file: ConfigFile, name: str) -> dict[str, Resolved]:
    """The values of the table; none if it does not exist."""
    table = tables(file, "repositories").get(name)
    if table is None:
        return {}
    if "backups_path" not in (said := table.resolved(REPOSITORY_SETTINGS)):
        raise table.lacks("backups_path")
    return said
