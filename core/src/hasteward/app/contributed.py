"""Run a command that a plugin contributes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.app.document import Result
from hasteward.app.results import ClusterData, PlanData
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
        """Call it, and check what it returns."""
        cluster = self.cluster.cluster
        with run.leased(self.cluster) as context:
            given = CommandContext(context, cluster, lambda: run.repository(self.repository()), self.output)
            outcome = self.function(given)
        if not isinstance(outcome, CommandOutcome):
            raise InvalidInput(
                f"the command {self.command!r} of a plugin returned {type(outcome).__name__}, not"
                " CommandOutcome",
                code="plugin.command",
            )
        about, details = ClusterData.of(cluster), dict(outcome.details)
        return ContributedData(about, outcome.text, details, run.dry_run, run.plan, outcome.status)
