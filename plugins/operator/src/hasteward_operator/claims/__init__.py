"""Use a repository on a PersistentVolumeClaim from a machine that has not mounted it.

The command builds its request on the user's machine, as always. `job` starts a Job that mounts the PVC, and
`worker` is the process in it. On the user's machine, `follower` sends the request to the worker and shows
what it reports, as if the run were local.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest, Worker


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``hasteward worker``."""
    return (
        CommandSpec(
            "worker",
            "Run a command in a Job that mounts a repository's PVC.",
            f"{__name__}.command:COMMAND",
            section="Internal",
            internal=True,
        ),
    )


# under another name, because importing the module `worker` would replace the function
@hookimpl(specname="worker")
def worker_in_a_job(run: Execution, repositories: tuple[RepositoryRequest, ...]) -> Worker:
    """Return a worker that runs requests in a Job in the operator's namespace, where the PVCs are mounted."""
    from hasteward_operator.claims.follower import Follower

    return Follower(run, repositories)
