"""Find a cluster by its name alone: in the configuration file, from a plugin, or in Kubernetes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.cli.cluster_tables import LOCATION_SETTINGS, cluster_inputs, cluster_tables, default_repository
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import ENGINE, NAME, NAMESPACE
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.tables import Table, tables
from hasteward.domain.capability import Capability, Supported
from hasteward.domain.errors import SettingMissing
from hasteward.hookspecs import ENGINE_GROUP

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.parsing.parser import Invocation
    from hasteward.cli.session import Session
    from hasteward.cli.typed_command import TypedCommand
    from hasteward.domain.option import Value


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


def _needs_engine(command: Command, inputs: Inputs) -> bool:
    """Return whether the command lacks an engine that could be discovered in a Kubernetes namespace."""
    if not (command.about_cluster and command.needs_cluster) or inputs.settings.text(ENGINE.name):
        return False
    return inputs.via is None and bool(inputs.namespace) and not inputs.without_kubernetes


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


def _discover_engine(inputs: Inputs) -> str:
    """Return the engine that lists the named cluster in Kubernetes.

    Raises InvalidInput unless every engine could be asked and exactly one has the cluster.
    """
    from hasteward.app.clusters import Search
    from hasteward_commands.permissions import connect
    from hasteward_kubernetes.api.libraries import require_client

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
    raise SettingMissing(
        f"--engine is required: {why}",
        hint=f"give {ENGINE.ways}; installed: {', '.join(sorted(run.plugins.engines)) or 'none'}",
        code="setting.missing",
    ).named("engine", says_why=True)
