"""A run saves what is new in the log, and follows the backups."""

from __future__ import annotations

import tempfile
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
from logged_toy import HOUR, LoggedToy, started

from hasteward.domain.errors import DependencyError, Refused
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.snapshots.selection import Selection
from hasteward.testing import FailNth, Killed, KillNth
from hasteward_pitr.logs.exclusions import unallowed
from hasteward_testing.faults import no_fault

WITHOUT_ROWS = Selection(exclude_table_data=("secret",))


def test_the_logs_need_a_backup_that_they_continue() -> None:
    site = LoggedToy()
    with pytest.raises(Refused, match="this server has none"):
        site.save_after("unknown")
    backup = site.back_up()
    site.logs.reset()
    with pytest.raises(Refused, match=f"backup {backup[:8]} is not continued") as refusal:
        site.save()
    assert refusal.value.code == "logs.no_base"


def test_a_server_without_a_log_is_refused_before_the_first_chain() -> None:
    site = LoggedToy()
    site.logs.is_off = True
    with pytest.raises(Refused, match="keeps no log"):
        site.save()


def test_the_last_piece_is_extended_until_it_is_full() -> None:
    site = started()
    for _ in range(2):
        site.logs.write()
        assert site.save().size == len("1767323049 add 726f7720330a\n")
    (chain,) = site.chains
    assert (len(chain.pieces), len(chain.superseded)) == (2, 1)
    assert site.saved_rows() == site.rows


@pytest.mark.parametrize("commits", [0, 1], ids=["short piece", "full piece"])
def test_an_idle_log_is_saved_only_once_an_hour(commits: int) -> None:
    site = started()
    site.logs.write(commits)
    first = site.save()
    idle = site.save()
    assert (idle.pieces, idle.snapshot, idle.until) == (0, first.snapshot, site.clock.now())
    site.clock.sleep(HOUR)
    renewed = site.save()
    assert (renewed.pieces, renewed.size, site.chains[0].until) == (1, 0, site.clock.now())


def test_a_dry_run_names_its_steps_and_saves_nothing() -> None:
    site = LoggedToy()
    site.back_up()

    def steps() -> str:
        before = list(site.repository.listed)
        site.world.approval.answer = False
        assert site.save().dry_run
        site.world.approval.answer = True
        assert site.repository.listed == before
        return "; ".join(step.text for step in site.world.approval.plans[-1].steps)

    assert steps().startswith("save the log that follows the backup of")
    site.save()
    site.back_up()
    assert "of log.0001; save the log that follows" in steps()
    site.logs.reset()
    assert steps().startswith("report that the saved logs end at")


def test_a_newer_backup_becomes_the_base_and_the_earlier_one_stays() -> None:
    site = started()
    before = site.rows, site.moment()
    site.logs.write()
    site.back_up()
    site.save()
    (chain,) = site.chains
    assert len(chain.named_bases) == 2
    assert site.saved_rows(before[1]) == before[0]


@pytest.mark.parametrize("flaw", ["incomplete", "no position"])
def test_a_backup_that_cannot_serve_is_examined_only_once(flaw: str) -> None:
    site = started()
    site.logs.is_off = flaw == "no position"
    backup = site.back_up()
    site.logs.is_off = False
    if flaw == "incomplete":
        site.flag_incomplete(backup)
    assert site.save().pieces == 1
    site.repository.on_call = FailNth(1, match="read")
    assert site.save().pieces == 0
    assert len(site.chains[0].named_bases) == 1


@pytest.mark.parametrize("has_members", [False, True])
def test_a_killed_run_loses_nothing_and_the_next_one_finds_the_backup(has_members: bool) -> None:
    for nth in range(1, 100):
        site = started(has_members=has_members)
        site.logs.write(4)
        site.toy.backed_up = 2 if has_members else 1
        newest = site.back_up()
        site.logs.write(4)
        site.save_after(site.chains[0].last_snapshot.id)
        saved_rows = site.rows
        site.logs.rotate()
        site.repository.on_call = fault = KillNth(nth)
        with suppress(Killed):
            site.save()
        site.repository.on_call = no_fault
        assert site.saved_rows() == saved_rows
        assert not site.save().broken
        assert site.chains[0].base_of(site.snapshot(newest))
        if not fault.struck:
            break
    assert not fault.struck


