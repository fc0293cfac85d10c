"""The `Command` for a function that asks for a `CommandContext`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from hasteward.cli.command import WORK_CODES, Command, Work
from hasteward.cli.shared import CLUSTER, REPOSITORY, YES

if TYPE_CHECKING:
    from hasteward.app.plugin_command import ContributedData
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.hookspecs import CommandSpec
    from hasteward.ports.request import RepositoryRequest


def with_context(spec: CommandSpec, function: Callable[[], Any]) -> Command:
    """Wrap a plugin's function, which takes a `CommandContext`, as a command on one cluster.

    `function` imports and returns the plugin's function. It is called only when the command runs.
    """

    def work(inputs: Inputs) -> Work:
        from hasteward.app.plugin_command import ContributedRequest
        from hasteward.cli.policy_repository import find_policy

        def repository() -> RepositoryRequest:
            policy = find_policy(inputs)
            return policy.repository(inputs) if policy else inputs.repository()

        output = inputs.settings.text("output")
        return Work(ContributedRequest(spec.name, function(), inputs.cluster(), repository, output), _text)

    settings = (YES, *CLUSTER, *REPOSITORY)
    return Command(work, spec.details, settings, WORK_CODES, needs_repository=False, examples=spec.examples)


def _text(data: ContributedData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.common_text import dry_run

    if data.dry_run:
        yield from dry_run(data.plan, paint)
    yield from data.text
