"""Losses in several steps, losses that recur, and three ordinary months."""

from __future__ import annotations

import random
from collections.abc import Callable
from datetime import date, timedelta

import pytest
from nightly_site import Site


@pytest.fixture
def site() -> Site:
    return Site()


@pytest.fixture
def files(site: Site) -> dict[str, int]:
    site.server.files = {"/site/code": 200_000}
    return site.server.files


def test_a_deletion_that_a_backup_meets_half_done_keeps_and_offers_the_whole_backup(
    site: Site, files: dict[str, int]
) -> None:
    files["/site/photos"] = 1_000_000
    whole = site.night().snapshot
    files["/site/photos"] = 600_000
    half = site.night().snapshot
    files["/site/photos"] = 0

    result = site.night()

    assert [gap.restores for gap in result.gaps] == [[f"--snapshot {whole[:8]} --include-path /site/photos"]]
    assert site.prune(after_loss=30) == {whole, half, result.snapshot}


def test_after_a_pause_the_newer_backup_is_offered_and_both_are_kept(
    site: Site, files: dict[str, int]
) -> None:
    files["/site/photos"] = 1_000_000
    larger = site.night().snapshot
    files["/site/photos"] = 800_000
    newer = site.nights(3).snapshot
    del files["/site/photos"]
    result = site.night()
    assert [gap.last_without for gap in result.gaps] == [newer]
    assert site.prune() == {larger, newer, result.snapshot}


def test_a_slow_deletion_keeps_the_last_backup_of_about_the_full_size(
    site: Site, files: dict[str, int]
) -> None:
    made = [site.night().snapshot for files["/site/photos"] in range(100_000, 40_000, -8000)]
    assert site.prune() == {made[1], made[-1]}


def test_if_the_whole_backup_was_pruned_the_next_one_is_kept(site: Site, files: dict[str, int]) -> None:
    made = [site.night() for files["/site/photos"] in (100_000, 80_000, 60_000)]
    site.remove(made[0].snapshot)
    files["/site/photos"] = 45_000
    site.night()
    assert made[1].snapshot in site.prune()


def test_a_size_of_weeks_ago_is_not_recent(site: Site, files: dict[str, int]) -> None:
    files["/site/photos"] = 100_000
    site.night()
    files["/site/photos"] = 60_000
    site.nights(16)
    files["/site/photos"] = 40_000
    site.night()
    assert len(site.prune()) == 1


def test_a_part_that_only_shrinks_never_recurs(site: Site, files: dict[str, int]) -> None:
    made = [site.night().snapshot for files["/site/photos"] in (900_000, 300_000, 100_000, 30_000, 10_000, 0)]
    assert site.prune() == set(made)


def test_a_queue_keeps_its_two_last_backups_and_displaces_no_other_loss(
    site: Site, files: dict[str, int]
) -> None:
    files["/site/manual"] = 10_000
    full = []
    for number in range(5):
        files["/site/queue"], site.server.written["/site/queue"] = 20_000, number
        full.append(site.night().snapshot)
        files["/site/queue"] = 0
        files.pop("/site/manual", None)
        # A file of trivial size comes and goes too.
        files.pop(f"/site/{'x' * number}.lock", None)
        files[f"/site/{'x' * (number + 1)}.lock"] = 2000
        newest = site.night().snapshot
    assert site.prune() == {full[0], *full[-2:], newest}
    assert sum(snapshot.tags.type == "pin" for snapshot in site.store.listed) == 3


def test_small_rotations_do_not_displace_a_large_loss(site: Site, files: dict[str, int]) -> None:
    files["/site/queue"] = 150_000
    large = site.night().snapshot
    for files["/site/queue"] in (0, 10_000) * 7:
        site.night()
    kept = site.prune()
    assert (large in kept, len(kept)) == (True, 4)


def test_a_weekly_rotation_alerts_once_however_short_the_retention_is(
    site: Site, files: dict[str, int]
) -> None:
    alerts = set()
    for day in range(3, 40):
        files["/logs/app.log"], site.server.written["/logs/app.log"] = 20_000 * (1 + day % 7), day
        alerts |= {gap.id for gap in site.night().gaps}
        if day > 7:
            site.prune()
    assert len(alerts) == 1


