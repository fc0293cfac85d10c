"""``hasteward keep``."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Verbosity, Work
from hasteward.cli.shared import DRY_RUN, ENGINE, NAME, NAMESPACE, PART, REPOSITORY, SNAPSHOT, VIA
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion

if TYPE_CHECKING:
    from datetime import datetime

    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.keep.request import KeepData

_OPTIONS = (
    per_run("label", Kind.TEXT, "Why the backup is held. `get backups` and `prune` show it.", metavar="TEXT"),
    per_run(
        "until",
        Kind.TEXT,
        "End the hold after this day or at this time: 2031-06-30, '2031-06-30 14:00'. Without it, the hold"
        " lasts until it is released.",
        metavar="DATE",
    ),
    per_run("release", Kind.BOOLEAN, "End the holds of --snapshot, or the hold with --label."),
)
#: in characters; every listing of the repository reads the label
_LONGEST_LABEL = 200
#: Unicode's categories of control characters, line breaks, and bytes that are not text
_UNPRINTABLE = frozenset({"Cc", "Zl", "Zp", "Cs"})


def _label(inputs: Inputs) -> str:
    """Return ``--label`` in one normal form, so that it matches however its accents are typed."""
    label = unicodedata.normalize("NFC", inputs.settings.text("label")).strip()
    is_printable = _UNPRINTABLE.isdisjoint(map(unicodedata.category, label))
    if inputs.typed("label") and not (is_printable and 0 < len(label) <= _LONGEST_LABEL):
        raise InvalidInput(
            f"--label must be one line of 1 to {_LONGEST_LABEL} characters",
            hint="write it as in --label 'before upgrade'",
            code="setting.invalid",
        )
    return label


def _until(inputs: Inputs) -> datetime | None:
    """Return the time of ``--until``. A day without a time lasts to its end."""
    from hasteward.domain.moment import format_moment, parse_time
    from hasteward.domain.zone import zone_by_name

    if not inputs.typed("until"):
        return None
    text = inputs.settings.text("until").strip()
    now = inputs.execution.clock.now()
    forms = "write 2031-06-30 or '2031-06-30 14:00'; a zone is UTC, +01:00 or Europe/Berlin"
    if re.fullmatch(r"\d{4}-\d\d-\d\d|today|yesterday", text):
        text += " 23:59:59"
    until = parse_time(text, now, zone_by_name(inputs.time_zone), "--until", forms)
    if until <= now:
        raise InvalidInput(
            f"--until: {format_moment(until)} has passed",
            hint="give a later date; to end a hold now, use --release",
            code="time.invalid",
        )
    return until


def _text(data: KeepData, paint: Paint) -> Iterable[str]:
    """Yield what has become of the backup."""
    from hasteward.cli.render.units import moment
    from hasteward_commands.hold_output import holds_text

    backup = f"{data.snapshot[:8]} of {data.cluster.namespace}/{data.cluster.name} from {moment(data.time)}"
    if data.dry_run:
        change = f"released from {holds_text(data.released)}" if data.released else "held"
        remaining = f"; its holds would be {holds_text(data.holds)}" if data.holds else ""
        yield f"Dry run: nothing was changed; {backup} would be {change}{remaining}."
    elif data.released:
        yield f"{paint.good('Released')} {backup}: {holds_text(data.released)}"
        yield f"  still held: {holds_text(data.holds)}" if data.holds else "  the next prune may remove it"
    elif data.holds:
        yield f"{paint.good('Held')} {backup}: {holds_text(data.holds)}"
    else:
        yield f"{backup} is not held; nothing was changed."


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.keep.request import KeepRequest, ReleaseRequest
    from hasteward_commands.latest_backup import snapshot_filter

    settings = inputs.settings
    label = _label(inputs)
    snapshot = settings.text("snapshot")
    if not settings.flag("release"):
        if not label:
            raise InvalidInput(
                "--label is required", hint="say why, as in --label 'before upgrade'", code="setting.missing"
            )
        request = KeepRequest(inputs.repository(), snapshot_filter(inputs), snapshot, label, _until(inputs))
        return Work(request, _text, verbosity=Verbosity.BRIEF)
    if inputs.typed("until"):
        raise InvalidInput(
            "--release and --until exclude each other",
            hint="to move the end of a hold, give its --label and the new --until",
            code="setting.conflict",
        )
    if not inputs.typed("snapshot"):
        snapshot = ""
    if not (snapshot or label):
        raise InvalidInput(
            "--release needs --snapshot or --label",
            hint=Hint("the column HELD shows the labels: ", Suggestion("get backups")),
            code="setting.missing",
        )
    release = ReleaseRequest(inputs.repository(), snapshot_filter(inputs), snapshot, label)
    return Work(release, _text, verbosity=Verbosity.BRIEF)


COMMAND = Command(
    _work,
    "No prune removes a held backup, whatever its retention. `copy` carries the backup, its holds and their"
    " release to other repositories. A backup can have several labels; giving one again replaces its date."
    " Saved logs are not held. An imported snapshot is held from the start. The command only adds a record,"
    " so it works in an append-only repository.",
    settings=(SNAPSHOT, *_OPTIONS, *PART, ENGINE, NAME, NAMESPACE, VIA, DRY_RUN, *REPOSITORY),
    exit_codes={**STORE_CODES, ExitCode.REPOSITORY_LOCKED: "a prune is running, or may be"},
    notes={**SELECTING, "database": "`latest` is the newest backup with this database. All of it is held."},
    needs_cluster=False,
    backups_only=True,
    data="hasteward_commands.keep.request:KeepData",
    examples=(
        "hasteward keep -c shop --label 'before upgrade'",
        "hasteward keep --snapshot 4f2a9c1e --label 'year end' --until 2031-06-30",
        "hasteward keep --release --label 'before upgrade'",
    ),
    essential=("cluster", "backups_path", "snapshot", "label", "until", "release", "dry_run"),
)
