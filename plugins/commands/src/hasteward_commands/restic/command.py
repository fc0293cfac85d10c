"""``hasteward restic``."""

from __future__ import annotations

from typing import TYPE_CHECKING, NoReturn, cast

from hasteward.cli.command import Argument, Command
from hasteward.cli.shared import REPOSITORY
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_restic.repository import ResticRepository

#: Restic has the first three as flags of its own, and nothing here watches it for a stall.
_LEFT_TO_RESTIC = {"limit_upload", "limit_download", "retry_lock", "stall_timeout"}
_OWN_FLAGS = {
    **{setting.flag: setting.flag for setting in REPOSITORY if setting.name not in _LEFT_TO_RESTIC},
    "--config": "--config",
    # Restic's spellings. If they were passed on, another repository would get this one's credentials.
    "-r": "--backups-path",
    "--repo": "--backups-path",
    "-p": "--restic-password-file",
    "--password-file": "--restic-password-file",
    "--password-command": "--restic-password-command",
}


def _run(inputs: Inputs) -> NoReturn:
    from hasteward.app.world import require_in_reach
    from hasteward_commands.restic.rules import can_delete, needs_repository
    from hasteward_restic.handover import hand_over, hand_over_without_repository

    arguments = inputs.words("args")
    if not needs_repository(arguments):
        hand_over_without_repository(arguments)
    run = inputs.execution
    request = inputs.repository()
    require_in_reach(request)
    # It is not opened first, because people need restic most for a repository that does not open.
    repository = run.world.repository(request, run.secret(request.password, request.access))
    if can_delete(arguments):
        run.warn(
            "restic.bypass",
            "this restic command can delete data or locks; it bypasses hasteward's retention, and its"
            " protection of running backups",
        )
    hand_over(cast("ResticRepository", repository).launcher, arguments)


COMMAND = Command(
    _run,
    "It uses the same restic as every other command, and by default the repository of the configuration file."
    " All words except the options below go to restic, and so does everything after `--`. Input, output and"
    " exit status are restic's own. A command that can delete data or locks prints a warning first.",
    settings=REPOSITORY,
    arguments=(Argument("args", several=True),),
    own_flags=_OWN_FLAGS,
    repository_on_demand=True,
    exit_codes={
        ExitCode.INVALID: "a value is invalid, the repository is on a PVC, or restic could not read a file",
        ExitCode.DEPENDENCY: "restic is missing",
        ExitCode.NO_REPOSITORY: "no repository",
        ExitCode.REPOSITORY_LOCKED: "the repository is locked",
        ExitCode.WRONG_PASSWORD: "wrong password",
        ExitCode.REFUSED: "the repository's volume is not mounted",
    },
    essential=("backups_path", "restic_password_file"),
    examples=(
        "hasteward restic snapshots",
        "hasteward restic --backups-path offsite stats --mode raw-data",
        "hasteward restic help forget",
    ),
    shows_waits=False,
)