def test_rotations_from_before_an_upgrade_are_learned(site: Site, files: dict[str, int]) -> None:
    for day, files["/logs/app.log"] in enumerate((80_000, 80_000, 10_000, 30_000, 50_000, 80_000)):
        site.server.written["/logs/app.log"] = day
        site.night()
    site.forget_history()
    files["/logs/app.log"] = 10_000
    assert site.night().gaps == ()


@pytest.mark.parametrize(
    ("after_cut", "largest", "alerts"),
    [
        pytest.param(10, (80_000, 1), False, id="the same file"),
        pytest.param(None, (80_000, 1), True, id="it had gone"),
        pytest.param(10, (80_000, 2), True, id="another file"),
        pytest.param(10, (70_000, 1), True, id="and other files"),
    ],
)
def test_a_folder_counts_as_a_log_only_by_the_file_that_was_cut(
    site: Site, files: dict[str, int], after_cut: int | None, largest: tuple[int, int], alerts: bool
) -> None:
    files["/var/pid"] = 1
    for day, size in enumerate((80_000, after_cut, 30_000, 50_000, 80_000)):
        files.pop("/var/logs", None)
        files.update({"/var/logs": size} if size else {})
        site.server.written["/var/logs"] = day
        site.server.largest["/var/logs"] = largest if day == 4 else (size or 0, 1)
        site.night()
    files["/var/logs"] = 10
    assert bool(site.night().gaps) is alerts


@pytest.mark.parametrize(
    ("heads", "alerts"),
    [pytest.param((1, 2, 3, 4, 5, 6), 1, id="log"), pytest.param((1,) * 6, 3, id="restored")],
)
def test_a_file_that_is_cut_at_every_second_backup_is_told_by_its_head(
    site: Site, files: dict[str, int], heads: tuple[int, ...], alerts: int
) -> None:
    found = set()
    for day, site.server.heads["/logs/app.log"] in enumerate(heads):
        files["/logs/app.log"], site.server.written["/logs/app.log"] = 10 if day % 2 else 80_000, day
        found |= {gap.id for gap in site.night().gaps}
    assert len(found) == alerts


def test_a_rotation_is_forgotten_after_months(site: Site, files: dict[str, int]) -> None:
    site.server.written["/logs/app.log"] = 1
    for files["/logs/app.log"] in (80_000, 80_000, 10_000, 30_000, 70_000):
        site.night()
    site.world.clock.sleep(101 * 86400)
    site.nights(3)
    files["/logs/app.log"] = 0
    assert site.night().gaps


@pytest.mark.parametrize(
    "name_of",
    [
        lambda day: f"{day.toordinal()}.tar.gz",
        lambda day: f"db-{day:%a-%d-%b-%Y}.sql",
        lambda day: f"{random.Random(day.toordinal()).getrandbits(64):016x}",  # noqa: S311  a fixed name
    ],
    ids=["number", "date", "id"],
)
def test_rotated_archives_keep_two_backups_until_more_go_than_come(
    site: Site, name_of: Callable[[date], str]
) -> None:
    days = [date(2027, 1, 25) + timedelta(days=number) for number in range(14)]
    for first in range(9):
        site.server.files = {f"/dumps/{name_of(day)}": 20_000 for day in days[first : first + 3]}
        last = site.night()
        assert last.gaps == ()
    assert len(site.prune()) == 3

    site.server.files = {f"/dumps/{name_of(days[-1])}": 20_000}
    (gap,) = site.night().gaps
    assert (len(gap.losses), gap.last_without) == (3, last.snapshot)


@pytest.mark.parametrize("names", ["0123456", "pqrstuv"], ids=["like names", "other names"])
def test_a_single_archive_that_is_replaced_is_no_loss(site: Site, names: str) -> None:
    for name in names:
        site.server.files = {f"/dumps/{name}.gz": 20_000, f"/dumps/{name}.lock": 9 if name in "0p" else 0}
        assert site.night().gaps == ()


