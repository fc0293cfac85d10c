"""Find a cluster by its name alone: in the configuration file, from a plugin, or in Kubernetes."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.cli.catalog import plugin_settings
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import CLUSTER, CONTAINERS, ENGINE, NAME, NAMESPACE, SELECTION, VIA
from hasteward.cli.shared.around import AROUND_BACKUP
from hasteward.cli.shared.selection import MAY_SHRINK
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings
from hasteward.config.tables import Table, tables
from hasteward.domain.capability import Capability, Supported
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import switched_off

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.parser import Invocation
    from hasteward.cli.session import Session
    from hasteward.cli.typed import TypedCommand
    from hasteward.config.file import ConfigFile
    from hasteward.domain.option import Value
    from hasteward.ports.discovery import NamedCluster
    from hasteward.scheduling.evidence import Uncovered

#: the keys of a cluster's table in addition to the options of its engine
CLUSTER_SETTINGS = {one.name: one for one in CLUSTER if one.in_file or one is VIA}
CLUSTER_SETTINGS |= {one.name: one for one in (*SELECTION, MAY_SHRINK, *AROUND_BACKUP)}
#: the settings that tell clusters of the same name apart
_WHERE = ("engine", "namespace", "context", "kubeconfig", "via")


def with_cluster(asked: Invocation, session: Session, environ: Mapping[str, str]) -> None:
    """Complete the settings of the session with those that the cluster's name stands for."""
    typed, given = session.settings, dict(asked.given)

    def resolved(values: Mapping[str, Resolved]) -> Settings:
        return resolve_job(asked.settings, values, environ, typed.file, asked.engines, given)

    clusters = cluster_tables(typed.file, session.execution)
    if values := _table_values(typed, clusters, session.execution):
        if (problem := clusters[typed.text(NAME.name)].problem) and asked.verb.reaches_cluster:
            raise problem
        given.pop(NAME.name, None)  # it named the table, which may give the cluster another name
        store = {}
        if (
            "backups_path" in typed
            and not typed.text("backups_path")
            and (name := default_repository(typed, clusters))
        ):
            # as from a table, so that suggested commands name it: they do not name the cluster's table
            store["backups_path"] = replace(typed.resolved("backups_path"), value=name, origin=Origin.TABLE)
        # the cluster's `context` and `kubeconfig` do not lead to the repository's Secret
        session.use(Settings(resolved(values | store).all(), typed.file, resolved(store)))
    elif _needs_engine(asked.verb, session):
        session.use(resolved({ENGINE.name: Resolved(ENGINE, _engine(session), Origin.TABLE, "discovery")}))


def with_only_cluster(typed: TypedCommand) -> None:
    """Assume the only cluster that has a name here, unless flags describe another one."""
    settings, run = typed.session.settings, typed.session.execution
    clusters = list(cluster_tables(settings.file, run).values())
    flags = (given.setting for given in settings.all() if given.origin is Origin.FLAG)
    if len(clusters) != 1 or any(setting.engine and setting.in_file for setting in flags):
        return
    # an empty variable is usually a mistake, and a copy is seldom meant for the only cluster
    if not typed.environ.keys().isdisjoint(NAME.env) or typed.asked.given.get("from_cluster"):
        return
    named, flag = cluster_inputs(clusters[0], run), {NAME.name: clusters[0].name}
    # Kubernetes has more clusters than those with a table
    if (named.via or not typed.changes_data) and not _leads_elsewhere(typed.settings(flag), named):
        typed.assume(flag)


def tables_of(settings: Settings, run: Execution) -> list[str]:
    """The names of the tables that fit a cluster that is given in full."""
    clusters = cluster_tables(settings.file, run).items()
    return [name for name, table in clusters if not _leads_elsewhere(settings, cluster_inputs(table, run))]


def has_containers(file: ConfigFile) -> bool:
    """Whether labelled containers are clusters."""
    return bool(resolve_job((CONTAINERS,), {}, os.environ, file).items(CONTAINERS.name))


def clusters_of_plugins(file: ConfigFile, run: Execution) -> list[NamedCluster]:
    """The clusters that plugins add to those of the file."""
    if has_containers(file):
        run.plugins.require_switched_on("containers", "the setting `containers`")
    inputs = Inputs(resolve_job(plugin_settings(run.plugins), {}, os.environ, file), run)
    return [cluster for found in run.plugins.collect("named_clusters", inputs=inputs) for cluster in found]


