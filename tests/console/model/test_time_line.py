"""The layout of the time line, and the moments that a hole offers. Times are days."""

from __future__ import annotations

from made_snapshots import at

from hasteward_console.model.overview import Backup
from hasteward_console.model.time_line import Mark, Period, Picture, Recoverable, only_backups, picture


def period(kind: str, since: float, until: float, origin: str = "") -> Period:
    return Period(kind, at(since), at(until), origin=origin)


def recoverable(days: list[float], *periods: Period) -> Recoverable:
    return Recoverable(
        at(days[0]), tuple(Mark(f"day{day}", at(day), "", verified=False) for day in days), periods
    )


def drawn(known: Recoverable, span: str = "") -> Picture:
    result = picture(known, span)
    assert result
    return result


def bars(known: Recoverable, span: str = "") -> list[tuple[str, float, float, int | None]]:
    return [(bar.period.kind, bar.x, bar.width, bar.lane) for bar in drawn(known, span).bars]


def test_a_short_break_is_widened_and_drawn_last_but_keeps_its_times() -> None:
    short = period("break", 5, 5.0001)
    known = recoverable([0], period("saved", 0, 5), short, period("saved", 5.0001, 10))

    assert bars(known) == [("saved", 0, 50, 0), ("saved", 50, 50, 0), ("break", 48.75, 2.5, None)]
    assert drawn(known).bars[-1].period == short


def test_branches_get_lanes_and_the_server_adds_only_what_is_not_saved() -> None:
    branches = recoverable(
        [0], period("saved", 0, 6, "a"), period("saved", 4, 8, "b"), period("server", 5, 10)
    )
    one_server = recoverable([0], period("saved", 0, 8), period("server", 5, 10))

    assert [bar.lane for bar in drawn(branches).bars] == [0, 1, 2]
    assert bars(one_server) == [("saved", 0, 80, 0), ("server", 80, 20, 0)]


def test_the_last_month_is_shown_unless_it_has_no_backup() -> None:
    periods = (period("hole", 0, 99), period("saved", 99, 100))
    lively = recoverable([0, 99], *periods)

    assert [drawn(lively, span).span for span in ("", "nonsense", "All")] == ["30 days", "30 days", "All"]
    assert drawn(recoverable([0], *periods)).span == "All"
    assert bars(lively, "1 hour") == [("saved", 0, 100, 0)]
    assert [tick.form for tick in drawn(lively, "24 hours").ticks] == ["hour"] * 3


def test_of_crowded_backups_the_newest_are_drawn_and_no_two_share_a_click() -> None:
    result = drawn(recoverable([day / 100 for day in range(1001)], period("hole", 0, 10)))

    assert (len(result.pins) + result.crowded, result.pins[-1].mark.id) == (1001, "day10.0")
    assert all(
        one.x < one.right <= other.left for one, other in zip(result.pins, result.pins[1:], strict=False)
    )


def test_a_hole_offers_the_nearest_backup_or_moment_on_each_side() -> None:
    hole = period("break", 2, 6)
    known = recoverable([1, 4], period("saved", 1, 2), hole, period("saved", 6, 7))

    def nearest(day: float) -> list[object]:
        return [choice and choice.time for choice in known.nearest(at(day))]

    assert [nearest(day) for day in (0, 3, 5, 8)] == [
        [None, at(1)],
        [at(2), at(4)],
        [at(4), at(6)],
        [at(7), None],
    ]
    assert [known.hole_at(at(day)) for day in (2, 3, 8)] == [None, hole, None]


def test_without_a_status_the_time_between_the_intact_backups_is_unknown() -> None:
    listed = [Backup(state, at(day), 1, state, "") for day, state in ((3, "proven"), (2, "damaged"))]

    known = only_backups(listed, "no answer", at(4))

    assert ([mark.id for mark in known.backups], known.periods) == (
        ["proven"],
        (Period("unknown", at(3), at(4), "no answer"),),
    )
    assert picture(only_backups([], "no answer", at(4))) is None


def test_an_import_is_no_backup_on_the_time_line() -> None:
    imported = Backup("a", at(1), 1, "proven", "", type="imported")

    assert only_backups([imported], "no answer", at(4)).backups == ()


def test_every_length_has_at_least_two_labels_and_at_most_five() -> None:
    lengths = [1.07**power / 86400 for power in range(300)]

    counts = {
        len(drawn(recoverable([0.3], period("hole", 0.3, 0.3 + days)), "All").ticks) for days in lengths
    }

    assert counts <= {2, 3, 4, 5}


def test_a_backup_that_has_failed_its_test_is_drawn_but_not_offered_as_the_nearest() -> None:
    listed = [Backup(state, at(day), 1, state, "") for day, state in ((3, "proven"), (2, "differs"))]

    known = only_backups(listed, "no answer", at(4))

    assert [(pin.mark.id, pin.mark.failed) for pin in drawn(known).pins] == [
        ("differs", True),
        ("proven", False),
    ]
    assert (known.earliest, known.nearest(at(2.5))[0]) == (at(3), None)
