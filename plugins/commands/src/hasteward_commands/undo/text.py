"""The text output of `undo`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, flags, lacks
from hasteward.cli.paint import Paint
from hasteward.domain.suggestion import Hint, Suggestion

if TYPE_CHECKING:
    from hasteward_commands.undo.request import UndoData


def undo(
    data: UndoData, paint: Paint, *, has_triage: bool = True, can_undo: bool = True, has_kept: bool = True
) -> Iterable[str]:
    """Yield what was undone and which data is kept, or the plan of a dry run.

    `has_triage` says that the engine supports triage, which is then suggested. `can_undo` says that it
    can undo a restore, and `has_kept` that it lists what restores have kept.
    """
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
    elif not data.run and not can_undo:
        yield "Nothing was undone: no repair is unfinished, and this engine cannot undo a restore."
        if has_kept:
            yield "To list what restores have kept, and the way back:"
            yield Hint("next: ", Suggestion("get kept", flags(data.cluster)))
        return
    elif not data.run:
        yield "There is nothing to undo: no repair is unfinished, and no restore is left to undo."
    else:
        tries = "".join(f", and of its earlier try {run}" for run in data.tries)
        extent = "run" if data.lacks else "all changes of run"
        yield f"{paint.good('Undone')}: {extent} {data.run}{tries}"
        yield from (f"  {text}" for text in data.undone)
        yield from (f"  kept: {text}" for text in data.kept)
        if data.lacks:
            yield paint.bad("Not all has come back:")
            yield from lacks(data.lacks, "  lacks: ")
        if data.further:
            yield Hint("This data is from an earlier restore. To undo that too: ", data.further)
    if has_triage and not (data.dry_run or data.untriaged):
        yield Hint("Look at it: ", Suggestion("triage", flags(data.cluster)))