def cluster_tables(file: ConfigFile, run: Execution) -> dict[str, Table]:
    """The clusters that have a name: those of the file, then those of plugins."""
    found = tables(file, "clusters")
    for named in clusters_of_plugins(file, run):
        table = Table(file, "clusters", named.name, named.values, named.origin, named.policy, named.problem)
        if named.name in found:
            run.warn("containers.hidden", f"{table} is not used: {found[named.name].origin} has its name")
        else:
            found[named.name] = _usable(table, engine_settings(run.plugins.options))
    return found


def _usable(table: Table, engines: Mapping[str, Sequence[Setting]]) -> Table:
    """A wrong label is the problem of its container alone, and must not stop the work on others."""
    try:
        cluster_values(table, engines)
    except InvalidInput as error:
        where = {key: value for key, value in table.values.items() if key in _WHERE}
        return replace(table, values=where, problem=table.problem or error)
    return table


def _needs_engine(command: Command, inputs: Inputs) -> bool:
    wanted = command.about_cluster and command.needs_cluster and not inputs.settings.text(ENGINE.name)
    return wanted and inputs.via is None and bool(inputs.namespace) and not inputs.without_kubernetes


def cluster_values(table: Table, engines: Mapping[str, Sequence[Setting]]) -> dict[str, Resolved]:
    """The values of a cluster's table. The table's name is the default for the cluster's name."""
    named = Resolved(NAME, table.name, Origin.TABLE, str(table), table.name)
    engine = str(table.values.get("engine", "")).lower()
    # without an engine here, the one at the top of the file applies; accept the options of all engines
    owners = [one for one in engines if one.lower() == engine] or engines
    options = {one.name: one for owner in owners for one in engines[owner] if one.in_file}
    known = CLUSTER_SETTINGS | options
    unknown = [key for key in table.values if key.replace("-", "_").lower() not in known]
    # they may be the options of an engine that is off: its clusters are refused later, and others go on
    is_off = engine in switched_off()
    if unknown and engine and not is_off and engine not in map(str.lower, engines):
        why = f"{table} has no setting {unknown[0]!r}: its engine {engine} is not installed, or is broken"
        raise table.wrong(unknown[0], why, "hasteward engines", "config.unknown_key")
    return {"cluster": named} | table.resolved(known, unknown if is_off else ())


def cluster_inputs(table: Table, run: Execution) -> Inputs:
    """The cluster of a table, as a job sees it. A table without a name stands for the top of the file."""
    engines = engine_settings(run.plugins.options)
    values = cluster_values(table, engines) if table.name else {}
    return Inputs(
        resolve_job(
            (*CLUSTER, *SELECTION, MAY_SHRINK, *AROUND_BACKUP), values, os.environ, table.file, engines
        ),
        run,
    )


def named_clusters(inputs: Inputs) -> dict[str, Inputs | HastewardError]:
    """The settings of each cluster that ``--cluster NAME`` finds by a name of its own, or what is wrong with
    them.
    """
    found: dict[str, Inputs | HastewardError] = {}
    for name, table in cluster_tables(inputs.settings.file, inputs.execution).items():
        try:
            own = cluster_inputs(table, inputs.execution)
            own.cluster()
            found[name] = table.problem or own
        except HastewardError as error:
            found[name] = error
    return found


def uncovered_data(inputs: Inputs) -> list[Uncovered]:
    """What is on this machine, and in no cluster. Other plugins' evidence would read the repositories."""
    plugins = (plugin for plugin in inputs.execution.plugins.loaded if plugin.name == "first_config")
    answers = (plugin.call("evidence", inputs=inputs, listings=None) for plugin in plugins)
    return [fact for answer in answers for evidence in answer for fact in evidence.facts]


def _table_values(typed: Settings, clusters: Mapping[str, Table], run: Execution) -> dict[str, Resolved]:
    """The values of the table that ``--cluster`` names; none if there is no such table, or if another cluster
    of the same name may be meant.
    """
    table = clusters.get(typed.text(NAME.name))
    if table is None:
        return {}
    named = cluster_inputs(table, run)
    other = _leads_elsewhere(typed, named)
    if why := f"{other.place} differs" if other else _namesake(typed, named):
        run.warn("config.table_ignored", f"{table.origin} is not used: {why}")
        return {}
    values = {one.setting.name: one for one in named.settings.all() if one.origin is Origin.TABLE}
    if NAMESPACE.name in typed and not named.settings.text(NAMESPACE.name):
        # without one, a command on a repository would take the clusters of this name in all namespaces
        if not named.namespace:
            raise table.lacks(NAMESPACE.name)
        values[NAMESPACE.name] = replace(values[NAME.name], setting=NAMESPACE, value=named.namespace)
    run.notes += (f"the settings are from {table.origin}",)
    return values


