"""``hasteward init``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, FORCE, NAME, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

FROM = per_run(
    "from",
    Kind.TEXT,
    "Take the chunker parameters from this repository, so that copied backups are deduplicated. Give a"
    " configured name, kubernetes:NAME, a path or a URL.",
    metavar="REPOSITORY",
    completes="repositories",
)
IF_MISSING = per_run(
    "if_missing",
    Kind.BOOLEAN,
    "Succeed if the repository already exists and the password opens it. A repository that has disappeared"
    " is not recreated.",
)


def _work(inputs: Inputs) -> Work:
    """Return the request for `init`, with the function that prints its result.

    If the operator has recorded the repository's id (`expected_ids`), a new repository would be refused.
    `ReplaceRepository` therefore also makes the BackupRepository accept the new id.
    """
    from hasteward_commands.inference.repositories import named_repository
    from hasteward_commands.init.replacement import ReplaceRepository
    from hasteward_commands.init.request import InitRequest
    from hasteward_commands.init.text import init

    name = inputs.settings.text("from")
    like = named_repository(inputs, name) if name else None
    request = InitRequest(
        inputs.repository(),
        force=inputs.settings.flag("force"),
        like=like,
        if_missing=inputs.settings.flag("if_missing"),
    )
    # A deployment runs --if-missing at every sync; only a person may replace a repository.
    is_deliberate = request.force or not request.if_missing
    if request.repository.expected_ids and is_deliberate:
        return Work(ReplaceRepository(request), init)
    return Work(request, init)


COMMAND = Command(
    _work,
    "Only `init` and `config init` create repositories, so a mistyped path in another command is an error."
    " If this location had another repository before, `init` refuses, because its volume may not be mounted.",
    settings=(FROM, IF_MISSING, DRY_RUN, FORCE, NAME, *REPOSITORY),
    exit_codes={
        **{code: text for code, text in STORE_CODES.items() if code is not ExitCode.NO_REPOSITORY},
        ExitCode.INVALID: "a value is invalid, or the repository exists",
    },
    notes={
        "force": "Forget the repository that was at this location before. Create a new repository, or accept"
        " the one that is there now.",
        "cluster": "Create the repository that this configured cluster uses.",
    },
    data="hasteward_commands.init.request:InitData",
    examples=(
        "hasteward init --backups-path /backups",
        "hasteward init --backups-path /mnt/usb/backups --from /backups",
    ),
    essential=("backups_path", "restic_password_file", "credentials_file", "from", "if_missing", "force"),
)
