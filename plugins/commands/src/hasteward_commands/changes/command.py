"""``hasteward get changes``."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import REPOSITORY, SNAPSHOT
from hasteward.cli.shared.selection import SHARE
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward_commands.kept.command import GET as GET_KEPT
from hasteward_commands.kept.command import SERVER_SETTINGS

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.ports.request import RepositoryRequest
    from hasteward_commands.changes.request import ChangesData, ChangesRequest

_SINCE = per_run("since", Kind.TEXT, "List changes after this time.", default="24 hours ago", metavar="TIME")
_MIN_ROWS = per_run(
    "min_rows",
    Kind.INTEGER,
    "List updates and deletions of at least this many rows.",
    default=1000,
    metavar="N",
)


def _text(request: ChangesRequest, data: ChangesData, _paint: Paint) -> Iterable[str]:
    from hasteward.cli.common_text import flags
    from hasteward.cli.render.units import moment

    if data.changes:
        yield from _table(data)
    else:
        yield f"The logs show no such change since {moment(data.since)}. --since and --min-rows find more."
    if earlier := data.earlier:
        limits = Flags(since=moment(data.since), min_rows=request.rows)
        yield f"Earlier saved logs end at {moment(earlier.until)}. To list their changes too:"
        yield Hint(
            "next: ", Suggestion("get changes", flags(data.cluster), Flags(snapshot=earlier.snapshot), limits)
        )


def _table(data: ChangesData) -> Iterable[str]:
    from hasteward.cli.common_text import flags
    from hasteward.cli.render.units import moment, table

    rows = [
        (change.id, moment(change.time), change.action, change.subject, str(change.rows or "?"))
        for change in data.changes
    ]
    yield from table(("ID", "TIME", "CHANGE", "OF", "ROWS"), rows, right=("ROWS",))
    is_last = data.target == data.changes[-1]
    if not is_last:
        yield "The moment before the last one cannot be restored: the logs continue no backup before it."
    if data.target is None:
        yield Hint("next: ", Suggestion("get backups", flags(data.cluster)))
        return
    which = "the last one" if is_last else f"{data.target.id} of {moment(data.target.time)}"
    yield f"To see how the moment before {which} is restored (--database and --table restore less):"
    target = Flags(before=data.target.id, snapshot=data.snapshot or None)
    yield Hint("next: ", Suggestion("restore", flags(data.cluster), target, dry_run=True))


def _repository(inputs: Inputs) -> RepositoryRequest | None:
    """Return the repository, or None without one or its password: the server's own logs need neither."""
    try:
        return inputs.repository()
    except InvalidInput:
        return None


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.changes.request import ChangesRequest

    rows = inputs.settings.integer(_MIN_ROWS.name) or 1
    snapshot = inputs.settings.text(SNAPSHOT.name)
    request = ChangesRequest(
        inputs.selected_cluster(),
        inputs.moment(_SINCE.name),
        rows,
        _repository(inputs),
        snapshot="" if snapshot == SNAPSHOT.default else snapshot,
    )
    return Work(request, partial(_text, request))


COMMAND = Command(
    _work,
    "Reads the WAL or binlog, and lists the transactions that dropped or truncated something or changed many"
    " rows. Row contents are never shown. To restore the state just before a transaction, run `hasteward"
    " restore --before ID`.",
    settings=(_SINCE, _MIN_ROWS, SNAPSHOT, *SERVER_SETTINGS, *SHARE, *REPOSITORY),
    exit_codes={
        **GET_KEPT.exit_codes,
        ExitCode.REFUSED: "the WAL or binlog is not available or cannot be read",
    },
    needs_repository=False,
    notes={
        "backups_path": "Repository with saved logs, which are read if the server no longer has them.",
        "snapshot": "Read the saved logs that continue this backup, as those from before a break.",
    },
    data="hasteward_commands.changes.request:ChangesData",
    examples=("hasteward get changes -c wiki", "hasteward get changes -c wiki --since 14:00 --min-rows 50"),
    essential=("cluster", "namespace", "since", "min_rows"),
)
