"""``hasteward copy``."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Verbosity, Work
from hasteward.cli.shared import DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING, TYPE
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.copy.request import CopyData

TO = Setting(
    "to",
    Kind.LIST,
    "Repository to copy to: a configured name, kubernetes:NAME, or a path or URL with the same password. May"
    " be repeated.",
    metavar="REPOSITORY",
    default=(),
    completes="repositories",
)
WITHIN = Setting(
    "within", Kind.TEXT, "Copy only backups newer than this, for example 14d or 1y5m7d2h.", metavar="TIME"
)


def _text(data: CopyData, paint: Paint) -> Iterable[str]:
    """Yield the plan of a dry run, and for each target its error or what it has received."""
    from hasteward.cli.common_text import dry_run
    from hasteward.cli.render.hints import indented_hint
    from hasteward.domain.units import counted, size

    if data.dry_run and data.plan:
        yield from dry_run(data.plan, paint)
    for target in data.targets:
        if target.error:
            yield f"{paint.bad(target.location)}: {target.error.message}"
            yield from indented_hint(target.error.hint)
        elif not data.dry_run or not (target.copied or target.pieces or target.holds):
            copied = f"{len(target.copied)} copied ({size(target.size)} uncompressed)"
            new = [copied] if target.copied else []
            if target.pieces:
                new.append(f"{counted(target.pieces, 'piece')} of saved logs copied")
            if target.holds:
                new.append(f"{counted(target.holds, 'change')} to holds copied")
            existing = f", {target.there} already there" if target.there else ""
            yield f"{paint.good(target.location)}: {', '.join(new) or 'nothing new'}{existing}"


def _work(inputs: Inputs) -> Work:
    """Build the copy request from the command line, validating --to and --within."""
    from hasteward.domain.backups.retention_policy import SPAN, subtract_duration
    from hasteward.domain.snapshots.listing import SnapshotFilter
    from hasteward_commands.copy.request import CopyRequest
    from hasteward_commands.inference.repositories import named_repository

    settings = inputs.settings
    names = settings.items("to")
    if not names:
        raise InvalidInput("--to is required", hint="name the repository to copy to", code="setting.missing")
    kind = settings.text("type")
    within = settings.text("within")
    if not re.fullmatch(SPAN, within):
        text = f"--within: {within!r} is not a duration"
        raise InvalidInput(text, hint="use years, months, days and hours, as in 1y5m7d2h")
    request = CopyRequest(
        inputs.repository(),
        tuple(named_repository(inputs, name) for name in names),
        SnapshotFilter(
            settings.text("engine").lower(),
            settings.text("namespace"),
            settings.text("cluster"),
            "" if kind == "all" else kind,
            clusters=inputs.limits,
        ),
        since=subtract_duration(inputs.execution.begun, within) if within else None,
    )
    return Work(request, _text, verbosity=Verbosity.BRIEF, is_all_well=lambda _data: True)


COMMAND = Command(
    _work,
    "A copy keeps the tags, checksums and restore test results of the original. Backups that are already"
    " copied are skipped, so you can rerun an interrupted copy. Create the target with `hasteward init"
    " --from`, so that copies and direct backups are deduplicated there. Snapshots of type `recovered` are"
    " copied only with `-t recovered`. Saved logs are copied with the backups, and bring the backup that they"
    " start from. Held and imported snapshots are copied at any age, with their holds.",
    settings=(TO, WITHIN, TYPE, ENGINE, NAME, NAMESPACE, DRY_RUN, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.PARTIAL: "one of several repositories did not receive everything",
        ExitCode.REPOSITORY_LOCKED: "a prune is running",
    },
    notes={
        **SELECTING,
        "backups_path": "Repository to copy from: a path, a URL or a configured name.",
    },
    data="hasteward_commands.copy.request:CopyData",
    examples=(
        "hasteward copy --backups-path /backups --to /mnt/usb/backups",
        "hasteward copy -c shop --backups-path /backups --to offsite --within 14d",
    ),
    job=True,
)
