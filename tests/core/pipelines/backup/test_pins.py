"""The last backup with some data outlives the retention, whether or not an alert was raised."""

from __future__ import annotations

import random
from dataclasses import replace
from typing import Any

import pytest
from nightly_site import LIVE, Server, Site, unreadable

from hasteward import Gap, RestoreOptions, hookimpl
from hasteward.domain.errors import DependencyError
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.snapshots.holders import last_with_rows
from hasteward.pipelines.snapshots.missing_rows import TableWithoutRows
from hasteward.testing import load_engine
from hasteward_commands.backup.request import LastManifest
from hasteward_commands.copy.rules import missing_backups


@pytest.fixture
def site() -> Site:
    return Site()


def test_a_dropped_database_survives_for_30_days_and_then_nothing_is_left_of_the_pin(site: Site) -> None:
    good = site.night()
    del site.databases["logs"]

    for _ in range(30):
        newest = site.night()
        assert site.prune() == {good.snapshot, newest.snapshot}
    (reason,) = site.kept()[good.snapshot]
    newest = site.night()

    assert reason == f"pinned until {site.world.clock.now():%Y-%m-%d}: database logs has gone"
    site.prune()
    assert {snapshot.id for snapshot in site.store.listed} == {newest.snapshot, newest.manifest}


@pytest.mark.parametrize(("days", "is_kept"), [(0, False), (2, False), (3, True), (10**12, True)])
def test_the_period_is_that_of_the_prune(site: Site, days: int, is_kept: bool) -> None:
    good = site.night()
    del site.databases["logs"]
    site.nights(3)
    assert (good.snapshot in site.prune(days)) is is_kept


def test_a_trivial_loss_keeps_nothing(site: Site) -> None:
    site.night()
    del site.databases["api"]
    newest = site.night()
    assert site.prune() == {newest.snapshot}


