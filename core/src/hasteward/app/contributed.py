"""Run a command that a plugin contributes."""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.app.document import Shape
from hasteward.app.results import ClusterData, PlanData
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.ports.request import ClusterRequest, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.hookspecs import CommandSpec


@dataclass(frozen=True, slots=True)
class ContributedData(Shape):
    """The result of a plugin's command: lines of `text`, and `details` that the plugin defines.

    `plan` is the last plan that was shown.
    """

    cluster: ClusterData
    text: tuple[str, ...]
    details: dict[str, Any]
    dry_run: bool
    plan: PlanData | None


def function_of(spec: CommandSpec) -> Callable[[Any], Any]:
    """Import the function of the command."""
    module, _, name = spec.target.partition(":")
    try:
        function: Callable[[Any], Any] = getattr(importlib.import_module(module), name)
    except (ImportError, AttributeError) as error:
        raise InvalidInput(
            f"the command {spec.name!r} of a plugin cannot be loaded: {error}", code="plugin.command"
        ) from error
    return function


def perform(
    run: Execution,
    spec: CommandSpec,
    request: ClusterRequest,
    repository: Callable[[], RepositoryRequest],
    output: str,
) -> tuple[ContributedData, ExitCode]:
    """Run a command that takes a context. The Lease is taken when its first plan is approved."""
    function, cluster = function_of(spec), request.cluster
    run.engine(request)

    from hasteward.pipelines.leased import leased_on_approval
    from hasteward.ports.command import CommandContext, CommandOutcome

    with contextlib.ExitStack() as stack:
        context = leased_on_approval(run.context(request), cluster, stack)
        outcome = function(CommandContext(context, cluster, lambda: run.repository(repository()), output))
    if not isinstance(outcome, CommandOutcome):
        raise InvalidInput(
            f"the command {spec.name!r} of a plugin returned {type(outcome).__name__}, not CommandOutcome",
            code="plugin.command",
        )
    data = ContributedData(
        cluster=ClusterData.of(cluster),
        text=outcome.text,
        details=dict(outcome.details),
        dry_run=run.dry_run,
        plan=run.recorder.plan,
    )
    return data, outcome.status
