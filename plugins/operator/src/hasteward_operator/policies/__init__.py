"""The custom resources of ``clinic.hasteward.prplanit.com``: BackupPolicy and BackupRepository.

`models` defines their fields; ``tools/crds`` generates the CustomResourceDefinitions from it. It imports
pydantic, which is slow, and so does every module here that reads such an object.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Lookup
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import Access, RepositoryRequest


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``get policies``."""
    return (
        CommandSpec(
            "get policies",
            "List the backup policies, and how many clusters each has.",
            f"{__name__}.command:COMMAND",
            section="Schedules and notifications",
            suggest_for=("policies", "get policy"),
        ),
    )


# under another name, because importing the module `repository` would replace the function
@hookimpl(specname="repository")
def declared_repository(location: str) -> Lookup | None:
    """Return a function that reads the BackupRepository ``kubernetes:NAME``; None for other locations."""
    from hasteward_operator.policies.kinds import name_in

    name = name_in(location)
    if name is None:
        return None

    def lookup(kubernetes: Kubernetes, access: Access) -> RepositoryRequest:
        from hasteward_operator.policies.repository import repository_request

        return repository_request(kubernetes, name, access)

    return lookup


@hookimpl
def cluster_repositories(run: Execution, access: Access, cluster: FoundCluster) -> tuple[str, ...]:
    """Return the locations of the repositories in the cluster's BackupPolicy, with the copy targets last."""
    if not cluster.annotation("policy"):
        return ()
    from hasteward_operator.policies.kinds import location_of
    from hasteward_operator.policies.reading import read_policies

    policy = read_policies(run.kubernetes(access)).of(cluster)
    if policy is None or not policy.repositories:
        return ()
    return tuple(location_of(name) for name in (*policy.repositories, *policy.copy_to))
