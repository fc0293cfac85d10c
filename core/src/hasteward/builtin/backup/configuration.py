"""The configuration that a backup saves in its manifest, so that `config init` can bring a lost host back."""

from __future__ import annotations

import functools
import shlex
import tomllib
from typing import TYPE_CHECKING, Any

from hasteward.cli.catalog import installed
from hasteward.cli.shared import ACCESS, SELECTION, VIA
from hasteward.cli.shared.selection import MAY_SHRINK
from hasteward.config.resolve import Origin
from hasteward.config.saved import without_secrets
from hasteward.config.setting import KnownSettings, Setting, engine_settings

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings
    from hasteward.ports.request import ClusterRequest, RepositoryRequest


def configuration(
    settings: Settings, cluster: ClusterRequest, repository: RepositoryRequest
) -> dict[str, Any] | None:
    """See `Manifest.configuration`. None if it is not wanted, or Kubernetes holds all of it."""
    wanted = settings.text("save_config")
    if wanted == "no" or repository.claim or not (cluster.via or settings.file.tables):
        return None
    known = tuple(value.setting for value in settings.all())
    table = settings.resolved("cluster").table
    return {
        "file": _file(settings.file.text, known, hooks=wanted == "with-hooks"),
        "repository": repository.table,
        "table": table,
        "cluster": {} if table else _as_table(settings, cluster),
    }


@functools.lru_cache(maxsize=4)  # a run of jobs asks for each cluster
def _file(text: str, first: tuple[Setting, ...], *, hooks: bool) -> dict[str, Any]:
    def of_engines() -> list[Setting]:
        return [option for own in engine_settings(installed().plugins().options).values() for option in own]

    known = KnownSettings(first, of_engines, lambda: installed().file_settings())
    return without_secrets(tomllib.loads(text), known, hooks=hooks)


def _as_table(settings: Settings, request: ClusterRequest) -> dict[str, Any]:
    """A cluster that was given by flags or variables."""
    beside = (*SELECTION, MAY_SHRINK) if request.via else (*SELECTION, MAY_SHRINK, *ACCESS)
    table = {"engine": request.cluster.engine, "namespace": request.cluster.namespace} | {
        value.setting.name: value.value
        for value in settings.all()
        if value.origin is not Origin.DEFAULT
        if value.setting in beside or (value.setting.engine and value.setting.in_file)
    }
    if request.via:
        table[VIA.name] = shlex.join(request.via.prefix)
    return without_secrets(table, KnownSettings(value.setting for value in settings.all()), hooks=False)
