"""Alerts for a database or a path that has shrunk."""

from __future__ import annotations

from typing import Any

import pytest
from nightly_site import Site, without

from hasteward import Gap
from hasteward_commands.gap_text import gap_advice


@pytest.fixture
def site() -> Site:
    return Site()


def shrunk(site: Site, *gaps: Gap, **options: Any) -> list[str]:
    """What has shrunk in one more backup; "" is the whole backup."""
    return [gap.subject for gap in site.night(*gaps, **options).gaps if gap.code == "backup.shrunk"]


def test_an_emptied_database_is_named_until_it_is_back(site: Site) -> None:
    good = site.nights(3)
    site.databases["logs"] = 100

    first = site.night()
    site.prune()

    (gap,) = first.gaps
    assert site.night().gaps == (gap,)
    assert (gap.text, gap.last_without) == (
        "database logs has shrunk to 100 B, from the usual 19.5 KiB",
        good.snapshot,
    )
    assert first.shrunk_from is None
    restore = f"  next: hasteward restore -c box --snapshot {good.snapshot[:8]} --database logs --dry-run"
    assert restore in gap_advice(gap, "-c box")
    site.databases["logs"] = 10_000
    assert shrunk(site) == []


@pytest.mark.parametrize(
    ("sizes", "alerts"),
    [
        pytest.param([20_000, 20_000, 9_999], [2], id="steady"),
        pytest.param([100, 20_000, 25_000, 30_000, 100], [4], id="filled"),
        pytest.param([20_000, 20_000, 100, 20_000, 100], [2, 4], id="lost again after a restore"),
        pytest.param([20_000, 20_000, 10_000], [], id="half"),
        pytest.param([9_000, 9_000, 9_000, 1], [], id="trivial"),
        pytest.param([100, 100, 50_000, 100], [3], id="just filled"),
        pytest.param([30_000, 100, 9_000, 20_000, 30_000, 100], [1, 2, 5], id="grown back"),
    ],
)
def test_a_database_raises_an_alert_whenever_it_halves(
    site: Site, sizes: list[int], alerts: list[int]
) -> None:
    found = []
    for night, site.databases["logs"] in enumerate(sizes):
        found += [night] * len(shrunk(site))
    assert found == alerts


@pytest.mark.parametrize("options", [{"may_shrink": ("l*s", "main")}, {"selection": without("logs", "main")}])
@pytest.mark.parametrize("emptied", ["main", "logs"])
def test_silencing_or_excluding_a_database_closes_its_gap_and_keeps_the_backup(
    site: Site, emptied: str, options: dict[str, Any]
) -> None:
    good = site.nights(2, schedule_name="nightly")
    site.databases[emptied] = 1
    assert shrunk(site, schedule_name="nightly")
    assert shrunk(site, schedule_name="nightly", **options) == []
    assert good.snapshot in site.prune()


def test_a_second_database_that_is_emptied_has_a_gap_of_its_own(site: Site) -> None:
    site.databases["wiki"] = 30_000
    site.nights(3)
    site.databases["main"] = 1
    assert shrunk(site) == [""]
    site.databases["logs"] = 1
    assert shrunk(site) == ["", "logs"]


def test_another_database_that_grows_closes_no_gap(site: Site) -> None:
    good = site.night()
    site.databases["main"] = 1
    (first,) = site.night().gaps
    site.databases["import"] = 200_000
    (gap,) = site.night().gaps
    assert (gap.id, gap.restores) == (first.id, [f"--snapshot {good.snapshot[:8]} --database main"])
    assert gap.text == "the backup has lost data; database main has shrunk from 97.7 KiB to 1 B"


def test_the_last_good_backup_may_have_a_test_database(site: Site) -> None:
    site.night()
    site.databases["trial"] = 500
    good = site.night()
    site.server.databases = {"main": 1, "logs": 20_000}
    assert [gap.last_without for gap in site.night().gaps] == [good.snapshot]


def test_an_escrow_hides_no_loss_from_the_next_backup(site: Site) -> None:
    site.nights(2)
    site.databases["logs"] = 1
    assert [shrunk(site, reason="escrow"), shrunk(site)] == [[], ["logs"]]


def test_a_path_that_shrinks_names_what_it_has_lost(site: Site) -> None:
    files = site.server.files = {"/srv/code": 90_000, "/home/ada": 20_480, "/home/bob": 1024}
    site.nights(2)
    del files["/home/ada"]
    (gap,) = site.night().gaps
    assert gap.text == "/home has shrunk to 1.0 KiB, from the usual 21.0 KiB; /home/ada has gone"
    assert gap.hint.endswith("--may-shrink /home/ada")
    assert shrunk(site, may_shrink=("/home/ada/",)) == []


@pytest.mark.parametrize(
    ("name", "left", "is_lost"),
    [("/etc/key", 0, True), ("/etc/key", 1, False), ("/run/pid", 0, False)],
    ids=["emptied", "shortened", "in a directory"],
)
def test_a_small_file_is_lost_if_it_is_a_path_and_emptied(
    site: Site, name: str, left: int, is_lost: bool
) -> None:
    files = site.server.files = {"/srv/code": 90_000, "/etc/key": 400, "/run/pid": 400, "/etc/blank": 0}
    site.server.single_files = ("/etc/key", "/etc/blank")
    good = site.nights(2)
    files[name] = left

    assert shrunk(site) == shrunk(site) == [name] * is_lost
    files[name] = 400
    assert shrunk(site) == []
    assert (good.snapshot in site.prune()) == is_lost


def test_a_path_has_no_second_gap_for_data_that_is_known_to_be_missing(site: Site) -> None:
    files = site.server.files = {"/srv/code": 90_000, "/home/ada": 20_000, "/home/bob": 1000}
    site.nights(2)
    del files["/home/ada"]
    assert shrunk(site, Gap("toy.link", "", "/home/ada", missing=True)) == []


@pytest.mark.parametrize("uploads_are_lost", [False, True])
def test_a_large_cache_that_may_shrink_raises_no_alert_and_hides_none(
    site: Site, uploads_are_lost: bool
) -> None:
    files = site.server.files = {"/site/uploads": 50_000, "/site/cache": 500_000}
    site.nights(3)
    files["/site/cache"] = 1
    if uploads_are_lost:
        del files["/site/uploads"]
    assert shrunk(site, may_shrink=("cache",)) == [""] * uploads_are_lost


def test_a_silenced_cache_does_not_count_in_the_backups_before_an_upgrade(site: Site) -> None:
    files = site.server.files = {"/site/uploads": 50_000, "/site/cache": 500_000}
    site.server.measures = False
    site.nights(3)
    site.server.measures = True
    site.night()
    files["/site/cache"] = 1
    assert shrunk(site, may_shrink=("cache",)) == []