@pytest.mark.parametrize(("going", "coming"), [((1, 2, 3), (17, 18, 19)), ((2, 3, 4), (5, 6, 7))])
def test_numbered_customers_are_no_rotation(
    site: Site, files: dict[str, int], going: tuple[int, ...], coming: tuple[int, ...]
) -> None:
    files |= {f"/site/customer-{number}": 20_000 for number in range(1, 5)}
    made = {site.night().snapshot}
    for old, new in zip(going, coming, strict=True):
        files[f"/site/customer-{new}"] = files.pop(f"/site/customer-{old}")
        made.add(site.night().snapshot)
    assert site.prune() == made


def test_a_weekly_clean_up_of_archives_is_accepted_once(site: Site) -> None:
    files = site.server.files = {}
    alerts = set()
    for day in range(45):
        if day % 7 == 0:
            files.clear()
        files[f"/dumps/{day}.gz"] = 20_000
        result = site.night()
        alerts |= {gap.id for gap in result.gaps}
        site.accept()
        kept = site.prune()
    assert (len(alerts), result.gaps, len(kept)) == (1, (), 3)


def cached(day: int, count: int) -> dict[str, int]:
    """Return the files of a cache, which has other names each day. Their sizes fit no rotation."""
    names = (f"/cache/{day * 1000 + number}.jpg" for number in range(count))
    return dict.fromkeys(names, 30_000 if day % 2 else 10_000)


def alerts_of_nights(site: Site, nights: list[dict[str, int]]) -> list[int]:
    """Back up these files beside others that stay, accept each gap, and return the nights that had one."""
    alerted = []
    for night, files in enumerate(nights):
        site.server.files = {"/site/code": 500_000, "/cache/lock": 0} | files
        site.server.written = dict.fromkeys(files, 1)
        if site.night().gaps:
            alerted.append(night)
            site.accept()
    return alerted


def uploads(first: int, end: int) -> dict[str, int]:
    return {f"/cache/{number:032x}.pdf": 100_000 for number in range(first, end)}


@pytest.mark.parametrize("later", [(16, 26, 36, 47), (15, 20)], ids=["more", "as many"])
def test_a_loss_of_files_that_nobody_has_accepted_excuses_no_second_loss(
    site: Site, later: tuple[int, ...]
) -> None:
    gaps = []
    for files in [uploads(0, 10), uploads(10, 11), *(uploads(10, end) for end in later), uploads(99, 100)]:
        site.server.files = files
        gaps.append(site.night().gaps)
    _, (first,), *meanwhile, (second,) = gaps
    assert [gap.id for (gap,) in meanwhile] == [first.id] * len(later)
    assert (second.id != first.id, len(second.losses) + second.more_losses) == (True, later[-1])


@pytest.mark.parametrize("is_accepted", [False, True])
def test_a_folder_that_has_filled_again_may_shrink_only_if_that_was_accepted(
    site: Site, files: dict[str, int], is_accepted: bool
) -> None:
    site.server.largest["/site/uploads"] = (10_000, 1)
    for day, files["/site/uploads"] in enumerate((900_000, 0, 900_000, 900_000)):
        site.server.written["/site/uploads"] = day
        if site.night().gaps and is_accepted:
            site.accept()
    files["/site/uploads"] = 0
    assert bool(site.night().gaps) is not is_accepted


@pytest.mark.parametrize(("between", "alerts"), [(300_000, True), (700_000, True), (None, False)])
def test_accepting_a_loss_does_not_accept_that_of_the_rest(
    site: Site, between: int | None, alerts: bool
) -> None:
    site.server.largest["/site/photos"] = (10_000, 1)
    sizes = (900_000, 300_000, between or 900_000, 1 if between else 300_000)
    alerted = []
    for night, size in enumerate(sizes):
        site.server.files = {"/site/photos": size}
        site.server.written["/site/photos"] = night
        if site.night().gaps:
            alerted.append(night)
            site.accept()
    assert alerted == [1] + [3] * alerts


