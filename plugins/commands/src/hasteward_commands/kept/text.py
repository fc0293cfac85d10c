"""The text output of ``get kept`` and ``discard``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run
from hasteward.cli.paint import Paint
from hasteward.cli.render.units import table
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import short_age, size
from hasteward_kit.domain.kept_data import KeptKind

if TYPE_CHECKING:
    from hasteward.ports.request import ClusterRequest
    from hasteward_commands.kept.request import DiscardData, KeptListData, KeptRow


def listing(
    data: KeptListData, paint: Paint, *, cluster: ClusterRequest, can_undo: bool = True
) -> Iterable[str]:
    """Yield a table of the kept data, and the commands that remove it or resolve an unfinished restore.

    An engine that cannot undo a restore may have its pre-restore copies in the repository.
    """
    if not data.kept and not can_undo:
        yield "Restores have left nothing in the server. To list the pre-restore copies in the repository:"
        yield Hint("next: ", Suggestion("get backups", type="recovered"))
        return
    if not data.kept:
        yield "There are no pre-restore copies."
        return
    yield from table(("NAME", "OF", "KIND", "RUN", "AGE", "SIZE"), [*map(_cells, data.kept)], right=("SIZE",))
    incomplete = [row for row in data.kept if row.kind is KeptKind.INCOMPLETE]
    for row in incomplete:
        yield paint.warn(f"The restore of {row.name} has not ended. To finish it, run that restore again.")
        # Without the run's id, `undo` might undo a later restore of other data.
        if row.run and can_undo:
            yield "To undo it:"
            yield Hint("next: ", cluster.command("undo", row.run))
        yield "Only if you have completed the data by hand:"
        yield Hint("next: ", cluster.command("discard", "--mark", row.name))
    for row in data.kept:
        if row.caution:
            yield f"{row.name} is discarded only if you name it: {row.caution}."
        if row.way_back:
            yield f"To replace all live data by {row.name}, without keeping it:"
            yield Hint("next: ", row.way_back)
    if len(incomplete) < len(data.kept):
        yield "To free the space:"
        yield Hint("next: ", cluster.command("discard"))


def _cells(row: KeptRow) -> tuple[str, ...]:
    since = "?" if row.age_seconds is None else short_age(row.age_seconds)
    return row.name, row.of, row.kind, row.run or "?", since, size(row.size)


def discarded(data: DiscardData, paint: Paint, *, cluster: ClusterRequest) -> Iterable[str]:
    """Yield what was discarded and what was skipped, or the plan of a dry run."""
    if not data.kept:
        yield "There is nothing to discard."
    elif data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
    else:
        for row in data.kept:
            # for an unfinished restore, only the "incomplete" mark was removed, not the data
            is_mark = row.kind is KeptKind.INCOMPLETE
            description = f"the mark of {row.name}" if is_mark else f"{row.name} ({size(row.size)})"
            yield f"{paint.good('Discarded')} {description}"
        for skipped in data.skipped:
            yield f"{paint.warn('Skipped')} {skipped.name}: {skipped.reason}"
        if data.skipped:
            names = [skipped.name for skipped in data.skipped]
            yield "Stop what uses it, and save what you need from it. To remove it anyway:"
            yield Hint("next: ", cluster.command("discard", *names, "--force"))
