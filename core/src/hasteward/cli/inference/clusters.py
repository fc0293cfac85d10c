"""Find a cluster by its name alone: in the configuration file, from a plugin, or in Kubernetes."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.cli.catalog import plugin_settings
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import CLUSTER, CONTAINERS, ENGINE, NAME, NAMESPACE, SELECTION, VIA
from hasteward.cli.shared.hooks import AROUND_BACKUP
from hasteward.cli.shared.selection import MAY_SHRINK, POINT_IN_TIME
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings
from hasteward.config.tables import Table, tables
from hasteward.domain.capability import Capability, Supported
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.suggestion import Suggestion
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import switched_off

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.inference.command_line import TypedCommand
    from hasteward.cli.parsing.parser import Invocation
    from hasteward.cli.session import Session
    from hasteward.config.file import ConfigFile
    from hasteward.domain.option import Value
    from hasteward.ports.discovery import NamedCluster
    from hasteward.scheduling.evidence import Uncovered

#: the keys of a cluster's table in addition to the options of its engine
CLUSTER_SETTINGS = {setting.name: setting for setting in CLUSTER if setting.in_file or setting is VIA}
CLUSTER_SETTINGS |= {
    setting.name: setting for setting in (*SELECTION, MAY_SHRINK, POINT_IN_TIME, *AROUND_BACKUP)
}
#: the settings that tell clusters of the same name apart
LOCATION_SETTINGS = ("engine", "namespace", "context", "kubeconfig", "via")


def apply_cluster_table(asked: Invocation, session: Session, environ: Mapping[str, str]) -> None:
    """Add the values of the configuration's ``[clusters.NAME]`` that ``--cluster`` names to the settings.

    If there is no such table and no engine was given, the engine is discovered in Kubernetes.
    """
    settings = session.settings
    flags = dict(asked.given)

    def resolve_with(values: Mapping[str, Resolved]) -> Settings:
        return resolve_job(asked.settings, values, environ, settings.file, asked.engines, flags)

    clusters = cluster_tables(settings.file, session.execution)
    if values := _table_values(settings, clusters, session.execution):
        problem = clusters[settings.text(NAME.name)].problem
        if problem and asked.verb.reaches_cluster:
            raise problem
        flags.pop(NAME.name, None)  # the flag named the table, which may give the cluster another name
        repository = _implied_repository(settings, clusters)
        combined = resolve_with(values | repository)
        # the cluster's `context` and `kubeconfig` do not lead to the repository's Secret
        session.use(Settings(combined.all(), settings.file, of_repository=resolve_with(repository)))
    elif _needs_engine(asked.verb, session):
        engine = Resolved(ENGINE, _discover_engine(session), Origin.TABLE, place="discovery")
        session.use(resolve_with({ENGINE.name: engine}))


def _implied_repository(settings: Settings, clusters: Mapping[str, Table]) -> dict[str, Resolved]:
    """Return the setting `backups_path` with the default repository of the configured cluster.

    The result is empty if the command takes no repository, already has one, or none is configured.
    """
    if "backups_path" not in settings or settings.text("backups_path"):
        return {}
    name = default_repository(settings, clusters)
    if not name:
        return {}
    # Origin.TABLE makes suggested commands repeat the repository. They do not name the cluster's table, and
    # so could not infer it again.
    return {"backups_path": replace(settings.resolved("backups_path"), value=name, origin=Origin.TABLE)}


def assume_only_cluster(typed: TypedCommand) -> None:
    """Fill in a missing ``--cluster`` if exactly one cluster is configured, and no other can be meant.

    A flag that describes a cluster, such as ``--db-type`` or another namespace, suggests that the user means
    a cluster that is not configured.
    """
    settings = typed.session.settings
    run = typed.session.execution
    clusters = list(cluster_tables(settings.file, run).values())
    flags = (given.setting for given in settings.all() if given.origin is Origin.FLAG)
    flags_describe_cluster = any(setting.engine and setting.in_file for setting in flags)
    if len(clusters) != 1 or flags_describe_cluster:
        return
    # A HASTEWARD_CLUSTER that is set but empty is usually a mistake. Another cluster's data (--from-cluster)
    # is seldom meant to replace that of the only configured cluster.
    if not typed.environ.keys().isdisjoint(NAME.env) or typed.asked.given.get("from_cluster"):
        return
    configured = cluster_inputs(clusters[0], run)
    if not configured.via and typed.changes_data:
        return  # Kubernetes may have clusters without a table, and one of those may be meant
    flag = {NAME.name: clusters[0].name}
    if not _conflicting_setting(typed.settings(flag), configured):
        typed.assume(flag)


def tables_of(settings: Settings, run: Execution) -> list[str]:
    """Return the names of the configured clusters that fit the engine, name and location in `settings`."""
    clusters = cluster_tables(settings.file, run).items()
    return [
        name for name, table in clusters if not _conflicting_setting(settings, cluster_inputs(table, run))
    ]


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


def _needs_engine(command: Command, inputs: Inputs) -> bool:
    """Return whether the command lacks an engine that could be discovered in a Kubernetes namespace."""
    if not (command.about_cluster and command.needs_cluster) or inputs.settings.text(ENGINE.name):
        return False
    return inputs.via is None and bool(inputs.namespace) and not inputs.without_kubernetes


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


def uncovered_data(inputs: Inputs) -> list[Uncovered]:
    """Return the data on this machine that belongs to no configured cluster, and so is not backed up.

    Only the plugin `first_config`, which surveys the machine, is asked for its evidence. The other plugins
    would read the repositories.
    """
    facts: list[Uncovered] = []
    for plugin in inputs.execution.plugins.loaded:
        if plugin.name == "first_config":
            for evidence in plugin.call("evidence", inputs=inputs, listings=None):
                facts.extend(evidence.facts)
    return facts


def _table_values(typed: Settings, clusters: Mapping[str, Table], run: Execution) -> dict[str, Resolved]:
    """Return the values of the configuration's ``[clusters.NAME]`` that ``--cluster`` names.

    The result is empty if there is no such table. It is also empty, with a warning, if the `typed` settings
    may mean another cluster of the same name, for example in another namespace.
    """
    table = clusters.get(typed.text(NAME.name))
    if table is None:
        return {}
    configured = cluster_inputs(table, run)
    conflict = _conflicting_setting(typed, configured)
    why = f"{conflict.place} differs" if conflict else _describe_ambiguity(typed, configured)
    if why:
        run.warn("config.table_ignored", f"{table.origin} is not used: {why}")
        return {}
    values = {
        value.setting.name: value for value in configured.settings.all() if value.origin is Origin.TABLE
    }
    if NAMESPACE.name in typed and not configured.settings.text(NAMESPACE.name):
        # without a namespace, a command on a repository would match this name in all namespaces
        if not configured.namespace:
            raise table.lacks(NAMESPACE.name)
        values[NAMESPACE.name] = replace(values[NAME.name], setting=NAMESPACE, value=configured.namespace)
    run.notes += (f"the settings are from {table.origin}",)
    return values


def _has_engine_flag(typed: Settings) -> bool:
    """Return whether ``-e`` is on the command line, as it is in the commands that hasteward suggests.

    ``-c`` is then the cluster's real name, and not the NAME of a ``[clusters.NAME]``, which can differ.
    """
    return ENGINE.name in typed and typed.resolved(ENGINE.name).origin is Origin.FLAG


def _location_values(named: Inputs) -> dict[str, Value]:
    """Return the values that distinguish a configured cluster from other clusters of the same name."""
    values = {name: named.settings.resolved(name).value for name in LOCATION_SETTINGS}
    return values | {ENGINE.name: named.settings.text(ENGINE.name).lower(), NAMESPACE.name: named.namespace}


def _conflicting_setting(typed: Settings, configured: Inputs) -> Resolved | None:
    """Return the first setting in `typed` that shows that the `configured` cluster is not meant; else None.

    Only values from flags and the environment count. Values at the top of the configuration file count too if
    the cluster's name comes from there.
    """
    if _has_engine_flag(typed) and configured.settings.text(NAME.name) != typed.text(NAME.name):
        return typed.resolved(ENGINE.name)  # beside -e, -c must be the real name and not just the table's
    origins = {Origin.FLAG, Origin.ENVIRONMENT}
    if typed.resolved(NAME.name).origin is Origin.FILE:
        origins.add(Origin.FILE)  # the top of the file describes a cluster of its own
    for name, expected in _location_values(configured).items():
        given = typed.resolved(name) if name in typed else None
        # KUBECONFIG is set for kubectl, and says nothing about this run
        if given is None or given.origin not in origins or given.place == "KUBECONFIG":
            continue
        actual = typed.text(name).lower() if name == ENGINE.name else given.value
        if actual != expected:
            return given
    return None


def _describe_ambiguity(typed: Settings, configured: Inputs) -> str:
    """Return a message if the flags fit both `configured` and a configured cluster elsewhere; otherwise "".

    Suggested commands name a cluster by ``-e`` and its real name, which two tables can share. A command that
    was suggested for one of them must not pick up the other's `context` or `via`, and so reach the wrong
    server.
    """
    if not _has_engine_flag(typed):
        return ""
    for table in tables(typed.file, "clusters").values():
        if table.values.get(NAME.name) == typed.text(NAME.name):
            other = cluster_inputs(table, configured.execution)
            is_elsewhere = _location_values(other) != _location_values(configured)
            if is_elsewhere and not _conflicting_setting(typed, other):
                return f"the flags also fit {table}; without --engine, --cluster names the table"
    return ""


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


def _discover_engine(inputs: Inputs) -> str:
    """Return the engine that lists the named cluster in Kubernetes.

    Raises InvalidInput unless every engine could be asked and exactly one has the cluster.
    """
    from hasteward.adapters.kubernetes.libraries import require_client
    from hasteward.app.clusters import Search
    from hasteward.app.permissions import connect

    require_client()  # or the error would ask for --engine, which cannot help
    run = inputs.execution
    # If the login fails, --engine cannot help either, and each engine would ask the user again.
    connect(run.kubernetes(inputs.access), inputs.namespace)
    name = inputs.settings.text(NAME.name)
    engines = [
        engine
        for engine in run.plugins.engines.values()
        if isinstance(engine.info.capability(Capability.DISCOVER), Supported)
    ]
    clusters, listing_failures = Search(inputs.access, inputs.namespace, inputs.engine_options()).all(
        run, engines
    )
    owners = sorted({engine.info.name for engine, candidate in clusters if candidate.cluster.name == name})
    disabled_engines = [entry.name for entry in run.plugins.off if entry.group == ENGINE_GROUP]
    if len(owners) == 1 and not (listing_failures or run.plugins.broken or disabled_engines):
        return owners[0]
    where = f"{name!r} in namespace {inputs.namespace}"
    if len(owners) > 1:
        why = f"{' and '.join(owners)} each have a cluster {where}"
    elif listing_failures:
        failed_engine, failure = listing_failures[0]
        why = f"the clusters of {failed_engine.info.name} cannot be listed: {failure.reason}"
    elif run.plugins.broken:
        why = f"{run.plugins.broken[0].name} could not be loaded, and may have a cluster {where}"
    elif disabled_engines:
        why = f"{disabled_engines[0]} is switched off, and may have a cluster {where}"
    else:
        why = f"no engine lists a cluster {where}"
        if names := sorted({listed.cluster.name for _, listed in clusters}):
            why += f", which has {', '.join(names)}"
    raise InvalidInput(
        f"--engine is required: {why}",
        hint=f"give {ENGINE.ways}; installed: {', '.join(sorted(run.plugins.engines)) or 'none'}",
        code="setting.missing",
    )
