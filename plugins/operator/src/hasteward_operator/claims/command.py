"""``hasteward worker``."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_operator.claims.worker import WorkerData


def _text(data: WorkerData, _paint: Paint) -> Iterable[str]:
    """Yield the result of the worker's last command as JSON, for the pod's log."""
    from hasteward.app.output.document import dumps

    if data.result:
        yield from dumps(data.result, indent=2).splitlines()


def _work(_inputs: Inputs) -> Work:
    """Build the request of ``hasteward worker``. Raise InvalidInput outside a Job."""
    from hasteward.cli.termination_message import VARIABLE
    from hasteward_operator.claims.worker import WorkerRequest

    if VARIABLE not in os.environ:
        raise InvalidInput(
            "this is the command of a Job, and does nothing elsewhere",
            hint="run the command that you need with --backups-path kubernetes:NAME",
            code="claim.no_job",
        )
    return Work(WorkerRequest(), _text)


COMMAND = Command(
    _work,
    "Do not run this command yourself. If a repository is on a PVC, hasteward on your workstation starts a"
    " worker Job and follows its output. If the workstation disconnects, the worker finishes the work that"
    " you confirmed, prints the result, and exits with its status.",
    exit_codes={
        ExitCode.INVALID: "the command was not started by a worker Job",
        ExitCode.DEPENDENCY: "no workstation has connected",
    },
    data="hasteward_operator.claims.worker:WorkerData",
    examples=("hasteward worker", "hasteward worker --log-format json"),
    shows_waits=False,
)
