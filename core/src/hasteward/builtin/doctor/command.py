"""``hasteward doctor``."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import ENGINE, NAME, NAMESPACE, REPOSITORY, VIA
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.option import Value
    from hasteward.ports.request import RepositoryRequest

#: how long to wait for the repository of a policy, which may be reachable only from inside Kubernetes
_POLICY_STALL_SECONDS = 10.0


def _repository(inputs: Inputs, cluster: str = "") -> RepositoryRequest | HastewardError | None:
    """That of the settings, else that of the named `cluster`, else the first of the file."""
    from hasteward.cli.clusters import cluster_tables, default_repository
    from hasteward.cli.repositories import named_repository
    from hasteward.config.resolve import Origin
    from hasteward.config.tables import tables

    settings = inputs.settings
    try:
        if cluster and settings.resolved("backups_path").origin in {Origin.DEFAULT, Origin.TABLE}:
            own = default_repository(settings, cluster_tables(settings.file, inputs.execution), cluster)
            return named_repository(inputs, own) if own else None
        if settings.text("backups_path"):
            return inputs.repository()
        names = tables(settings.file, "repositories")
        return next((named_repository(inputs, name) for name in names), None)
    except HastewardError as error:
        return error


def _policy_repository(inputs: Inputs) -> RepositoryRequest | HastewardError | None:
    from hasteward.cli.policy_repository import find_policy

    try:
        policy = find_policy(inputs)
        return replace(policy.repository(inputs), stall_seconds=_POLICY_STALL_SECONDS) if policy else None
    except HastewardError as error:
        return error


def _options(inputs: Inputs) -> dict[str, dict[str, Value]]:
    """Those of all engines. The selected one also has its flags and its cluster's table, as in a backup."""
    options = inputs.engine_options()
    for one in inputs.settings.all():
        if one.setting.engine:
            options.setdefault(one.setting.engine, {})[one.setting.name] = one.value
            if one.setting.secret and one.value:
                inputs.execution.recorder.hide(str(one.value))
    return options


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.doctor.request import CheckData, DoctorRequest
    from hasteward.builtin.doctor.text import doctor
    from hasteward.cli.clusters import cluster_inputs, cluster_tables, uncovered_data
    from hasteward.cli.notify_probe import REMEDY, notify_problems
    from hasteward.cli.unknown import no_cluster
    from hasteward.config.resolve import Origin

    inputs.warn_of_unread_file()
    repository, name, file = _repository(inputs), inputs.settings.text("cluster"), inputs.settings.file
    whole = not name or inputs.settings.resolved("cluster").origin is Origin.FILE
    facts = uncovered_data(inputs) if whole else []
    uncovered = tuple(CheckData("uncovered", "warning", fact.text, fact.next) for fact in facts)
    notify = tuple(CheckData("notify", "warning", problem, REMEDY) for problem in notify_problems(inputs))
    if inputs.via is not None:
        clusters = (inputs.cluster(),)
        return Work(
            DoctorRequest(
                repository=repository, clusters=clusters, kubernetes=False, uncovered=uncovered, notify=notify
            ),
            doctor,
        )
    tables = [] if name else list(cluster_tables(file, inputs.execution).values())
    named = {table.name: cluster_inputs(table, inputs.execution) for table in tables if not table.problem}
    on_hosts = {table: own.cluster() for table, own in named.items() if own.via is not None}
    if name and inputs.without_kubernetes:
        message, hint = no_cluster(inputs, name)
        if inputs.settings.text("engine"):
            message, hint = f"where does {name} run?", "for this host give --via '', or write via = \"\""
        unknown = (InvalidInput(message, hint=hint),)
        return Work(DoctorRequest(repository=repository, unreachable=unknown, kubernetes=False), doctor)
    request = DoctorRequest(
        inputs.access,
        repository or _policy_repository(inputs),
        "" if inputs.without_kubernetes else inputs.namespace,
        _options(inputs),
        clusters=tuple(on_hosts.values()),
        only=name,
        unreachable=tuple(one.problem for one in tables if one.problem),
        kubernetes=True if name or len(named) > len(on_hosts) else None,
        uncovered=uncovered,
        notify=notify,
        repositories={found.cluster: _repository(inputs, table) for table, found in on_hosts.items()},
        repository_is_assumed=repository is None,
    )
    return Work(request, doctor)


COMMAND = Command(
    _work,
    "Checks this machine, the repository, the API server and the engines, and whether the clusters of the"
    " configuration file on plain servers are ready for a backup and a restore. With --namespace, it also"
    " checks your rights and the clusters there. Changes nothing.",
    settings=(ENGINE, NAME, NAMESPACE, VIA, *REPOSITORY),
    exit_codes={ExitCode.DEPENDENCY: "something is missing"},
    needs_repository=False,
    needs_cluster=False,
    notes={"cluster": "Check only this cluster."},
    data="hasteward.builtin.doctor.request:DoctorData",
    examples=("hasteward doctor -n db --backups-path /backups", "hasteward doctor -c wiki"),
)
