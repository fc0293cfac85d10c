"""``hasteward recover``."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_s3.request import RecoverData

TO = per_run(
    "to",
    Kind.TEXT,
    "Undo deletions and overwrites after this time, for example 2026-12-20T03:00 (UTC, unless it has an"
    " offset).",
    metavar="TIME",
)
_MAY_MEAN_RESTORE = Hint(
    "`recover` only undeletes a repository's files in S3\n"
    "to get a database or files back, use `restore`, or `restore --at TIME` for a point in time\n",
    Suggestion("restore", help=True),
)


def _text(data: RecoverData, paint: Paint) -> Iterable[str]:
    """Yield the text output of ``recover``: how many files were restored, and which were hidden."""
    from hasteward.domain.units import counted

    if not data.files and not data.hidden:
        yield "No file was deleted or overwritten since then"
        return
    if data.files:
        files = counted(data.files, "file")
        yield f"{files} would be restored" if data.dry_run else paint.good(f"Restored {files}")
    for name in data.hidden:
        yield f"{name} {'would be' if data.dry_run else 'is'} hidden, because restic cannot read it"
    if not data.dry_run:
        yield Hint("next: ", Suggestion("check"))


def _parse_time(text: str) -> datetime:
    """Parse the value of --to. A time without an offset is in UTC."""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise InvalidInput(
            f"--to: {text!r} is not a time", hint="for example --to 2026-12-20T03:00"
        ) from None
    return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)


def _work(inputs: Inputs) -> Work:
    from hasteward_s3.request import RecoverRequest

    try:
        when = _parse_time(inputs.settings.required("to"))
    except InvalidInput as error:
        error.hint = Hint.of_lines([error.hint, _MAY_MEAN_RESTORE])
        raise
    return Work(RecoverRequest(inputs.repository(), when), _text)


COMMAND = Command(
    _work,
    "This command restores no database. For point-in-time recovery (PITR), use `hasteward restore --at"
    " TIME`.\n\n"
    "`recover` brings back repository files that were deleted or overwritten, for example by ransomware."
    " Newer files and backups are kept, but files that restic cannot read are hidden. You need the bucket"
    " administrator's credentials. `hasteward get file` lists the S3 policy for them.",
    settings=(TO, DRY_RUN, *REPOSITORY),
    exit_codes={
        code: text
        for code, text in STORE_CODES.items()
        if code not in {ExitCode.NO_REPOSITORY, ExitCode.WRONG_PASSWORD}
    },
    data="hasteward_s3.request:RecoverData",
    examples=(
        "hasteward recover --backups-path offsite --to 2026-12-20T03:00 --dry-run",
        "hasteward recover --backups-path offsite --to 2026-12-20T03:00+01:00",
    ),
    usage_hint=_MAY_MEAN_RESTORE,
    essential=("backups_path", "credentials_file", "to", "dry_run"),
)
