"""Find a cluster by its name alone: in ``[clusters.NAME]`` of the configuration file, or in Kubernetes."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import CLUSTER, ENGINE, NAME, NAMESPACE, SELECTION, VIA
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings
from hasteward.config.tables import Table, tables
from hasteward.domain.capability import Capability, Supported
from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.parser import Invocation
    from hasteward.cli.session import Session

#: the keys of a cluster's table in addition to the options of its engine
CLUSTER_SETTINGS = {one.name: one for one in CLUSTER if one.in_file or one is VIA}
CLUSTER_SETTINGS |= {one.name: one for one in SELECTION}
#: the settings that tell clusters of the same name apart
_WHERE = ("engine", "namespace", "context", "kubeconfig", "via")


def with_cluster(asked: Invocation, session: Session, environ: Mapping[str, str]) -> None:
    """Complete the settings of the session with those that the cluster's name stands for."""
    typed, given = session.settings, dict(asked.given)

    def resolved(values: Mapping[str, Resolved]) -> Settings:
        return resolve_job(asked.settings, values, environ, typed.file, asked.engines, given)

    if values := _table_values(typed, session.execution):
        given.pop(NAME.name, None)  # it named the table, which may give the cluster another name
        store = {}
        if "backups_path" in typed and not typed.text("backups_path") and (name := _repository(typed)):
            store["backups_path"] = replace(typed.resolved("backups_path"), value=name, origin=Origin.FILE)
        # the cluster's `context` and `kubeconfig` do not lead to the repository's Secret
        session.use(Settings(resolved(values | store).all(), typed.file, resolved(store)))
    elif _needs_engine(asked.verb, session):
        session.use(resolved({ENGINE.name: Resolved(ENGINE, _engine(session), Origin.TABLE, "discovery")}))


def _needs_engine(command: Command, inputs: Inputs) -> bool:
    wanted = command.about_cluster and command.needs_cluster and not inputs.settings.text(ENGINE.name)
    return wanted and inputs.via is None and bool(inputs.namespace)


def cluster_values(table: Table, engines: Mapping[str, Sequence[Setting]]) -> dict[str, Resolved]:
    """The values of a cluster's table. The table's name is the default for the cluster's name."""
    named = Resolved(NAME, table.name, Origin.TABLE, str(table), table.name)
    engine = str(table.values.get("engine", "")).lower()
    # without an engine here, the one at the top of the file applies; accept the options of all engines
    owners = [one for one in engines if one.lower() == engine] or engines
    options = {one.name: one for owner in owners for one in engines[owner] if one.in_file}
    return {"cluster": named} | table.resolved(CLUSTER_SETTINGS | options)


def cluster_inputs(table: Table, run: Execution) -> Inputs:
    """The cluster of a table, as a job sees it. A table without a name stands for the top of the file."""
    engines = engine_settings(run.plugins.options)
    values = cluster_values(table, engines) if table.name else {}
    return Inputs(resolve_job((*CLUSTER, *SELECTION), values, os.environ, table.file, engines), run)


def _table_values(typed: Settings, run: Execution) -> dict[str, Resolved]:
    """The values of the table that ``--cluster`` names. None if there is no such table, or if a flag or a
    variable leads elsewhere: a cluster of the same name there is another cluster.
    """
    table = tables(typed.file, "clusters").get(typed.text(NAME.name)) if NAME.name in typed else None
    if table is None:
        return {}
    named = cluster_inputs(table, run)
    values = {one.setting.name: one for one in named.settings.all() if one.origin is Origin.TABLE}
    if named.via is not None and not named.settings.text(NAMESPACE.name):
        # a command on a repository has no --via to derive it from
        values[NAMESPACE.name] = replace(values[NAME.name], setting=NAMESPACE, value=named.namespace)
    if other := _leads_elsewhere(typed, named):
        run.warn("config.table_ignored", f"{table} of {typed.file.path} is not used: {other.place} differs")
        return {}
    run.notes += (f"the cluster is {table} of {typed.file.path}",)
    return values


def _leads_elsewhere(typed: Settings, named: Inputs) -> Resolved | None:
    """The first flag or variable that differs from the table."""
    engine = typed.resolved(ENGINE.name) if ENGINE.name in typed else None
    if engine and engine.origin is Origin.FLAG and named.settings.text(NAME.name) != typed.text(NAME.name):
        return engine  # with -e, -c is the cluster's own name, as in the commands that we print
    for given in (typed.resolved(name) for name in _WHERE if name in typed):
        name = given.setting.name
        # KUBECONFIG is set for kubectl, and says nothing about this run
        if given.origin is Origin.FLAG or (given.origin is Origin.ENVIRONMENT and name != "kubeconfig"):
            meant = named.namespace if name == NAMESPACE.name else named.settings.resolved(name).value
            same = (
                str(meant).lower() == str(given.value).lower()
                if name == ENGINE.name
                else meant == given.value
            )
            if not same:
                return given
    return None


def _repository(typed: Settings) -> str:
    """The repository of a named cluster if none is given: the first one that a job names for it, else the
    first of the file; "" if there is none.
    """
    clusters, repositories = tables(typed.file, "clusters"), tables(typed.file, "repositories")
    for job in tables(typed.file, "jobs").values():
        covered = {one.name for one in job.named("clusters", clusters) or clusters.values()}
        if typed.text(NAME.name) in covered and (named := job.named("repositories", repositories)):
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
    if len(owners) == 1 and not unread and not run.plugins.broken:
        return owners[0]
    where = f"{name!r} in namespace {inputs.namespace}"
    if len(owners) > 1:
        why = f"{' and '.join(owners)} each have a cluster {where}"
    elif unread:
        why = f"the clusters of {unread[0][0].info.name} cannot be listed: {unread[0][1].reason}"
    elif run.plugins.broken:
        why = f"{run.plugins.broken[0].name} could not be loaded, and may have a cluster {where}"
    else:
        why = f"no engine lists a cluster {where}"
    raise InvalidInput(
        f"--engine is required: {why}",
        hint=f"give {ENGINE.ways}; installed: {', '.join(sorted(run.plugins.engines)) or 'none'}",
        code="setting.missing",
    )