def test_an_accepted_loss_may_recur_up_to_twice_its_size(site: Site) -> None:
    nights = []
    for day, count in enumerate((10, 6, 4, 7)):
        nights += [cached(day, count)] * 2 + [{}]
    assert alerts_of_nights(site, nights) == [2, 11]


def test_an_accepted_loss_is_forgotten_after_months(site: Site) -> None:
    assert alerts_of_nights(site, [cached(0, 10), {}, cached(2, 10)]) == [1]
    site.world.clock.sleep(101 * 86400)
    assert alerts_of_nights(site, [cached(2, 10), {}]) == [1]


def test_files_that_stay_are_no_cache_because_larger_ones_of_like_name_come_and_go(site: Site) -> None:
    disks = {"/cache/vm-100": 400_000, "/cache/vm-101": 400_000}
    nights = [disks, disks | {"/cache/vm-900": 3_000_000}, disks, disks | {"/cache/vm-102": 1_200_000}, {}]
    assert alerts_of_nights(site, nights) == [2, 4]


def test_an_open_gap_does_not_leave_new_files_out_of_the_size_that_it_states(site: Site) -> None:
    for files in [cached(0, 12)] * 4 + [{}] + [cached(1, 3)] * 2:
        site.server.files = {"/site/code": 500_000, "/cache/lock": 0} | files
        gaps = site.night().gaps
    assert [gap.text.partition(";")[0] for gap in gaps] == ["/cache has lost data"]


def test_numbered_tables_are_no_cache(site: Site) -> None:
    alerted = []
    first = {"orders_1": range(400), "orders_2": range(400, 800)}
    later = {"orders_3": range(1000, 3000)}
    for night, tables in enumerate([first] * 4 + [{}] + [later] * 4 + [{}]):
        site.server.tables["main"] = {"users": range(10)} | tables
        if site.night().gaps:
            alerted.append(night)
            site.accept()
    assert alerted == [4, 9]


@pytest.mark.parametrize("is_empty", [False, True])
def test_the_loss_of_a_known_cache_alerts_if_it_leaves_the_server_without_data(
    site: Site, is_empty: bool
) -> None:
    assert alerts_of_nights(site, [cached(0, 90)] * 4 + [{}] + [cached(2, 90)] * 4) == [4]
    site.server.files = {"/site/code": 500_000, "/cache/lock": 0}
    site.server.is_empty = is_empty

    assert bool(site.night().gaps) is is_empty


def test_numbered_files_that_were_restored_alert_when_they_are_lost_again(site: Site) -> None:
    photos = [cached(0, 10)] * 4
    assert alerts_of_nights(site, [*photos, {}, *photos, {}]) == [4, 9]


def test_numbered_files_that_are_restored_after_new_ones_came_are_no_cache(site: Site) -> None:
    newer = cached(1, 3)
    nights = [cached(0, 10)] * 4 + [{}, newer] + [newer | cached(0, 10)] * 4 + [{}]
    assert alerts_of_nights(site, nights) == [4, 10]


def test_numbered_files_that_are_restored_after_their_successors_came_are_no_cache(site: Site) -> None:
    photos = {f"/cache/{number}.jpg": 30_000 for number in range(10)}
    newer = {f"/cache/{number}.jpg": 30_000 for number in range(10, 35)}
    nights = [photos] * 4 + [{}, newer, newer] + [photos | newer] * 4 + [{}]
    assert alerts_of_nights(site, nights) == [4, 11]


def photos_between(first: int, end: int) -> dict[str, int]:
    return {f"/cache/{number}.jpg": 30_000 for number in range(first, end)}


def test_numbered_files_that_are_restored_after_their_successors_came_slowly_are_no_cache(site: Site) -> None:
    nights = [photos_between(0, 10)] * 4 + [{}]
    nights += [photos_between(10, 16)] * 2 + [photos_between(10, 35)] * 2
    nights += [photos_between(0, 35)] * 4 + [{}]
    assert alerts_of_nights(site, nights) == [4, 13]


