"""The text output of `restore`."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, flags, lacks
from hasteward.cli.paint import Paint
from hasteward.cli.render.units import moment, seconds
from hasteward.domain.moment import format_moment
from hasteward.domain.suggestion import Hint, Suggestion, names_command

if TYPE_CHECKING:
    from hasteward.app.output.results import ClusterData
    from hasteward_commands.restore.request import PointInTimeData, RestoreData


def restore(
    data: RestoreData, paint: Paint, *, has_triage: bool = True, verbose: bool = False
) -> Iterable[str]:
    """Yield what was restored, kept, checked and left out, and the next commands; or the plan of a dry run.

    `has_triage` says that the engine supports triage, which is then suggested. `verbose` adds the checksums.
    """
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
        if data.recovery and data.recovery.at:
            yield (
                f"For this very moment, give --at '{format_moment(datetime.fromisoformat(data.recovery.at))}'"
            )
        return
    if data.recovery:
        yield from _recovery(data.recovery, data.cluster, paint)
    directory = data.recovery.directory if data.recovery else ""
    if not (data.snapshot or directory):
        return
    what = f"into {directory}" if directory else f"from snapshot {data.snapshot[:8]}"
    yield f"{paint.good('Restored')} {what} in {seconds(data.seconds)}"
    yield from (f"  live now: {text}" for text in data.restored)
    yield from (f"  kept:     {text}" for text in data.kept)
    yield from (f"  checked:  {text}" for text in data.checks if verbose or text not in data.checksums)
    yield from (f"  checked:  replaced: {text}" for text in data.replaced)
    yield from (f"  checked:  added: {text}" for text in data.added)
    yield from (f"  off:      {text}" for text in data.switched_off)
    yield from (Hint("  note:     ", item["text"]) for item in data.passed_over)
    if data.lacks:
        yield paint.bad("Not all has come back:")
        yield from lacks(data.lacks, "  lacks:    ")
    if data.recovery and directory:
        yield f"Start it: {data.recovery.start}"
    else:
        yield from _next_commands(data, has_triage=has_triage)


def _next_commands(data: RestoreData, *, has_triage: bool) -> Iterable[str]:
    """Yield how to take the original's place, undo the restore, and look at the cluster."""
    if data.take_over:
        yield Hint("This is a copy. If the original is gone for good, take its place: ", data.take_over)
    if names_command(data.undo, "restore"):
        yield "To bring back the replaced data:"
        yield Hint("next: ", data.undo)
    elif data.undo:
        yield Hint("Undo it: ", data.undo)
    if has_triage and not data.untriaged:
        yield Hint("Look at it: ", Suggestion("triage", flags(data.cluster)))


def _recovery(data: PointInTimeData, cluster: ClusterData, paint: Paint) -> Iterable[str]:
    """Yield how far a point-in-time recovery got, and how to use and remove the server if it is kept."""
    if data.last_commit:
        time = format_moment(datetime.fromisoformat(data.last_commit).astimezone())
        yield f"{paint.good('Recovered')} up to the last commit, of {time}: {data.last_commit_position}"
    if data.saved_until and not (data.at or data.before):
        yield f"  the saved logs end at {format_moment(data.saved_until.astimezone())}"
    if data.expires:
        yield f"  its snapshot expires at {moment(data.expires)}"
    if data.server:
        yield f"The recovered server is kept. Log in: {data.connect}"
        yield "To remove it:"
        yield Hint("next: ", Suggestion("discard", flags(cluster), arguments=[data.server]))
