"""``hasteward mount``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Argument, Command, Work
from hasteward.cli.shared import REPOSITORY
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.mount.request import MountData


def _text(data: MountData, _paint: Paint) -> Iterable[str]:
    yield f"{data.directory} is unmounted."


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.mount.request import MountRequest

    return Work(MountRequest(inputs.repository(), inputs.word("directory")), _text)


COMMAND = Command(
    _work,
    "The mount is read-only and lasts until you press Ctrl-C. It needs FUSE. Each backup appears as a file"
    " or a directory tree. Unlike `hasteward export`, the mount does not compare the backup's checksums.",
    settings=REPOSITORY,
    arguments=(Argument("directory"),),
    exit_codes={
        **STORE_CODES,
        ExitCode.INVALID: "a value is invalid, or the directory is not empty",
        ExitCode.DEPENDENCY: "FUSE or restic is missing, or the repository cannot be reached",
    },
    data="hasteward_commands.mount.request:MountData",
    examples=(
        "hasteward mount /mnt/backups --backups-path /backups",
        "hasteward mount /mnt/backups --backups-path offsite",
    ),
    shows_waits=False,
)
