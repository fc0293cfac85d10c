"""The named clusters: the tables of the configuration file, and those that plugins add."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.cli.catalog import plugin_settings
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import CLUSTER, CONTAINERS, NAME, SELECTION, VIA
from hasteward.cli.shared.hooks import AROUND_BACKUP
from hasteward.cli.shared.selection import MAY_SHRINK, POINT_IN_TIME
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings
from hasteward.config.tables import Table, tables
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.suggestion import Suggestion
from hasteward.plugins import switched_off

if TYPE_CHECKING:
    from hasteward.config.file import ConfigFile
    from hasteward.ports.discovery import NamedCluster

#: the keys of a cluster's table in addition to the options of its engine
CLUSTER_SETTINGS = {setting.name: setting for setting in CLUSTER if setting.in_file or setting is VIA}
CLUSTER_SETTINGS |= {
    setting.name: setting for setting in (*SELECTION, MAY_SHRINK, POINT_IN_TIME, *AROUND_BACKUP)
}
#: the settings that tell clusters of the same name apart
LOCATION_SETTINGS = ("engine", "namespace", "context", "kubeconfig", "via")


def has_containers(file: ConfigFile) -> bool:
    """Return whether the setting `containers` is set, so that labelled containers count as clusters."""
    return bool(resolve_job((CONTAINERS,), {}, os.environ, file).items(CONTAINERS.name))


def clusters_of_plugins(file: ConfigFile, run: Execution) -> list[NamedCluster]:
    """Return the clusters that plugins define, such as labelled containers."""
    if has_containers(file):
        run.plugins.require_switched_on("containers", "the setting `containers`")
    inputs = Inputs(resolve_job(plugin_settings(run.plugins), {}, os.environ, file), run)
    return list(chain.from_iterable(run.plugins.collect("named_clusters", inputs=inputs)))


def cluster_tables(file: ConfigFile, run: Execution) -> dict[str, Table]:
    """Return the named clusters of the file and of plugins. If a name is taken twice, the first wins."""
    clusters = tables(file, "clusters")
    for named in clusters_of_plugins(file, run):
        table = Table(file, "clusters", named.name, named.values, named.origin, named.policy, named.problem)
        if named.name in clusters:
            run.warn(
                "containers.hidden",
                f"{table} is not used: {clusters[named.name].origin} has its name; rename one of them",
            )
        else:
            clusters[named.name] = _validated_table(table, engine_settings(run.plugins.options))
    return clusters


def _validated_table(table: Table, engines: Mapping[str, Sequence[Setting]]) -> Table:
    """Validate a plugin's cluster table. If it is invalid, keep only its location and record the error.

    A wrong label on one container must not stop the work on other containers.
    """
    try:
        cluster_values(table, engines)
    except InvalidInput as error:
        where = {key: value for key, value in table.values.items() if key in LOCATION_SETTINGS}
        return replace(table, values=where, problem=table.problem or error)
    return table


def cluster_values(table: Table, engines: Mapping[str, Sequence[Setting]]) -> dict[str, Resolved]:
    """Check and convert the values of a ``[clusters.NAME]``. Raises InvalidInput for a wrong key or value.

    `engines` has the options of each installed engine, which the table may set too. NAME is the default for
    the setting `cluster`.
    """
    engine = str(table.values.get("engine", "")).lower()
    allowed = _allowed_settings(engine, engines)
    unknown_keys = [key for key in table.values if key.replace("-", "_").lower() not in allowed]
    is_engine_missing = bool(engine) and engine not in map(str.lower, engines)

    if engine in switched_off():
        # Skip unknown keys: they may be options of the disabled engine, and the file must stay usable for
        # the other clusters.
        values = table.resolved(allowed, beside=unknown_keys)
    elif is_engine_missing and unknown_keys:
        # The key is probably an option of the missing engine, so report that rather than a misspelling.
        key = unknown_keys[0]
        why = f"{table} has no setting {key!r}: its engine {engine} is not installed, or is broken"
        raise table.wrong(key, why, hint=Suggestion("engines"), code="config.unknown_key")
    else:
        values = table.resolved(allowed)

    default_name = Resolved(NAME, value=table.name, origin=Origin.TABLE, place=str(table), table=table.name)
    return {"cluster": default_name} | values


def _allowed_settings(engine: str, engines: Mapping[str, Sequence[Setting]]) -> dict[str, Setting]:
    """Return the settings that a ``[clusters.NAME]`` may have: the common ones and its `engine`'s options.

    If `engine` is not among the installed `engines`, the options of all of them are allowed. In particular,
    it is "" for a table that inherits its engine from the top of the file.
    """
    matching = [name for name in engines if name.lower() == engine]
    allowed = dict(CLUSTER_SETTINGS)
    for name in matching or engines:
        allowed |= {option.name: option for option in engines[name] if option.in_file}
    return allowed


def cluster_inputs(table: Table, run: Execution) -> Inputs:
    """Return the inputs of a configured cluster, ignoring the command line, as a scheduled job would.

    A table without a name stands for the settings at the top of the configuration file.
    """
    engines = engine_settings(run.plugins.options)
    values = cluster_values(table, engines) if table.name else {}
    accepted = (*CLUSTER, *SELECTION, MAY_SHRINK, POINT_IN_TIME, *AROUND_BACKUP)
    return Inputs(resolve_job(accepted, values, os.environ, table.file, engines), run)


def named_clusters(inputs: Inputs) -> dict[str, Inputs | HastewardError]:
    """Return the inputs of each configured cluster by name, or the error if its settings are invalid."""
    clusters: dict[str, Inputs | HastewardError] = {}
    for name, table in cluster_tables(inputs.settings.file, inputs.execution).items():
        try:
            configured = cluster_inputs(table, inputs.execution)
            configured.cluster()  # validates the settings
            clusters[name] = table.problem or configured
        except HastewardError as error:
            clusters[name] = error
    return clusters


def default_repository(typed: Settings, clusters: Mapping[str, Table], name: str = "") -> str:
    """Return the name of the repository to use for a configured cluster; "" if there is none.

    That is the first repository that a job names for the cluster, else the first in the file. `name` defaults
    to the cluster in the settings.
    """
    repositories = tables(typed.file, "repositories")
    for job in tables(typed.file, "jobs").values():
        # a job that lists no clusters covers all
        covered = {cluster.name for cluster in job.named("clusters", clusters) or clusters.values()}
        if (name or typed.text(NAME.name)) not in covered:
            continue
        if named := job.named("repositories", repositories):
            return named[0].name
    return next(iter(repositories), "")
