"""Which base backup and which pieces of the saved WAL lead to a moment. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import NamedTuple

from hasteward import LogRange, Refused, SavedRange
from hasteward_sql.postgresql.recovery.history import Stretch, WalHistory, in_utc
from hasteward_sql.postgresql.recovery.wal_pieces import (
    SavedBase,
    after_tail,
    stretch_of,
    timeline_of,
    until_of,
)


class WalPart(NamedTuple):
    """The positions that a replay takes of a piece."""

    piece: SavedRange
    span: range


@dataclass(frozen=True, slots=True)
class WalRoute:
    """A base backup, and the `parts` that continue it along `history` up to the end of the range `last`."""

    base: SavedBase
    history: WalHistory
    parts: tuple[WalPart, ...]
    last: LogRange

    @property
    def length(self) -> int:
        """The bytes of WAL after the base backup."""
        return self.last.end - self.base.backup.stop


def find_route(pieces: Sequence[SavedRange], bases: Iterable[SavedBase], time: datetime | None) -> WalRoute:
    """Return the route from the first of the `bases` that fits to `time`, or to the end of the `pieces`.

    The first piece that reaches the time decides the timeline. So a time before a failover gives the data of
    the former primary, with the commits that its standby never got. Raises Refused if there is no route.
    """
    count = len(pieces)
    if time:
        reaching = (number for number, until in enumerate(_untils(pieces), 1) if until and until >= time)
        count = next(reaching, 0)
    if time and not count:
        end = max(filter(None, (until_of(piece.range) for piece in pieces)), default=None)
        text = f"the saved WAL ends before {in_utc(time)}"
        refusal = Refused(text, hint="give an earlier moment", code="recovery.outside_window")
        raise refusal.with_moment("for all that is saved", end.replace(microsecond=0)) if end else refusal
    too_late = []
    for base in bases:
        if time and base.backup.ended > time:
            too_late.append(base.backup)
        elif route := _route_from(base, pieces[:count]):
            return route
    if time and too_late:
        first = min(too_late, key=lambda backup: backup.ended)
        text = f"{in_utc(time)} is before the end of base backup {first.name}, and no earlier one leads there"
        earliest = first.earliest.replace(microsecond=0)
        refusal = Refused(text, hint="give a later moment", code="recovery.outside_window")
        raise refusal.with_moment("for the earliest moment", earliest)
    raise Refused(
        "no base backup leads to that part of the saved WAL",
        hint="give another moment, or restore a dump",
        code="recovery.no_base_backup",
    )


def _untils(pieces: Sequence[SavedRange]) -> Iterator[datetime | None]:
    """Yield the time that each piece reaches. The end of a tail can be named in whole seconds."""
    for saved, later in pairwise(piece.range for piece in pieces):
        is_tail = later.file != saved.file and stretch_of(later).start < saved.end
        yield after_tail(saved) if is_tail else until_of(saved)
    yield until_of(pieces[-1].range)


def _route_from(base: SavedBase, pieces: Sequence[SavedRange]) -> WalRoute | None:
    """Return the route from a base backup to the end of the pieces, or None if they do not continue it."""
    *earlier, own = base.history.stretches(base.backup.stop)
    stretches = [each for each in _stretches_of(pieces) if each.timeline >= own.timeline]
    if not stretches or stretches[0][:3] != own[:3] or stretches[0].end < own.end:
        return None
    position = own.end
    parts = []
    for stretch in stretches:
        for piece in pieces:
            saved = piece.range
            end = min(saved.end, stretch.end)
            if timeline_of(saved) == stretch.timeline and saved.start <= position < end:
                parts.append(WalPart(piece, range(position, end)))
                position = end
        if position != stretch.end:
            return None
    history = WalHistory.of_stretches([*earlier, *stretches], base.history.segment_size)
    return WalRoute(base, history, tuple(parts), pieces[-1].range)


def _stretches_of(pieces: Sequence[SavedRange]) -> list[Stretch]:
    """Return the saved timelines that lead to the last piece, oldest first, each up to the next fork."""
    by_timeline = {timeline_of(piece.range): stretch_of(piece.range) for piece in pieces}
    stretches = [stretch_of(pieces[-1].range)]
    while parent := by_timeline.get(stretches[0].parent):
        stretches.insert(0, parent._replace(end=stretches[0].start))
    return stretches


def abandoned_ends(pieces: Sequence[SavedRange], route: WalRoute) -> Iterator[LogRange]:
    """Yield the last range of each timeline that was saved beyond the point where the route has left it."""
    ends = {timeline_of(piece.range): piece.range for piece in pieces}
    for timeline, fork in route.history.forks:
        if timeline in ends and ends[timeline].end > fork:
            yield ends[timeline]
