"""``hasteward copy``."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING, TYPE
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.builtin.copy.request import CopyData
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint

TO = Setting(
    "to",
    Kind.LIST,
    "Repository to copy to: a NAME of the configuration file, kubernetes:NAME, or a path or URL with the same"
    " password. May be given several times.",
    metavar="REPOSITORY",
    default=(),
)
WITHIN = Setting(
    "within", Kind.TEXT, "Only backups of this last period, for example 14d or 1y5m7d2h.", metavar="TIME"
)


def _text(data: CopyData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.human import dry_run
    from hasteward.cli.render.hints import indented_hint
    from hasteward.domain.units import size

    if data.dry_run and data.plan:
        yield from dry_run(data.plan, paint)
    for one in data.targets:
        if one.error:
            yield f"{paint.bad(one.location)}: {one.error.message}"
            yield from indented_hint(one.error.hint)
        elif not data.dry_run or not one.copied:
            new = f"{len(one.copied)} copied ({size(one.size)})" if one.copied else "nothing new"
            yield f"{paint.good(one.location)}: {new}" + (f", {one.there} already there" if one.there else "")


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.copy.request import CopyRequest
    from hasteward.cli.repositories import named_repository
    from hasteward.domain.retention_policy import SPAN, before
    from hasteward.domain.snapshot import SnapshotFilter

    chosen = inputs.settings
    names = chosen.items("to")
    if not names:
        raise InvalidInput("--to is required", hint="name the repository to copy to", code="setting.missing")
    kind, within = chosen.text("type"), chosen.text("within")
    if not re.fullmatch(SPAN, within):
        text = f"--within: {within!r} is not a duration"
        raise InvalidInput(text, hint="use years, months, days and hours, as in 1y5m7d2h")
    request = CopyRequest(
        inputs.repository(),
        tuple(named_repository(inputs, name) for name in names),
        SnapshotFilter(
            chosen.text("engine").lower(),
            chosen.text("namespace"),
            chosen.text("cluster"),
            "" if kind == "all" else kind,
            clusters=inputs.limits,
        ),
        since=before(inputs.execution.begun, within) if within else None,
    )
    return Work(request, _text)


COMMAND = Command(
    _work,
    "Backups are copied with their tags, manifests and verdicts, so a copy is as proven and verified as the"
    " original. Existing copies are skipped, so the next run completes one that was killed. Create the other"
    " repository with `hasteward init --from`, so that copies and backups in it share their data."
    " Recovered snapshots are copied only with `-t recovered`.",
    settings=(TO, WITHIN, TYPE, ENGINE, NAME, NAMESPACE, DRY_RUN, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.PARTIAL: "one of several repositories did not receive everything",
        ExitCode.REPOSITORY_LOCKED: "a prune is running",
    },
    notes={
        **SELECTING,
        "backups_path": "Restic repository to copy from: a path or a URL.",
    },
    data="hasteward.builtin.copy.request:CopyData",
    examples=(
        "hasteward copy --backups-path /backups --to /mnt/usb/backups",
        "hasteward copy -c shop --backups-path /backups --to offsite --within 14d",
    ),
    job=True,
)