def test_a_far_larger_loss_of_a_known_cache_alerts_although_it_takes_two_nights(site: Site) -> None:
    nights = [cached(1, 60)] * 4 + [{}] + [cached(3, 55) | cached(2, 235)] * 4 + [cached(2, 235), {}]
    beside = {"/cache/manual": 1_500_000}
    assert alerts_of_nights(site, [beside | files for files in nights]) == [4, 10]


def test_a_cache_neither_hides_the_loss_of_a_file_beside_it_nor_adds_to_it(site: Site) -> None:
    beside = {"/cache/manual": 40_000, "/cache/notes": 5000}
    nights = [beside | cached(0, 20)] * 4 + [beside] + [beside | cached(1, 9)] * 4 + [beside]
    nights += [{"/cache/manual": 40_000}] + [{"/cache/manual": 40_000} | cached(3, 9)] * 4 + [cached(3, 9)]

    assert alerts_of_nights(site, nights) == [4, len(nights) - 1]


def test_a_lock_file_keeps_no_gap_open(site: Site, files: dict[str, int]) -> None:
    files |= {"/site/photos": 900_000, "/site/pid": 6}
    site.night()
    del files["/site/photos"], files["/site/pid"]
    site.night()
    files["/site/photos"] = 900_000
    assert site.night().gaps == ()


def run_three_months(site: Site, change: Callable[[int], None]) -> tuple[list[set[str]], int]:
    """Back up and prune every night. Return the names in each alert, and the most backups that were extra."""
    alerts: dict[str, set[str]] = {}
    most_extra = 0
    for day in range(92):
        change(day)
        for gap in site.night().gaps:
            alerts.setdefault(gap.id, set()).update(loss.name for loss in gap.losses)
        most_extra = max(most_extra, len(site.prune()) - 1)
    return list(alerts.values()), most_extra


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("queue_rows", [300, 20_000], ids=["small queue", "large queue"])
def test_three_months_of_an_application(site: Site, queue_rows: int, seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311  the same history for the same seed
    tables = site.server.tables["main"] = {"settings": range(-5, 0)}
    site.server.referenced = ("users",)

    def rows(table: int, first: int, count: int) -> range:
        return range(table * 10**8 + first, table * 10**8 + first + count)

    def change(day: int) -> None:
        tables["users"] = rows(1, 0, 500 + day)
        tables["orders" if day < 40 else "purchases"] = rows(2, 0, 2000 + 20 * day)
        if day == 40:
            del tables["orders"]
        tables["queue"] = rows(3, day * 10**5, chance.choice([0, 0, chance.randint(1, queue_rows)]))
        # Logins are purged every week.
        tables["logins"] = rows(4, day // 7 * 10**4, 100 * (day % 7 + 1))
        # The engine counts monthly partitions as their parent, which keeps three of them.
        tables["events"] = rows(5, day // 30 * 900, 1800 + 30 * (day % 30))
        # A migration makes a table, and the next one drops it.
        if day % 25 == 5:
            tables[f"migrated_{'abcd'[day // 25]}"] = rows(6, day * 1000, 300)
        if day % 25 == 12:
            del tables[f"migrated_{'abcd'[day // 25]}"]

    alerts, most_extra = run_three_months(site, change)

    assert len(alerts) <= (queue_rows > 1000)
    assert all("queue" in names for names in alerts)
    assert most_extra < 10


def test_three_months_of_rotated_logs_and_archives(site: Site, files: dict[str, int]) -> None:
    def change(day: int) -> None:
        for name in [name for name in files if not name.startswith("/site")]:
            del files[name]
        files["/site/uploads"] = 50_000 + 1000 * day
        files["/logs/app.log"], site.server.written["/logs/app.log"] = 10_000 * (1 + day % 7), day
        for week in range(max(0, day // 7 - 3), day // 7):
            files[f"/logs/app.log-{week}.gz"] = 6000 + week
        for night in range(day - 2, day + 1):
            files[f"/dumps/{night + 2}.tar.gz"] = 30_000 + 100 * night

    alerts, most_extra = run_three_months(site, change)

    assert alerts == [{"/logs/app.log"}]
    assert most_extra < 10
