"""A table is a queue only if its keys were replaced between earlier backups."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import pytest
from nightly_site import Site

NONE = range(0)


@pytest.fixture
def site() -> Site:
    """An application in which other tables refer to `jobs`."""
    site = Site()
    site.server.tables["main"] = {"orders": range(10**6, 10**6 + 5000), "notes": range(-100, 0)}
    site.server.referenced = ("jobs",)
    return site


def alerting_nights(site: Site, contents: Iterable[Sequence[int]]) -> list[int]:
    """Back up each of the `contents` of `jobs`. Return the numbers of the nights that have a gap."""
    nights = []
    for night, rows in enumerate(contents):
        site.server.tables["main"]["jobs"] = rows
        if site.night().gaps:
            nights.append(night)
    return nights


def batch(number: int, rows: int) -> range:
    """Return keys that no other batch has."""
    return range(number * 100_000, number * 100_000 + rows)


@pytest.mark.parametrize("rows", [3, 3000])
@pytest.mark.parametrize("backups", [1, 2, 5])
def test_changing_values_make_no_queue(site: Site, rows: int, backups: int) -> None:
    for site.server.revision in "abcde"[:backups]:
        assert alerting_nights(site, [range(rows)]) == []
    good = site.entries()[0].snapshot.id
    assert (alerting_nights(site, [NONE]), good in site.prune()) == ([0], True)


@pytest.mark.parametrize(
    "contents",
    [
        [NONE, range(1), range(2), range(3)],
        [NONE, range(1), range(1)],
        [range(2), range(30), range(500), range(9000)],
        [range(100), range(70), range(55)],
        [range(5), range(1, 6), range(1, 7)],
        [range(1000), range(20, 1020), range(40, 1040)],
        [NONE, range(82)],
    ],
    ids=["grows", "stays", "grows fast", "shrinks", "one row replaced", "a few replaced", "over 4 KiB"],
)
def test_a_table_is_no_queue_that(site: Site, contents: list[range]) -> None:
    assert alerting_nights(site, [*contents, NONE]) == [len(contents)]


@pytest.mark.parametrize("has_keys", [True, False])
def test_a_few_rows_that_were_in_one_backup_raise_no_alert_but_pin_it(site: Site, has_keys: bool) -> None:
    site.server.has_keys = has_keys
    assert alerting_nights(site, [NONE, range(81)]) == []
    good = site.entries()[0].snapshot.id
    assert (alerting_nights(site, [NONE]), good in site.prune()) == ([], True)
    assert site.world.reporter.warnings() == ["backup.lost_table"]


@pytest.mark.parametrize(
    ("later", "is_pinned"),
    [(batch(2, 200), True), (batch(2, 600), True), (batch(1, 30_000), False), (batch(1, 400)[100:], False)],
    ids=["fewer rows", "more rows", "only grown", "partly replaced"],
)
def test_a_table_that_was_emptied_and_refilled_between_backups_pins_once(
    site: Site, later: range, is_pinned: bool
) -> None:
    alerting_nights(site, [batch(1, 300)])
    good = site.entries()[0].snapshot.id
    following = [batch(night, 300) for night in (3, 4, 5)] if is_pinned else []

    assert alerting_nights(site, [later, *following]) == []

    kept = site.prune()
    assert (good in kept, len(kept)) == (is_pinned, 1 + is_pinned)


def test_a_table_without_known_keys_is_no_queue(site: Site) -> None:
    site.server.has_keys = False
    assert alerting_nights(site, [*(batch(night, 5) for night in range(5)), NONE]) == [5]


@pytest.mark.parametrize("rows", [30, 9000])
@pytest.mark.parametrize("nights_per_row", [1, 3, 7])
def test_rows_that_pass_through_a_table_raise_no_alert(site: Site, rows: int, nights_per_row: int) -> None:
    step = rows // nights_per_row
    contents = [range(night * step, night * step + rows) for night in range(2 * nights_per_row)]
    assert alerting_nights(site, [*contents, NONE]) == []


def test_a_queue_that_is_emptied_at_its_second_backup_alerts_once(site: Site) -> None:
    assert alerting_nights(site, [batch(0, 900), NONE, batch(1, 900), NONE, batch(2, 5), NONE]) == [1]


@pytest.mark.parametrize(("rows", "alerts"), [(20_000, False), (37_000, True)])
def test_a_table_that_is_purged_every_week_is_a_queue_up_to_twice_the_size(
    site: Site, rows: int, alerts: bool
) -> None:
    week = [batch(1, rows * day // 70) for day in range(1, 8)]
    alerting_nights(site, [batch(0, 1000), *week])
    assert site.night().gaps == ()
    assert bool(alerting_nights(site, [NONE])) is alerts


def test_one_purge_excuses_no_loss_weeks_later(site: Site) -> None:
    assert alerting_nights(site, [batch(0, 1000), NONE, *[batch(1, 1000)] * 15, NONE]) == [1, 17]


def test_a_table_that_has_a_new_row_in_place_of_all_others_is_emptied(site: Site) -> None:
    assert alerting_nights(site, [range(3), range(3), range(9, 10)]) == [2]


def test_a_renamed_tiny_table_is_no_queue(site: Site) -> None:
    tables = site.server.tables["main"]
    tables["accounts"] = range(3)
    site.night()
    del tables["accounts"]
    assert alerting_nights(site, [range(3), NONE]) == [1]


def test_a_queue_that_has_another_job_each_night_raises_no_alert(site: Site) -> None:
    assert alerting_nights(site, [*(range(job, job + 1) for job in range(9)), NONE]) == []


@pytest.mark.parametrize("nights", range(3, 7))
def test_carts_that_live_for_two_nights_raise_no_alert(site: Site, nights: int) -> None:
    carts = [range(max(0, night - 1), night + 1) for night in range(nights)]
    assert alerting_nights(site, [*carts, NONE]) == []


def test_bursts_in_a_known_queue_raise_no_alert(site: Site) -> None:
    jobs = [NONE, range(1), NONE, range(1, 2), range(2, 3), range(1000, 2000), NONE, range(3000, 3200), NONE]
    assert alerting_nights(site, jobs) == []


def test_a_burst_right_after_the_first_job_raises_no_alert(site: Site) -> None:
    assert alerting_nights(site, [NONE, range(1), NONE, range(1000, 2000), NONE]) == []


def test_a_settled_row_does_not_vouch_for_the_row_that_replaces_it(site: Site) -> None:
    assert alerting_nights(site, [*[range(1)] * 3, range(1, 2), NONE]) == []


def test_a_failed_job_that_stays_does_not_hide_the_queue(site: Site) -> None:
    assert alerting_nights(site, [*([0, *batch(night, 3)] for night in range(1, 4)), NONE]) == []


def test_rows_that_stay_in_a_former_queue_are_watched(site: Site) -> None:
    assert alerting_nights(site, [range(1), range(1, 2), *[range(1, 2000)] * 3, NONE]) == [5]


def test_an_emptied_queue_adds_to_no_later_loss(site: Site) -> None:
    alerting_nights(site, [NONE, range(1), NONE, NONE])
    del site.server.tables["main"]["notes"]
    assert site.night().gaps == ()


def test_a_tiny_table_that_was_restored_alerts_again_at_once(site: Site) -> None:
    assert alerting_nights(site, [range(2)] * 3 + [NONE, range(2), NONE]) == [3, 5]


def test_a_deletion_that_leaves_a_few_rows_does_not_excuse_their_loss(site: Site) -> None:
    assert alerting_nights(site, [range(200)] * 3 + [range(150, 200), NONE]) == [4]


@pytest.mark.parametrize("nights_after", [0, 1])
@pytest.mark.parametrize(("column", "alerts"), [("iban", True), ("class{}", False)])
def test_after_an_upgrade_a_tiny_table_is_a_queue_if_nothing_of_it_had_stayed(
    site: Site, nights_after: int, column: str, alerts: bool
) -> None:
    for night in range(3 + nights_after):
        site.server.counts_rows = night >= 3
        site.server.revision = f"r{night}"
        site.server.columns = {"jobs": f"{column.format(night)},value{night}"}
        alerting_nights(site, [range(1) if alerts else batch(night, 1)])
    site.server.counts_rows = True
    assert bool(alerting_nights(site, [NONE])) is alerts


def test_a_large_queue_from_before_an_upgrade_raises_no_alert(site: Site) -> None:
    site.server.counts_rows = False
    alerting_nights(site, [batch(0, 900), NONE, batch(1, 600)])
    site.server.counts_rows = True
    assert alerting_nights(site, [NONE]) == []


def test_under_the_operator_a_queue_of_steady_size_is_followed(site: Site) -> None:
    known = {}
    for site.server.tables["main"]["jobs"] in (range(1), range(1, 2), range(2, 3), NONE):
        result = site.night(**known)
        known = {"usual_size": result.size, "baseline": result.baseline}
    assert result.gaps == ()
