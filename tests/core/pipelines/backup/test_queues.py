"""Tables whose rows come and go raise no alert, and tiny tables whose rows had stayed do."""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from nightly_site import Site

from hasteward.domain.backups.new_rows import first_history
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.snapshots.lost_data import DataKind

NONE = range(0)


@pytest.fixture
def site() -> Site:
    """An application in which other tables refer to `jobs`."""
    site = Site()
    site.server.tables["main"] = {"orders": range(10**6, 10**6 + 5000), "notes": range(-100, 0)}
    site.server.referenced = ("jobs",)
    return site


def alerting_nights(site: Site, contents: Iterable[range]) -> list[int]:
    """Back up each of the `contents` of `jobs`. Return the numbers of the nights that have a gap."""
    nights = []
    for night, rows in enumerate(contents):
        site.server.tables["main"]["jobs"] = rows
        if site.night().gaps:
            nights.append(night)
    return nights


@pytest.mark.parametrize("empty_nights", [0, 1])
@pytest.mark.parametrize(("backups", "alerts"), [(1, False), (2, False), (3, True), (9, True)])
def test_a_tiny_table_alerts_if_its_row_was_in_three_backups(
    site: Site, empty_nights: int, backups: int, alerts: bool
) -> None:
    assert bool(alerting_nights(site, [NONE] * empty_nights + [range(1)] * backups + [NONE])) is alerts


@pytest.mark.parametrize(("rows", "alerts"), [(81, False), (82, True)])
def test_a_table_of_over_4_kib_alerts_at_once(site: Site, rows: int, alerts: bool) -> None:
    assert bool(alerting_nights(site, [NONE, range(rows), NONE])) is alerts


def test_a_queue_that_has_another_job_each_night_raises_no_alert(site: Site) -> None:
    assert alerting_nights(site, [*(range(job, job + 1) for job in range(9)), NONE]) == []


@pytest.mark.parametrize("nights", range(3, 7))
def test_carts_that_live_for_two_nights_raise_no_alert(site: Site, nights: int) -> None:
    carts = [range(max(0, night - 1), night + 1) for night in range(nights)]
    assert alerting_nights(site, [*carts, NONE]) == []


def test_bursts_in_a_known_queue_raise_no_alert(site: Site) -> None:
    jobs = [range(1), NONE, range(1, 2), NONE, range(1000, 2000), NONE, range(3000, 3200), NONE]
    assert alerting_nights(site, jobs) == []


def test_a_burst_right_after_the_first_job_raises_no_alert(site: Site) -> None:
    assert alerting_nights(site, [range(1), NONE, range(1000, 2000), NONE]) == []


def test_a_settled_row_does_not_vouch_for_the_row_that_replaces_it(site: Site) -> None:
    assert alerting_nights(site, [*[range(1)] * 3, range(1, 2), NONE]) == []


def test_only_tables_of_up_to_4_kib_with_a_sample_are_followed() -> None:
    tiny, large, unsampled = (BackupPart("main", name) for name in ("tiny", "large", "unsampled"))
    file = BackupPart("/site", "/site/pid")
    sizes = Sizes(
        {tiny: 4096, large: 4097, unsampled: 9, file: 9},
        member_kinds={"main": DataKind.TABLE, "/site": DataKind.FILE},
        samples={**dict.fromkeys((tiny, large, file), frozenset("a")), unsampled: frozenset()},
    )
    assert list(first_history(sizes).new_rows) == [tiny]


@pytest.mark.parametrize(("left", "alerts"), [(range(1), False), (NONE, True)])
def test_a_burst_beside_a_row_that_stays_is_no_loss(site: Site, left: range, alerts: bool) -> None:
    assert bool(alerting_nights(site, [*[range(1)] * 3, range(30), left])) is alerts


def test_rows_that_stay_in_a_former_queue_are_watched(site: Site) -> None:
    assert alerting_nights(site, [range(1), NONE, *[range(1000, 2000)] * 3, NONE]) == [5]


def test_an_emptied_queue_adds_to_no_later_loss(site: Site) -> None:
    alerting_nights(site, [NONE, range(1), NONE, NONE])
    del site.server.tables["main"]["notes"]
    assert site.night().gaps == ()


@pytest.mark.parametrize(("jobs", "alerts"), [(20, False), (21, True)])
def test_new_rows_of_over_1_kib_count_if_they_are_most_of_a_database(
    site: Site, jobs: int, alerts: bool
) -> None:
    site.server.tables["main"] = {}
    assert bool(alerting_nights(site, [NONE, range(jobs), NONE])) is alerts


def test_a_tiny_table_that_was_restored_alerts_again_at_once(site: Site) -> None:
    assert alerting_nights(site, [range(2)] * 3 + [NONE, range(2), NONE]) == [3, 5]


def test_a_deletion_that_leaves_a_few_rows_does_not_excuse_their_loss(site: Site) -> None:
    assert alerting_nights(site, [range(200)] * 3 + [range(150, 200), NONE]) == [4]


def test_a_row_that_is_updated_every_day_has_stayed(site: Site) -> None:
    for night in range(4):
        site.server.columns = {"jobs": f"a,b,c{night}"}
        alerting_nights(site, [range(night, night + 1)])
    site.server.columns = {}
    assert alerting_nights(site, [NONE]) == [0]


def test_a_tiny_table_from_before_an_upgrade_alerts(site: Site) -> None:
    alerting_nights(site, [range(1)] * 3)
    site.forget_history()
    assert alerting_nights(site, [NONE]) == [0]


def test_under_the_operator_a_queue_of_steady_size_is_followed(site: Site) -> None:
    known = {}
    for site.server.tables["main"]["jobs"] in (range(1), range(1, 2), range(2, 3), NONE):
        result = site.night(**known)
        known = {"usual_size": result.size, "baseline": result.baseline}
    assert result.gaps == ()
