"""Gaps and collapses, night after night."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from nightly_site import LIVE, Site, unreadable, without

from hasteward import Gap
from hasteward.domain.backups.history import open_gaps
from hasteward.domain.snapshots.gaps import MORE_GAPS, NOT_COMPARED, SHRUNK, split_ids
from hasteward.domain.snapshots.listing import SnapshotFilter, SnapshotType
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.backup.run import BackupResult
from hasteward_commands.copy.rules import missing_backups
from hasteward_commands.gap_output import gap_facts, gaps_of
from hasteward_commands.prune.leftovers import leftovers


@pytest.fixture
def site() -> Site:
    return Site()


def test_a_gap_keeps_its_id_and_its_last_good_backup_until_it_is_accepted(site: Site) -> None:
    good, first = site.night(), site.night(unreadable("api"), unreadable("api"))
    site.night(unreadable("api"), reason="escrow")
    site.remove(first.snapshot)

    (gap,) = site.night(unreadable("api")).gaps

    assert (gap,) == first.gaps == site.entries()[0].gaps
    assert (gap.lost, gap.last_without, first.dropped) == (True, good.snapshot, ())
    assert site.kept()[good.snapshot] == (f"last without gap {gap.id}",)
    assert "api" in site.server.expected()
    assert not any(isinstance(event, Gap) for event in site.world.reporter.events)
    site.accept()
    assert site.night(unreadable("api")).gaps[0].accepted
    assert good.snapshot not in site.kept()
    assert not site.night().gaps
    assert not site.night(unreadable("api")).gaps[0].accepted


@pytest.mark.parametrize(
    ("gap", "lost", "after_upgrade"),
    [
        (unreadable("api"), True, True),
        (unreadable("new"), False, False),
        (unreadable("api.t"), True, False),
        (unreadable("api.new"), False, False),
        (Gap("toy.path", "a volume has gone", "/data", missing=True), True, False),
        (LIVE, False, False),
    ],
)
def test_only_what_an_earlier_backup_had_is_lost(
    site: Site, gap: Gap, lost: bool, after_upgrade: bool
) -> None:
    site.night()
    assert site.night(gap).gaps[0].lost is lost
    site.retag(gaps="", databases="")
    (found,) = site.night(gap).gaps
    assert (found.lost, bool(found.last_without)) == (after_upgrade, after_upgrade)


def torn(*parts: str, cause: str = "no lock") -> Gap:
    return Gap("dump.torn", "tables changed during the dump", cause, torn=parts)


def test_the_acceptance_of_torn_data_outlasts_clean_backups_and_prunes(site: Site) -> None:
    first = site.night(torn("main.t"))
    site.accept()
    site.night()
    site.remove(first.snapshot)
    site.remove(*leftovers(site.store.listed))

    gaps = site.night(torn("logs.t"), torn("logs.t", cause="other")).gaps

    assert {gap.subject: (gap.accepted, gap.torn) for gap in gaps} == {
        "no lock": (True, ("logs.t",)),
        "other": (False, ("logs.t",)),
    }


def test_each_backup_names_its_own_torn_data_even_among_many_gaps(site: Site) -> None:
    others = [unreadable(f"api.t{number}") for number in range(20)]
    site.night(torn("main.t"))
    assert site.night(torn("logs.t")).gaps[0].torn == ("logs.t",)
    site.night(*others)

    for part in ("main.t", "logs.t"):
        summary = site.night(*others, torn(part)).gaps[-1]
        assert (summary.code, summary.torn) == (MORE_GAPS, (part,))


def test_a_possibility_that_an_earlier_release_has_stored_is_no_lack_and_closes(site: Site) -> None:
    (gap,) = site.night(Gap("dump.no_transactions", "main.t is MyISAM", "main.t", database="main")).gaps
    assert not gap.lacks_data

    site.night()

    assert open_gaps(site.entries()) == []


def test_in_doubt_it_is_lost(site: Site) -> None:
    site.night()
    site.retag(gaps="", databases="")
    site.fail("read_small")
    assert site.night(unreadable("api")).gaps[0].lost


def test_a_dump_that_begins_again_on_another_member_has_only_its_own_gaps(site: Site) -> None:
    site.server.leaves = True
    assert not site.night().gaps


def test_a_capture_of_a_member_opens_no_gap(site: Site) -> None:
    site.night(type=SnapshotType.DIVERGED, instance=2)
    (gap,) = site.night(unreadable("api"), type=SnapshotType.DIVERGED, instance=2).gaps
    assert (gap.lost, open_gaps(site.entries())) == (False, [])


def test_a_dropped_database_is_said_once_and_each_backup_reads_one_manifest(site: Site) -> None:
    site.night()
    del site.databases["api"]
    calls: list[str] = []
    site.store.on_call = calls.append

    assert [site.night().dropped for _ in range(2)] == [("api",), ()]
    assert site.world.reporter.warnings() == ["backup.dropped"]
    assert [calls.count(call) for call in ("save", "snapshots", "read_small")] == [4, 2, 2]


def test_a_collapse_stays_until_the_size_is_back(site: Site) -> None:
    good = site.night()
    del site.databases["main"]

    ((gap,),) = {site.night().gaps for _ in range(7)}

    assert (gap.code, gap.last_without) == (SHRUNK, good.snapshot)
    assert "database main has gone" in gap.text
    site.databases["main"] = 90_000
    assert not site.night().gaps
    del site.databases["main"]
    assert site.night().gaps[0].id != gap.id


def test_an_accepted_size_is_the_usual_one_also_after_a_prune(site: Site) -> None:
    for _ in range(4):
        site.night()
    del site.databases["main"]
    shrunk = site.night()
    site.accept()
    record = site.store.listed[-1]

    assert not site.night().gaps
    assert record.id not in leftovers(site.store.listed) | leftovers([record])
    site.remove(shrunk.snapshot)
    assert record.id in leftovers(site.store.listed)
    assert not site.night().gaps
    del site.databases["logs"]
    assert site.night().shrunk_from == 20_100


def test_a_further_collapse_is_a_new_gap_with_the_same_good_backup(site: Site) -> None:
    site.night()
    del site.databases["main"]
    (first,) = site.night().gaps
    del site.databases["logs"]
    (second,) = site.night().gaps
    assert (second.id != first.id, second.last_without) == (True, first.last_without)


@pytest.mark.parametrize(
    ("nights", "dropped", "alarm"),
    [(8, ["copy"], False), (8, ["copy", "api"], False), (8, ["copy", "main"], True), (16, ["copy"], True)],
)
def test_a_short_lived_database_is_no_collapse(
    site: Site, nights: int, dropped: list[str], alarm: bool
) -> None:
    site.night()
    site.databases["copy"] = 300_000
    for _ in range(nights):
        site.night()
    for name in dropped:
        del site.databases[name]
    assert [bool(site.night().gaps) for _ in range(2)] == [alarm] * 2


def test_a_short_lived_database_is_no_collapse_if_an_earlier_one_had_its_name(site: Site) -> None:
    site.nights(2)
    for size in (1000, 900_000):
        site.databases["test"] = size
        site.nights(3)
        del site.databases["test"]
        assert site.night().gaps == ()
        site.world.clock.sleep(20 * 86400)
        site.night()


def test_the_first_database_of_a_server_is_no_short_lived_one(site: Site) -> None:
    del site.databases["main"]
    site.night()
    site.retag(data="none")
    site.databases["main"] = 100_000
    site.night()
    site.night()
    del site.databases["main"]
    assert site.night().gaps


@pytest.mark.parametrize(("size", "alarm"), [(900, False), (100, True)])
def test_a_tiny_backup_must_lose_nearly_all(site: Site, size: int, alarm: bool) -> None:
    site.server.databases = {"state": 3000}
    site.night()
    site.server.databases = {"state": size}
    assert bool(site.night().gaps) is alarm


@pytest.mark.parametrize("seen_before", [True, False])
@pytest.mark.parametrize(("excluded", "alarm"), [("api", True), ("main", False)])
def test_only_excluding_what_has_gone_ends_a_collapse(
    site: Site, excluded: str, alarm: bool, seen_before: bool
) -> None:
    site.night()
    site.databases["main"] = 1
    if seen_before:
        site.night()
    assert [bool(site.night(selection=without(excluded)).gaps) for _ in range(2)] == [alarm] * 2


@pytest.mark.parametrize("selection", [Selection(exclude_table_data=("t",)), Selection(("api",))])
def test_a_narrower_selection_is_no_collapse(site: Site, selection: Selection) -> None:
    site.night()
    site.databases["main"] = 1
    assert not site.night(selection=selection).gaps


def test_a_gap_follows_its_job_until_its_subject_is_excluded(site: Site) -> None:
    site.night(schedule_name="nightly")
    (gap,) = site.night(unreadable("api"), schedule_name="nightly").gaps
    site.night(unreadable("api"), reason="escrow")
    site.night(unreadable("api"), schedule_name="nightly", selection=without("logs"))
    site.night(selection=without("api"))
    assert open_gaps(site.entries()) == [gap]
    assert not site.night(schedule_name="nightly", selection=without("api")).dropped
    assert not open_gaps(site.entries())


def test_a_smaller_cluster_is_a_collapse_until_it_turns_out_to_be_a_namesake(site: Site) -> None:
    def night(identity: str, size: int) -> list[tuple[str, bool]]:
        site.world.servers.identity, site.databases["main"] = identity, size
        return [(gap.code, gap.accepted) for gap in site.night(LIVE).gaps]

    night("production", 100_000)
    site.accept()
    assert night("staging", 1) == night("staging", 1) == [(SHRUNK, False), (LIVE.code, False)]
    assert night("production", 100_000) == [(LIVE.code, True)]
    assert night("staging", 1) == [(LIVE.code, False)]


def test_a_listing_that_fails_closes_no_gap(site: Site) -> None:
    site.night()
    del site.databases["main"]
    before = site.night().gaps
    site.fail("snapshots")
    assert [gap.code for gap in site.night().gaps] == [NOT_COMPARED]
    site.fail("")
    assert site.night().gaps == before
    site.retag(gaps="garbled")
    assert [gap.code for gap in open_gaps(site.entries())] == [NOT_COMPARED]


@pytest.mark.parametrize("by_earlier_version", [True, False])
def test_gaps_outlast_a_backup_that_was_not_compared_and_a_prune(
    site: Site, by_earlier_version: bool
) -> None:
    good = site.night()
    before = site.night(unreadable("main")).gaps
    recorded = list(site.store.listed)
    site.fail("snapshots")
    site.night(unreadable("main"))
    site.fail("")
    if by_earlier_version:
        site.retag(gaps="", databases="")
        site.store.listed[: len(recorded)] = recorded

    site.remove(*{entry.snapshot.id for entry in site.entries()} - site.kept().keys())

    assert good.snapshot in site.kept()
    assert {*before} <= {*open_gaps(site.entries())}
    assert site.night(unreadable("main")).gaps == before


def test_a_collapse_outlasts_a_server_that_is_created_again(site: Site) -> None:
    site.world.servers.identity = "first"
    site.night()
    del site.databases["main"]
    (gap,) = site.night().gaps
    for site.world.servers.identity in ("second", "third", "third"):
        assert site.night().gaps == (gap,)


def test_thousands_of_odd_gaps_fit_and_no_later_one_is_accepted_with_them(site: Site) -> None:
    odd = 'a,"\0\udcff😀' * 40
    gaps = [Gap("toy.odd", odd, f"{odd}{number}", hint=odd) for number in range(1200)]

    found = site.night(*gaps).gaps

    tag, facts = site.store.listed[0].tags.gaps, gap_facts(found)
    assert (len(tag) < 64_000, "," in tag, len(json.dumps(facts)) < 2500) == (True, False, True)
    assert split_ids(gap.id for gap in gaps_of({"gaps": [*facts, "…"]})) == {gap.id for gap in found}
    site.accept()
    assert all(gap.accepted for gap in site.night(*reversed(gaps)).gaps)
    assert [gap.code for gap in site.night(*gaps[:-1], LIVE).gaps if not gap.accepted] == [MORE_GAPS]


def test_each_of_many_lost_databases_stays_expected(site: Site) -> None:
    names = [f"tenant{number}" for number in range(30)]
    site.databases |= dict.fromkeys(names, 1)
    site.night()
    for _ in range(2):
        assert all(gap.lost for gap in site.night(*map(unreadable, names)).gaps)
    assert {*names} <= site.server.expected()


def test_with_a_baseline_only_a_change_is_listed_and_an_acceptance_is_recorded(site: Site) -> None:
    def after(last: BackupResult, *accepted: str) -> BackupResult:
        return site.night(usual_size=last.size, baseline=last.baseline, accepted=accepted)

    last = site.night()
    site.fail("snapshots")
    assert not after(last).gaps
    site.fail("")
    del site.databases["api"]
    last = after(last)
    assert last.dropped == ("api",)
    site.databases["main"] = 1
    (gap,) = (last := after(after(last), "unknown")).gaps
    assert not after(last, gap.id).gaps
    assert site.entries()[1].gaps[0].accepted


def test_an_acceptance_that_cannot_be_recorded_does_not_fail_the_backup(site: Site) -> None:
    (gap,) = site.night(LIVE).gaps
    site.store.on_call = lambda _: site.fail("save.write") if len(site.entries()) == 2 else None
    assert site.night(LIVE, accepted=(gap.id,)).gaps[0].accepted
    assert "accept.failed" in site.world.reporter.warnings()


def test_an_incomplete_database_of_an_earlier_version_is_a_gap(site: Site) -> None:
    good = site.night()
    earlier = list(site.store.listed)
    site.night()
    site.retag(gaps="", incomplete="api")
    site.store.listed[:2] = earlier
    (gap,) = open_gaps(site.entries())
    assert (gap.code, gap.subject, gap.last_without) == ("backup.incomplete", "api", good.snapshot)


def test_a_copy_without_the_last_good_backup_keeps_the_one_before_and_gets_the_records(site: Site) -> None:
    older, good, _, _ = site.night(), site.night(), site.night(LIVE), site.night(LIVE)
    site.remove(good.snapshot)
    assert older.snapshot in site.kept()
    target = list(site.store.listed)
    site.accept()
    accepted = site.store.listed[-1]
    retired = replace(accepted, id="r", tags=replace(accepted.tags, type=SnapshotType.RETIRED))
    site.world.clock.sleep(86400)

    missing, _ = missing_backups(
        [*target, accepted, retired], target, SnapshotFilter(), site.world.clock.now()
    )

    assert [lack.parts for lack in missing] == [(accepted, retired)]