def test_the_chain_moves_to_the_member_of_the_newest_backup_without_a_hole() -> None:
    site = started(has_members=True)
    site.logs.write()
    between = site.rows, site.moment()
    site.toy.backed_up = 2
    site.back_up()
    site.logs.write()
    result = site.save()
    assert (result.member, result.broken) == (site.chains[0].last.member, None)
    assert [chain.last.member.rpartition("-")[2][0] for chain in site.chains] == ["2", "1"]
    assert site.saved_rows(between[1]) == between[0]
    assert site.saved_rows() == site.rows


def test_the_chain_stays_with_its_member_if_the_other_log_is_damaged() -> None:
    site = started(has_members=True)
    site.toy.backed_up = 2
    site.back_up()
    site.logs.files["box-2"]["log.0001"] += "0 incident -\n"
    site.logs.write()
    assert site.save().broken is None
    assert site.save().pieces == 0
    assert len(site.chains) == 1


def test_a_run_with_an_old_listing_makes_no_hole() -> None:
    site = started()
    site.logs.write(2)
    site.save()
    early = site.rows, site.moment()
    listing = list(site.repository.listed)
    site.back_up()
    site.save()
    site.logs.write()
    site.save(listing)
    (chain,) = site.chains
    assert len(chain.parts()) == 1
    starts = [stored.piece.offset for stored in chain.pieces_to_read()]
    assert starts == sorted(starts)
    assert site.saved_rows(early[1]) == early[0]


def test_a_run_after_the_last_piece_continues_it_and_sees_no_backup() -> None:
    site = started()
    site.back_up()
    site.logs.write()
    site.repository.on_call = FailNth(1, match="snapshots")
    assert site.save_after(site.chains[0].last_snapshot.id).pieces == 1
    assert len(site.chains[0].named_bases) == 1


def test_a_last_piece_that_is_no_piece_leads_to_a_listing() -> None:
    site = started()
    site.logs.write()
    assert site.save_after(site.stored(SnapshotType.BACKUP)[0].id).pieces == 1


def test_an_identifier_that_is_not_read_again_stays_in_the_tags() -> None:
    site = started()
    last = site.repository.listed.pop()
    site.repository.listed.append(replace(last, tags=replace(last.tags, identity="toy-id=t1&uid=7")))
    site.logs.write()
    site.save()
    assert site.chains[0].last_snapshot.identifiers == {"toy-id": "t1", "uid": "7"}


def test_what_the_backups_leave_out_is_saved_only_if_it_is_named() -> None:
    site = LoggedToy()
    site.back_up(selection=WITHOUT_ROWS)
    for selection in (WITHOUT_ROWS, Selection()):
        with pytest.raises(Refused, match="leave out secret") as refusal:
            site.save(selection=selection)
        assert refusal.value.hint.endswith("--logs-may-contain secret")
    assert site.chains == []
    assert site.save(selection=WITHOUT_ROWS, may_contain=("secret",)).pieces == 1


def test_a_selection_of_databases_leaves_out_the_others() -> None:
    assert unallowed(Selection(databases=("a",)), ["c"], lambda: ["a", "b", "c"]) == ["b"]


def test_the_logs_stop_when_the_job_has_come_to_leave_something_out() -> None:
    site = LoggedToy()
    site.back_up(schedule_name="nightly")
    site.save()
    site.back_up(selection=WITHOUT_ROWS)
    assert site.save().until
    site.back_up(selection=WITHOUT_ROWS, schedule_name="nightly")
    with pytest.raises(Refused, match="leave out secret"):
        site.save()


def test_a_missing_temporary_folder_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    site = started()
    site.logs.write()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "gone"))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "gone"))
    with pytest.raises(DependencyError, match=r"could not be kept in .*gone"):
        site.save()


@pytest.mark.parametrize("is_broken", [False, True])
def test_a_refusal_of_the_repository_is_no_damage_of_the_log(is_broken: bool) -> None:
    site = started()
    if is_broken:
        site.logs.reset()
        site.save()
        site.back_up()
    site.logs.write()
    site.repository.on_call = FailNth(1, Refused("the store is full"), match="save")
    with pytest.raises(Refused, match="the store is full"):
        site.save()
    assert site.save().broken is None
