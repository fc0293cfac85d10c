"""``hasteward doctor``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import ENGINE, NAME, NAMESPACE, REPOSITORY, VIA
from hasteward.cli.shared.output import is_quiet
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.option import Value
    from hasteward.ports.request import ClusterRequest, RepositoryRequest

#: how long to wait for the repository of a policy, which may be reachable only from inside Kubernetes
_POLICY_STALL_SECONDS = 10.0


def _repository(inputs: Inputs, cluster: str = "") -> RepositoryRequest | HastewardError | None:
    """Return the repository to check, the error if its settings are invalid, or None if there is none.

    An explicit `backups_path` comes first, then the repository of the named `cluster`, then the first
    repository of the configuration file.
    """
    from hasteward.cli.cluster_tables import cluster_tables, default_repository
    from hasteward.config.resolve import Origin
    from hasteward.config.tables import tables
    from hasteward_commands.inference.repositories import named_repository

    settings = inputs.settings
    try:
        if cluster and settings.resolved("backups_path").origin in {Origin.DEFAULT, Origin.TABLE}:
            default_name = default_repository(
                settings, cluster_tables(settings.file, inputs.execution), cluster
            )
            return named_repository(inputs, default_name) if default_name else None
        if settings.text("backups_path"):
            return inputs.repository()
        names = tables(settings.file, "repositories")
        return next((named_repository(inputs, name) for name in names), None)
    except HastewardError as error:
        return error


def _policy_repository(inputs: Inputs) -> RepositoryRequest | HastewardError | None:
    """Return the repository of the cluster's BackupPolicy, or None if it has no policy.

    An error of the lookup is returned, so that `doctor` reports it as a failed check and goes on.
    """
    from hasteward.cli.policy_repository import find_policy

    try:
        policy = find_policy(inputs)
        return replace(policy.repository(inputs), stall_seconds=_POLICY_STALL_SECONDS) if policy else None
    except HastewardError as error:
        return error


def _options(inputs: Inputs) -> dict[str, dict[str, Value]]:
    """Return the options of all engines by engine name, and hide secret values in the output.

    As in a backup, the selected engine also gets the values of its flags and of its cluster's table.
    """
    options = inputs.engine_options()
    for resolved in inputs.settings.all():
        if resolved.setting.engine:
            options.setdefault(resolved.setting.engine, {})[resolved.setting.name] = resolved.value
            if resolved.setting.secret and resolved.value:
                inputs.execution.recorder.hide(str(resolved.value))
    return options


def _unlisted_cluster(inputs: Inputs) -> tuple[ClusterRequest, ...]:
    """Return the named cluster if its engine cannot list its clusters, so that no search would find it."""
    engine = inputs.execution.plugins.engines.get(inputs.settings.text("engine"))
    if engine and inputs.settings.text("cluster") and not engine.supports(Capability.DISCOVER):
        return (inputs.cluster(),)
    return ()


def _work(inputs: Inputs) -> Work:
    """Build the request for what the settings select: a ``--via`` server, one cluster, or all clusters."""
    from hasteward.cli.cluster_tables import cluster_inputs, cluster_tables
    from hasteward.config.resolve import Origin
    from hasteward_commands.doctor.request import CheckData, DoctorRequest
    from hasteward_commands.doctor.text import doctor
    from hasteward_commands.inference.explanations import no_cluster
    from hasteward_commands.uncovered_data import uncovered_data
    from hasteward_monitoring.url_probe import REMEDY, notify_problems

    text = partial(doctor, quiet=is_quiet(inputs.settings))
    inputs.warn_of_unread_file()
    repository = _repository(inputs)
    name = inputs.settings.text("cluster")
    file = inputs.settings.file
    checks_whole_machine = not name or inputs.settings.resolved("cluster").origin is Origin.FILE
    facts = uncovered_data(inputs) if checks_whole_machine else []
    uncovered = tuple(CheckData("uncovered", "warning", fact.text, fact.next) for fact in facts)
    notify = tuple(CheckData("notify", "warning", problem, REMEDY) for problem in notify_problems(inputs))
    log_jobs = tuple(chain.from_iterable(inputs.execution.plugins.collect("log_jobs", inputs=inputs)))
    if inputs.via is not None:
        clusters = (inputs.cluster(),)
        return Work(
            DoctorRequest(
                repository=repository,
                clusters=clusters,
                kubernetes=False,
                uncovered=uncovered,
                notify=notify,
                log_jobs=log_jobs,
            ),
            text,
        )
    # Without -c, every [clusters.NAME] table is checked. Those with `via` are outside Kubernetes.
    tables = [] if name else list(cluster_tables(file, inputs.execution).values())
    inputs_by_table = {
        table.name: cluster_inputs(table, inputs.execution) for table in tables if not table.problem
    }
    on_hosts = {
        table: table_inputs.cluster()
        for table, table_inputs in inputs_by_table.items()
        if table_inputs.via is not None
    }
    if name and inputs.without_kubernetes:
        message, hint = no_cluster(inputs, name)
        if inputs.settings.text("engine"):
            message = f"where does {name} run?"
            hint = "for this host give --via '', or write via = \"\""
        unknown = (InvalidInput(message, hint=hint),)
        return Work(DoctorRequest(repository=repository, unreachable=unknown, kubernetes=False), text)
    unlisted = _unlisted_cluster(inputs)
    has_kubernetes_cluster = bool(name) or len(inputs_by_table) > len(on_hosts)
    request = DoctorRequest(
        access=inputs.access,
        repository=repository or _policy_repository(inputs),
        namespace="" if inputs.without_kubernetes else inputs.namespace,
        options=_options(inputs),
        clusters=(*on_hosts.values(), *unlisted),
        only=name,
        unreachable=tuple(table.problem for table in tables if table.problem),
        # None: try Kubernetes, but do not insist on a kubeconfig
        kubernetes=True if has_kubernetes_cluster else None,
        uncovered=uncovered,
        notify=notify,
        repositories={host.cluster: _repository(inputs, table) for table, host in on_hosts.items()},
        repository_is_assumed=repository is None,
        log_jobs=log_jobs,
    )
    return Work(request, text)


COMMAND = Command(
    _work,
    "Checks this machine, the repository, the Kubernetes API and the engines. For configured clusters"
    " outside Kubernetes, it checks that they are ready for backup and restore. With --namespace, it also"
    " checks your privileges and the clusters in that namespace. It changes nothing.",
    settings=(ENGINE, NAME, NAMESPACE, VIA, *REPOSITORY),
    exit_codes={ExitCode.DEPENDENCY: "something is missing"},
    needs_repository=False,
    essential=("cluster", "namespace", "backups_path", "config"),
    needs_cluster=False,
    notes={"cluster": "Check only this cluster."},
    data="hasteward_commands.doctor.request:DoctorData",
    examples=("hasteward doctor -n db --backups-path /backups", "hasteward doctor -c wiki"),
)
