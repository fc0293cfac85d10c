"""``hasteward capture``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Verbosity, Work
from hasteward.cli.shared import CLUSTER, REPOSITORY
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.capture.request import CaptureRequest
    from hasteward_commands.capture.text import capture

    request = CaptureRequest(inputs.cluster(), inputs.repository(), inputs.settings.integer("instance"))
    return Work(request, capture, verbosity=Verbosity.BRIEF)


COMMAND = Command(
    _work,
    "Dumps each member whose server answers, and saves the files of each member whose server is stopped. No"
    " server is stopped or started. The snapshots have the type `diverged` and share one `job` tag, so they"
    " never count as the cluster's backup, and `prune` keeps or removes them together.",
    settings=(*CLUSTER, *REPOSITORY),
    exit_codes={
        **WORK_CODES,
        ExitCode.FAILED: "no member could be captured",
        ExitCode.PARTIAL: "some members are captured, and others are not",
        ExitCode.REPOSITORY_LOCKED: "the repository is locked",
    },
    notes={"instance": "Capture only member N."},
    data="hasteward_commands.capture.request:CaptureData",
    examples=("hasteward capture -c shop -n db --backups-path /backups",),
    essential=("cluster", "namespace", "backups_path", "restic_password_file", "instance", "dry_run"),
)