def _given_in_full(typed: Settings) -> bool:
    """Whether ``-c`` is the cluster's own name: with ``-e``, as in the commands that we print."""
    return ENGINE.name in typed and typed.resolved(ENGINE.name).origin is Origin.FLAG


def _where(named: Inputs) -> dict[str, Value]:
    """What tells the cluster of a table from others of the same name."""
    values = {name: named.settings.resolved(name).value for name in _WHERE}
    return values | {ENGINE.name: named.settings.text(ENGINE.name).lower(), NAMESPACE.name: named.namespace}


def _leads_elsewhere(typed: Settings, named: Inputs) -> Resolved | None:
    """The first value that was given and differs from the table."""
    if _given_in_full(typed) and named.settings.text(NAME.name) != typed.text(NAME.name):
        return typed.resolved(ENGINE.name)
    origins = {Origin.FLAG, Origin.ENVIRONMENT}
    if typed.resolved(NAME.name).origin is Origin.FILE:
        origins.add(Origin.FILE)  # the top of the file describes a cluster of its own
    for name, meant in _where(named).items():
        given = typed.resolved(name) if name in typed else None
        # KUBECONFIG is set for kubectl, and says nothing about this run
        if given is None or given.origin not in origins or given.place == "KUBECONFIG":
            continue
        if meant != (typed.text(name).lower() if name == ENGINE.name else given.value):
            return given
    return None


def _namesake(typed: Settings, named: Inputs) -> str:
    """Why a cluster that is given in full is not known to be this one; "" if it is.

    A command that we print for one table has no flag for what that table leaves out, and must not get the
    `context` or `via` of another.
    """
    for table in tables(typed.file, "clusters").values() if _given_in_full(typed) else ():
        if table.values.get(NAME.name) == typed.text(NAME.name):
            other = cluster_inputs(table, named.execution)
            if _where(other) != _where(named) and not _leads_elsewhere(typed, other):
                return f"the flags also fit {table}; without --engine, --cluster names the table"
    return ""


def default_repository(typed: Settings, clusters: Mapping[str, Table], name: str = "") -> str:
    """The repository of a named cluster if none is given: the first one that a job names for it, else the
    first of the file; "" if there is none. `name` is by default that of the settings.
    """
    repositories = tables(typed.file, "repositories")
    for job in tables(typed.file, "jobs").values():
        covered = {one.name for one in job.named("clusters", clusters) or clusters.values()}
        if (name or typed.text(NAME.name)) in covered and (named := job.named("repositories", repositories)):
            return named[0].name
    return next(iter(repositories), "")


def _engine(inputs: Inputs) -> str:
    """The engine that lists the named cluster in Kubernetes. Raises InvalidInput unless every listing was
    read and exactly one has it.
    """
    from hasteward.app.clusters import Search

    run, name = inputs.execution, inputs.settings.text(NAME.name)
    engines = [
        engine
        for engine in run.plugins.engines.values()
        if isinstance(engine.info.capability(Capability.DISCOVER), Supported)
    ]
    found, unread = Search(inputs.access, inputs.namespace, inputs.engine_options()).all(run, engines)
    owners = sorted({engine.info.name for engine, one in found if one.cluster.name == name})
    off = [entry.name for entry in run.plugins.off if entry.group == ENGINE_GROUP]
    if len(owners) == 1 and not (unread or run.plugins.broken or off):
        return owners[0]
    where = f"{name!r} in namespace {inputs.namespace}"
    if len(owners) > 1:
        why = f"{' and '.join(owners)} each have a cluster {where}"
    elif unread:
        why = f"the clusters of {unread[0][0].info.name} cannot be listed: {unread[0][1].reason}"
    elif run.plugins.broken:
        why = f"{run.plugins.broken[0].name} could not be loaded, and may have a cluster {where}"
    elif off:
        why = f"{off[0]} is switched off, and may have a cluster {where}"
    else:
        why = f"no engine lists a cluster {where}"
        if names := sorted({listed.cluster.name for _, listed in found}):
            why += f", which has {', '.join(names)}"
    raise InvalidInput(
        f"--engine is required: {why}",
        hint=f"give {ENGINE.ways}; installed: {', '.join(sorted(run.plugins.engines)) or 'none'}",
        code="setting.missing",
    )
