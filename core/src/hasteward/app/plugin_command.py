"""Run a command that a plugin contributes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData, PlanData
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.ports.command import CommandContext, CommandOutcome
from hasteward.ports.request import ClusterRequest, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class ContributedData(Result):
    """The result of a plugin's command: lines of `text`, and `details` that the plugin defines.

    `plan` is the last plan that was shown.
    """

    cluster: ClusterData
    text: tuple[str, ...]
    details: dict[str, Any]
    dry_run: bool
    plan: PlanData | None
    exit_code: ExitCode = ExitCode.OK

    @property
    def status(self) -> ExitCode:
        """The status that the plugin has chosen."""
        return self.exit_code


@dataclass(frozen=True, slots=True)
class ContributedRequest:
    """Call a plugin's function. The cluster's Lease is taken when its first plan is approved."""

    command: str
    function: Callable[[CommandContext], object]
    cluster: ClusterRequest
    repository: Callable[[], RepositoryRequest]
    output: str

    def perform(self, run: Execution) -> ContributedData:
        """Call the plugin's function. Raises InvalidInput unless it returns a `CommandOutcome`."""
        cluster = self.cluster.cluster
        with run.leased(self.cluster) as context:
            command_context = CommandContext(
                context, cluster, lambda: run.repository(self.repository()), self.output
            )
            outcome = self.function(command_context)
        if not isinstance(outcome, CommandOutcome):
            raise InvalidInput(
                f"the command {self.command!r} of a plugin returned {type(outcome).__name__}, not"
                " CommandOutcome",
                hint="install the plugin again, or tell its author",
                code="plugin.command",
            )
        return ContributedData(
            cluster=ClusterData.of(cluster),
            text=outcome.text,
            details=dict(outcome.details),
            dry_run=run.dry_run,
            plan=run.plan,
            exit_code=outcome.status,
        )
