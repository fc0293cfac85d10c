"""The operator: carries out the BackupPolicies of all clusters.

Everything that it does to a database is a request to `app`, the same as that of a command. Its own decisions
(what is due, what may run at the same time, when a cluster is repaired) depend only on what it has read.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from hasteward.app.execution import Execution
    from hasteward.domain.backups.retention_policy import ConfiguredRetention
    from hasteward.ports.context import Reporter
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.request import Access, ClusterRequest
    from hasteward_commands.repositories.results import NamedRepository
    from hasteward_monitoring.promises import Promises


@hookimpl
def restore_guard(run: Execution, cluster: ClusterRequest, owner: str) -> Callable[[], None] | None:
    """Return the guard that lets the DatabaseRestore `owner` run only once; None without an owner.

    The restore calls the guard before it changes live data. It raises Refused if another run came first.
    """
    if not owner:
        return None
    from hasteward_operator.restore_lock import RestoreObject

    target = RestoreObject(run.kubernetes(cluster.access), run.run.id, cluster.cluster.namespace, owner)
    if not run.dry_run:
        # refuse early if the object is taken, finished or gone
        target.read()
    return target.take


@hookimpl
def restore_reporter(run: Execution, cluster: ClusterRequest, owner: str) -> Reporter | None:
    """Return the reporter that shows the run's waits in the status of the DatabaseRestore `owner`."""
    if not owner or run.dry_run:
        return None
    from hasteward_operator.restore_waits import WaitReporter

    return WaitReporter(run.kubernetes(cluster.access), cluster.cluster.namespace, owner, run.recorder.clean)


# under another name, because importing the module `repositories` would replace the function
@hookimpl(specname="repositories")
def backup_repositories(run: Execution, access: Access) -> tuple[NamedRepository, ...]:
    """Return the BackupRepositories; none if their CRD is missing or the user may not list them."""
    from hasteward.domain.errors import HastewardError
    from hasteward.ports.kubernetes import ApiForbidden, ApiNotFound
    from hasteward_operator.policies.kinds import REPOSITORIES

    if run.plugins.is_missing("policies"):
        return ()
    kubernetes = run.kubernetes(access)
    bodies = []
    try:
        bodies = kubernetes.list(REPOSITORIES, "")
    except HastewardError as error:
        error.message = f"no BackupRepository is shown: {error.message}"
        if not isinstance(error, ApiNotFound | ApiForbidden):
            raise
        run.recorder.detail(error.message)
    if not bodies:
        return ()  # without importing pydantic
    from hasteward_operator.policies.repository import named_repository

    return tuple(named_repository(body, kubernetes, access) for body in bodies)


@hookimpl
def promises(run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
    """Return what the BackupPolicies promise for these clusters."""
    from hasteward_operator.policies.assessment import promises_of

    return promises_of(run, access, clusters)


@hookimpl
def cluster_retention(
    run: Execution, access: Access, clusters: Callable[[], Sequence[FoundCluster]], by_policy: bool
) -> tuple[ConfiguredRetention, ...]:
    """Return the retention that the BackupPolicies and the clusters' annotations configure.

    A prune uses it to decide which backups to keep. `clusters` lists the clusters when it is called, and
    `by_policy` is the prune's ``--by-policy``.
    """
    if run.plugins.is_missing("policies"):
        return ()
    from hasteward_operator.policies.retention import retentions

    return tuple(retentions(run, access, clusters, by_policy=by_policy))


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``hasteward serve``."""
    return (
        CommandSpec(
            "serve",
            "Run the operator.",
            f"{__name__}.command:COMMAND",
            section="Schedules and notifications",
            mode="",
        ),
    )
