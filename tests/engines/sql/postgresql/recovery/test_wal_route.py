"""Which base backup and which pieces of the saved WAL lead to a moment."""

from __future__ import annotations

import io
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta

import pytest

from hasteward import LogRange, Refused, SavedRange
from hasteward_sql.postgresql.recovery.history import BaseBackup, Stretch, WalHistory
from hasteward_sql.postgresql.recovery.wal_pieces import SavedBase, Seam, details_of, file_of
from hasteward_sql.postgresql.recovery.wal_route import WalRoute, abandoned_ends, find_route

SEGMENT = 2**24
FIRST = Stretch(1, 0, 0, 0)
#: It has left the first at 300, of which 400 was saved.
SECOND = Stretch(2, 1, 300, 0)


def minute(number: float) -> datetime:
    return datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=number)


def piece(line: Stretch, start: int, end: int, until: int | None) -> SavedRange:
    details = details_of(line, None if until is None else minute(until))
    saved = LogRange(file_of(line.timeline), start, end, details=details)
    return SavedRange(saved, lambda: nullcontext(io.BytesIO()))


def base(stop: int, ended: int, *lines: Stretch) -> SavedBase:
    history = WalHistory.of_stretches(lines or [FIRST], SEGMENT)
    backup = BaseBackup(f"b{ended}", minute(ended), history.timeline, stop - 10, stop)
    return SavedBase(backup, history, 15, "x86_64", {}, [])


def taken(route: WalRoute) -> tuple[str, list[tuple[str, int, int]]]:
    return route.base.backup.name, [
        (part.piece.range.file, part.span.start, part.span.stop) for part in route.parts
    ]


PIECES = [
    piece(FIRST, 100, 200, None),
    piece(FIRST, 150, 250, 10),
    piece(FIRST, 250, 400, 20),
    piece(SECOND, 300, 500, 30),
]
BASES = [base(350, 15), base(120, 5)]


def test_the_end_is_reached_across_a_fork_from_a_base_backup_before_it() -> None:
    route = find_route(PIECES, BASES, None)

    first = [("timeline 1", 120, 200), ("timeline 1", 200, 250), ("timeline 1", 250, 300)]
    assert taken(route) == ("b5", [*first, ("timeline 2", 300, 500)])
    assert (route.history.timeline, route.history.forks, route.length) == (2, [(1, 300)], 380)
    assert list(abandoned_ends(PIECES, route)) == [PIECES[2].range]


def test_a_moment_before_the_failover_has_what_the_standby_never_got() -> None:
    route = find_route(PIECES, BASES, minute(20))

    assert (taken(route), list(abandoned_ends(PIECES, route))) == (("b15", [("timeline 1", 350, 400)]), [])


def test_only_the_pieces_up_to_the_moment_are_read() -> None:
    assert taken(find_route(PIECES, BASES, minute(5))) == (
        "b5",
        [("timeline 1", 120, 200), ("timeline 1", 200, 250)],
    )


def test_a_base_backup_on_a_later_timeline_needs_no_earlier_piece() -> None:
    later = base(500, 29, FIRST._replace(end=300), SECOND)

    route = find_route(PIECES[-1:], [later], None)

    assert (taken(route), route.history.forks) == (("b29", []), [(1, 300)])


@pytest.mark.parametrize(
    ("moment", "offered"), [(minute(30.1), minute(30)), (minute(4), minute(5) + timedelta(seconds=1))]
)
def test_a_moment_outside_the_saved_wal_is_refused_with_the_nearest(
    moment: datetime, offered: datetime
) -> None:
    with pytest.raises(Refused) as refused:
        find_route(PIECES, BASES, moment)

    assert (refused.value.code, [time for _, time in refused.value.moments]) == (
        "recovery.outside_window",
        [offered],
    )


@pytest.mark.parametrize(
    ("pieces", "start"),
    [
        ([PIECES[0], *PIECES[2:]], BASES[1]),
        (PIECES[-1:], BASES[1]),
        (PIECES, BASES[0]),
        (PIECES, base(450, 25, FIRST._replace(end=280), SECOND._replace(start=280))),
    ],
    ids=["a hole", "a lost timeline", "after the fork", "another timeline of that number"],
)
def test_no_route_leads_through_missing_or_foreign_wal(pieces: list[SavedRange], start: SavedBase) -> None:
    with pytest.raises(Refused, match="no base backup leads"):
        find_route(pieces, [start], None)


def test_a_history_leaves_out_the_timelines_that_have_no_wal_in_it() -> None:
    history = WalHistory(4, "1\t0/90\tfailover\n2\t0/50\trecovery\n3\t0/70\tfailover\n", SEGMENT)

    assert history.stretches(0x80) == [(1, 0, 0, 0x50), (3, 1, 0x50, 0x70), (4, 3, 0x70, 0x80)]
    assert history.stretches(0x70) == [(1, 0, 0, 0x50), (3, 1, 0x50, 0x70)]


def test_the_seam_is_the_last_bytes_before_the_zeros_of_a_switched_segment() -> None:
    seam = Seam.of_bytes(1000, b"x" * 2000 + bytes(500))

    assert seam
    assert (seam[:2], Seam.of_bytes(1000, bytes(500))) == ((1976, 1024), None)
    assert Seam.of_range(LogRange("timeline 1", 0, 1, str(seam))) == seam