@pytest.mark.parametrize("seed", range(8))
def test_no_prune_removes_the_last_copy_of_anything(site: Site, seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311  the same history for the same seed
    needed, last = set(), site.night()
    lost: set[str] = set()
    for number in range(12):
        # A database that was lost is left alone, because its further losses might be recurring.
        name = chance.choice(sorted({f"test{number}", *site.databases} - lost))
        size = chance.choice([0, 10_000, 15_000, 200_000])
        if 2 * size < site.databases.pop(name, 0) and name != "api":
            needed.add(last.snapshot)
            lost.add(name)
        site.databases.update({name: size} if size else {})
        # As the operator does it, with every alert silenced.
        last = site.night(usual_size=last.size, baseline=last.baseline, may_shrink=("*",))
        assert site.prune() >= needed | {last.snapshot}


def test_the_last_good_backup_stays_for_30_days_after_its_gap_has_closed(site: Site) -> None:
    good = site.night()
    (gap,) = site.night(LIVE).gaps
    site.world.clock.sleep(90 * 86400)
    site.night(LIVE)
    site.night()

    site.world.clock.sleep(30 * 86400 - 60)
    assert site.kept()[good.snapshot][-1].endswith(f"gap {gap.id} has closed")
    site.world.clock.sleep(120)
    assert good.snapshot not in site.kept()


@pytest.mark.parametrize("emptied", ["main", "logs"])
def test_accepting_the_gap_releases_its_backup_for_good(site: Site, emptied: str) -> None:
    good = site.nights(2)
    site.databases[emptied] = 1
    site.night()
    site.accept()
    assert good.snapshot not in site.kept()
    newest = site.night()
    site.prune()
    assert {snapshot.id for snapshot in site.store.listed} == {newest.snapshot, newest.manifest}


def test_accepting_a_gap_does_not_release_what_else_was_lost_that_night(site: Site) -> None:
    site.databases["wiki"] = 20_000
    good = site.night()
    del site.databases["wiki"]
    site.night(unreadable("logs"))
    site.accept()
    assert good.snapshot in site.prune()


@pytest.mark.parametrize(
    ("gap", "is_released"),
    [
        (Gap("toy.link", "", "/site/var/uploads", missing=True), True),
        (Gap("toy.link", "", "/site/various", missing=True), False),
        (Gap("toy.live", "", "/site/var/app.db"), False),
    ],
)
def test_only_a_gap_about_the_lost_files_releases_them(site: Site, gap: Gap, is_released: bool) -> None:
    files = site.server.files = {"/site/code": 90_000, "/site/var": 20_000}
    good = site.night()
    files["/site/var"] = 1
    site.night(gap)
    site.accept()
    assert (good.snapshot not in site.kept()) is is_released


def test_a_loss_in_a_night_without_a_listing_is_pinned_by_the_next_backup(site: Site) -> None:
    good = site.night()
    del site.databases["logs"]
    site.fail("snapshots")
    site.night()
    site.fail("")
    assert good.snapshot in site.prune()
    newest = site.night()
    assert site.prune() == {good.snapshot, newest.snapshot}


def test_backups_whose_manifests_cannot_be_read_are_pinned(site: Site) -> None:
    made = [site.night() for _ in range(4)]
    site.fail("read_small")
    made.append(site.night())
    assert site.prune() == {backup.snapshot for backup in made[1:]}


def test_a_backup_is_not_saved_without_its_pin(site: Site) -> None:
    good = site.night()
    del site.databases["logs"]
    calls = []

    def refuse_the_third_snapshot(call: str) -> None:
        calls.append(call)
        if call == "save" and calls.count(call) == 3:
            raise DependencyError("the store is away")

    site.store.on_call = refuse_the_third_snapshot
    with pytest.raises(DependencyError):
        site.night()
    assert site.prune() == {good.snapshot}


@pytest.mark.parametrize("only_the_newest", [False, True])
def test_a_copy_keeps_its_own_last_backup_with_the_data(site: Site, only_the_newest: bool) -> None:
    copied = site.night()
    target = list(site.store.listed)
    good = site.night()
    del site.databases["logs"]
    newest = site.nights(2)
    site.prune()
    since = site.entries()[0].snapshot.time if only_the_newest else None

    missing, _ = missing_backups(site.store.listed, target, SnapshotFilter(), since)
    target += [replace(part, copied=True) for lack in missing for part in lack.parts]

    assert missing_backups(site.store.listed, target, SnapshotFilter(), since)[0] == []
    site.store.listed = target
    assert site.prune() == {(copied if only_the_newest else good).snapshot, newest.snapshot}


def test_the_last_manifest_is_read_from_the_repository_only_if_this_machine_lacks_it(site: Site) -> None:
    cache, calls = LastManifest("site"), list[str]()
    site.store.on_call = calls.append
    last = site.nights(2, cache=cache, configuration={"hook": "canary"})
    assert calls.count("read_small") == 0
    assert b"canary" not in cache.get(last.manifest)

    cache.put(last.manifest, b"garbled")
    del site.databases["logs"]
    site.night(cache=cache)
    assert site.kept()[last.snapshot][0].endswith("database logs has gone")


@pytest.mark.parametrize(("uploads", "is_kept"), [(20_000, True), (4096, False)])
def test_a_folder_that_is_lost_on_the_day_of_the_upgrade_survives(
    site: Site, uploads: int, is_kept: bool
) -> None:
    files = site.server.files = {"/site/code": 90_000, "/site/uploads": uploads}
    site.server.measures = False
    good = site.night()
    site.server.measures = True
    del files["/site/uploads"]
    site.night()
    assert (good.snapshot in site.prune()) is is_kept


def test_a_gap_that_is_found_late_keeps_the_backup_that_has_the_folder(site: Site) -> None:
    files = site.server.files = {"/site/code": 90_000, "/site/uploads": 20_000}
    good = site.night()
    del files["/site/uploads"]
    site.nights(2)
    site.night(Gap("toy.link", "", "/site/uploads", missing=True))
    assert good.snapshot in site.prune(after_loss=0)


class ServerWithPosition(Server):
    """A server that tells its position, and is restarted before every backup."""

    position: BranchPosition | None = None

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return replace(super().identify(context, cluster), branch=self.position, boot=context.run.id)


def night_at(site: Site, writer: str, **position: int) -> str:
    """Back up a server that writes the line `writer`, and return the id of the backup."""
    server = ServerWithPosition()
    vars(server).update(vars(site.server), position=BranchPosition("h", position, writes=(writer,)))
    site.server = server
    site.world.engine = load_engine(server)
    return site.night().snapshot


def test_the_last_backup_before_a_server_went_back_is_kept_and_announced_once(site: Site) -> None:
    night_at(site, "a", a=90)
    left = night_at(site, "a", a=100)
    assert site.world.reporter.warnings() == []

    night_at(site, "a", a=50)
    newest = night_at(site, "a", a=150)

    assert site.world.reporter.warnings() == ["backup.break"]
    assert site.prune() == {left, newest}
    assert site.kept()[left][0].endswith("later backups may lack its commits")
    assert not any(entry.gaps for entry in site.entries())


def test_a_restore_names_the_backup_from_before_the_server_went_back(site: Site) -> None:
    left = night_at(site, "a", a=100)
    newest = night_at(site, "a", a=50)
    site.world.approval.answer = False

    result = site.world.restore(site.world.engine)

    assert (result.snapshot, [data.backup.id for data in result.passed_over]) == (newest, [left])
    assert "snapshot.before_break" in site.world.reporter.warnings()
    assert f"--snapshot {left[:8]}" in site.world.approval.plans[-1].notes[-1]


def test_no_fork_appears_when_the_backups_that_show_a_rollback_are_pruned(site: Site) -> None:
    first = night_at(site, "a", a=100)
    showing_it = night_at(site, "b", a=100, b=9), night_at(site, "b", a=50)
    tagged = night_at(site, "b", a=50, b=3)
    site.remove(*showing_it)

    # The next backup takes the tag over from the last manifest that has it.
    newest = night_at(site, "b", a=50, b=4)
    site.remove(tagged)

    assert [(entry.snapshot.id, entry.fork) for entry in site.entries()] == [(newest, None), (first, None)]
    assert site.entries()[0].history_tag


def test_the_rows_of_an_unread_table_come_from_the_last_backup_that_selected_and_read_them(
    site: Site,
) -> None:
    good = site.night()
    site.night(selection=Selection(("logs",)))
    site.server.unread = ("t",)  # Only the manifest tells.
    site.night()
    site.night(Gap(UNREAD_TABLE, "t is torn", "main.t", missing=True, database="main"))
    table = TableWithoutRows("main", "t", is_unread=True)

    assert last_with_rows(site.store, site.entries()[0], [table])[table].id == good.snapshot


@pytest.mark.parametrize("is_copy", [False, True])
def test_a_backup_of_another_branch_is_a_warning_unless_it_is_another_clusters(
    site: Site, is_copy: bool
) -> None:
    world = site.world
    night_at(site, "a", a=100)
    vars(site.server)["position"] = BranchPosition("h", {"b": 70}, {"a": 50}, writes=("b",))
    source = world.cluster
    if is_copy:
        world.cluster = replace(source, namespace="rehearsal")
        world.add(world.cluster)
    world.approval.answer = False

    world.restore(world.engine, RestoreOptions(from_cluster=source if is_copy else None))

    assert ("snapshot.other_branch" in world.reporter.warnings()) is not is_copy


@pytest.mark.parametrize(("left", "is_total"), [({}, True), ({"/srv/mail": 50_000}, False)])
def test_a_directory_that_has_only_unrelated_files_may_be_a_new_one(
    left: dict[str, int], is_total: bool
) -> None:
    site = Site()
    site.server.has_identifiers = False
    site.server.files = {"/srv/photos": 90_000, "/srv/mail": 50_000}
    site.night()
    site.server.files = {"/srv/unrelated": 200_000, **left}
    site.night()

    assert [pin.is_total for entry in site.entries() for pin in entry.pins] == [is_total]
