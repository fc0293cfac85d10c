"""The configuration that a backup saves in its manifest, so that `config init` can bring a lost host back."""

from __future__ import annotations

import functools
import shlex
import tomllib
from itertools import chain
from typing import TYPE_CHECKING, Any

from hasteward.cli.catalog import installed
from hasteward.cli.shared import ACCESS, SELECTION, VIA
from hasteward.cli.shared.selection import LOGS_MAY_CONTAIN, MAY_SHRINK
from hasteward.config.redaction import without_secrets
from hasteward.config.resolve import Origin
from hasteward.config.setting import KnownSettings, Setting, engine_settings

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings
    from hasteward.ports.request import ClusterRequest, RepositoryRequest


def configuration(
    settings: Settings, cluster: ClusterRequest, repository: RepositoryRequest
) -> dict[str, Any] | None:
    """Return the configuration to save in the manifest, from which `config init` can rebuild a lost host.

    "table" and "repository" are the names of the cluster and the repository in the configuration file. A
    cluster that is not in the file is described under "cluster". Returns None if `save_config` is "no", or if
    Kubernetes holds all of the configuration.
    """
    save_config = settings.text("save_config")
    if save_config == "no" or repository.claim or not (cluster.via or settings.file.tables):
        return None
    known = tuple(value.setting for value in settings.all())
    table = settings.resolved("cluster").table
    return {
        "file": _file_without_secrets(settings.file.text, known, hooks=save_config == "with-hooks"),
        "repository": repository.table,
        "table": table,
        "cluster": {} if table else _cluster_table(settings, cluster),
    }


@functools.lru_cache(maxsize=4)  # a run of jobs calls this for each cluster
def _file_without_secrets(text: str, command_settings: tuple[Setting, ...], *, hooks: bool) -> dict[str, Any]:
    """Parse the configuration file and remove its secrets. With `hooks`, hook programs and URLs are kept."""

    def all_engine_settings() -> list[Setting]:
        by_engine = engine_settings(installed().plugins().options)
        return list(chain.from_iterable(by_engine.values()))

    known = KnownSettings(command_settings, all_engine_settings, lambda: installed().file_settings())
    return without_secrets(tomllib.loads(text), known, hooks=hooks)


def _cluster_table(settings: Settings, request: ClusterRequest) -> dict[str, Any]:
    """Return a ``[clusters.NAME]`` table, without secrets, for a cluster given by flags or variables."""
    saved_settings = [*SELECTION, MAY_SHRINK, LOGS_MAY_CONTAIN]
    if not request.via:
        saved_settings += ACCESS
    table: dict[str, Any] = {"engine": request.cluster.engine, "namespace": request.cluster.namespace}
    for resolved in settings.all():
        setting = resolved.setting
        is_saved = setting in saved_settings or (setting.engine and setting.in_file)
        if is_saved and resolved.origin is not Origin.DEFAULT:
            table[setting.name] = resolved.value
    if request.via:
        table[VIA.name] = shlex.join(request.via.prefix)
    return without_secrets(table, KnownSettings(value.setting for value in settings.all()), hooks=False)
