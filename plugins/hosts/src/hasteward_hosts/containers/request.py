"""List the containers that are clusters, or could be."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ErrorData
from hasteward.domain.errors import ExitCode
from hasteward_hosts.containers.discovery import Containers, SeenContainer

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.config.file import ConfigFile


@dataclass(frozen=True, slots=True)
class ContainerData(Result):
    """`name` is that of the cluster. `state` is running, stopped, gone, invalid, excluded or unlabelled.
    `error` is why a labelled one cannot be backed up.
    """

    name: str
    container: str
    what: str
    policy: str
    state: str
    error: ErrorData | None


@dataclass(frozen=True, slots=True)
class ContainersData(Result):
    """The containers, by name."""

    containers: tuple[ContainerData, ...]

    @property
    def status(self) -> ExitCode:
        """UNHEALTHY if a container has an error, otherwise OK."""
        return ExitCode.UNHEALTHY if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors of the containers."""
        return tuple(container.error for container in self.containers if container.error)


@dataclass(frozen=True, slots=True)
class ContainersRequest:
    """List the containers of the program that the environment or `file` names."""

    command: ClassVar[str] = "get containers"
    file: ConfigFile

    def perform(self, run: Execution) -> ContainersData:
        """Return the labelled containers, those that have gone, and unlabelled databases."""
        return ContainersData(tuple(map(_container_data, Containers(self.file, run).seen())))


def _container_data(seen: SeenContainer) -> ContainerData:
    policy, problem = (seen.table.policy, seen.table.problem) if seen.table else ("", None)
    error = error_data(problem) if problem else None
    return ContainerData(seen.name, seen.container, seen.what, policy, seen.state, error)
