"""What counts as evidence that a later state has the commits of an earlier one, and what a break is."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from made_snapshots import at, data

from hasteward.domain.reading import Known
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.relation import (
    NOW,
    DataState,
    Relation,
    are_comparable,
    could_look_forked,
    has_reached,
    is_ahead,
    is_same_server,
    may_contain,
    may_lack_commits,
    relate,
    shows_break,
    starts_history,
)
from hasteward.domain.snapshots.tags import NO_DATA, text_tag


def server(
    name: str, position: dict[str, int] | None = None, past: dict[str, int] | None = None, **facts: Any
) -> DataState:
    """A state of the server `name`, which writes the line of that name."""
    branch = None if position is None else BranchPosition("h", position, past or {}, writes=(name,))
    return DataState(name, at(0), {"id": name}, branch, **facts)


def changed(state: DataState, **position: Any) -> DataState:
    assert state.position
    return replace(state, position=replace(state.position, **position))


def in_order(earlier: DataState, later: DataState) -> tuple[DataState, DataState]:
    return replace(earlier, name="earlier", time=at(10)), replace(later, name="later", time=at(20))


def relation(earlier: DataState, later: DataState) -> Relation:
    return relate(*in_order(earlier, later))


def after_break(earlier: DataState, later: DataState) -> Relation:
    return relation(replace(earlier, is_broken=True), later)


PRIMARY = server("a", {"a": 100})
PROMOTED = server("b", {"b": 150}, {"a": 100})


def test_a_line_with_another_start_is_another_line() -> None:
    first = changed(PROMOTED, starts={"b": "100"})
    ahead = changed(first, position={"b": 900})
    second = changed(ahead, past={"a": 90}, starts={"b": "90"})
    successor = changed(server("c", {"c": 950}, {"a": 90, "b": 900}), starts={"b": "90", "c": "900"})
    of_standby = changed(first, writes=None)

    assert relation(first, ahead) is Relation.FOLLOWS
    assert relation(second, successor) is Relation.CONTINUES
    for earlier, later in ((first, second), (second, first), (first, successor), (second, of_standby)):
        assert relation(earlier, later) is Relation.FORK
        assert not starts_history(earlier, later)
    assert first.position
    assert second.position
    assert could_look_forked(first.position, second.position)


def test_a_line_whose_start_is_unknown_passes_for_any_of_its_name() -> None:
    known = changed(PROMOTED, starts={"b": "100"}, promoted="monday")

    assert relation(known, PROMOTED) is relation(PROMOTED, known) is Relation.FOLLOWS


def test_another_promotion_at_the_same_start_is_a_break_but_proves_no_fork() -> None:
    first = changed(PROMOTED, promoted="monday")

    assert relation(first, changed(first, position={"b": 900})) is Relation.FOLLOWS
    assert relation(first, changed(first, position={"b": 900}, promoted="friday")) is Relation.UNKNOWN


def test_states_without_positions_follow_each_other_until_their_logs_break() -> None:
    assert relation(server("a"), server("a")) is Relation.FOLLOWS
    assert relation(server("a"), server("b")) is Relation.FOLLOWS
    assert after_break(server("a"), server("a")) is Relation.UNKNOWN


def test_only_a_state_that_continues_or_follows_counts_as_unbroken() -> None:
    assert {each for each in Relation if each.is_unbroken} == {Relation.CONTINUES, Relation.FOLLOWS}


def test_a_server_that_has_not_restarted_has_its_data_even_if_its_log_was_reset() -> None:
    before = replace(PRIMARY, boot="monday")

    assert after_break(before, server("a", {"a": 1}, boot="monday")) is Relation.CONTINUES
    assert after_break(before, server("a", {"a": 1}, boot="tuesday")) is Relation.UNKNOWN


def test_a_seam_or_a_recorded_restore_is_evidence_for_that_very_state() -> None:
    assert after_break(PRIMARY, server("b", has=frozenset({"earlier"}))) is Relation.CONTINUES
    assert after_break(PRIMARY, server("b", has=frozenset({"another"}))) is Relation.UNKNOWN


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        pytest.param(PRIMARY, server("b", {"a": 100}), id="a replica"),
        pytest.param(PRIMARY, PROMOTED, id="a failover"),
        pytest.param(PROMOTED, server("a", {"a": 160}, {"b": 150}), id="a failover and back"),
        pytest.param(server("b", {"a": 9, "b": 5}), server("a", {"a": 9, "b": 5}), id="two writers"),
        pytest.param(PRIMARY, changed(PRIMARY, writes=()), id="a counter that all members share"),
    ],
)
def test_numbers_that_another_server_has_issued_are_evidence(earlier: DataState, later: DataState) -> None:
    assert after_break(earlier, later) is Relation.CONTINUES


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        pytest.param(PRIMARY, server("a", {"a": 900}), id="its own numbers"),
        pytest.param(PRIMARY, server("a", {"a": 900}, first_saved=at(1)), id="also if it was saved before"),
        pytest.param(PRIMARY, changed(PROMOTED, writes=None), id="a later writer that is unknown"),
        pytest.param(changed(PRIMARY, writes=None), PRIMARY, id="an earlier writer that is unknown"),
        pytest.param(PRIMARY, changed(PROMOTED, past={}, forgotten_until=100), id="a forgotten line"),
        pytest.param(PRIMARY, changed(PROMOTED, history="upgraded"), id="another history"),
        pytest.param(server("a", {}), PROMOTED, id="no number yet"),
        pytest.param(PRIMARY, server("b", {"a": 99}), id="another server that is merely behind"),
    ],
)
def test_some_positions_are_neither_evidence_nor_a_break(earlier: DataState, later: DataState) -> None:
    assert relation(earlier, later) is Relation.FOLLOWS
    assert after_break(earlier, later) is Relation.UNKNOWN


def test_a_primary_continues_its_replica_only_if_it_was_there_before() -> None:
    """A new server with the primary's server id may have counted up to the same number."""
    replica = server("b", {"a": 90})

    assert after_break(replica, replace(PRIMARY, first_saved=at(9))) is Relation.CONTINUES
    assert after_break(replica, replace(PRIMARY, first_saved=at(10))) is Relation.UNKNOWN


def test_a_replacement_with_the_same_server_id_is_a_break_whatever_its_numbers() -> None:
    replacement = replace(server("a", {"a": 900}), identifiers={"id": "new"})

    assert relation(PRIMARY, replacement) is Relation.UNKNOWN
    assert not starts_history(*in_order(PRIMARY, replacement))


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        pytest.param(server("a", {"a": 101}), PROMOTED, id="a failover that loses a commit"),
        pytest.param(PROMOTED, server("a", {"a": 120}), id="an old primary that returns"),
        pytest.param(PROMOTED, server("c", {"c": 170}, {"a": 100}), id="two promoted replicas"),
    ],
)
def test_two_servers_fork_if_they_share_a_past_and_go_different_ways(
    earlier: DataState, later: DataState
) -> None:
    assert relation(earlier, later) is Relation.FORK
    assert not starts_history(*in_order(earlier, later))


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        pytest.param(PRIMARY, server("a", {"a": 99}), id="older files"),
        pytest.param(PRIMARY, server("a", {}), id="a reset"),
        pytest.param(PROMOTED, server("b", {"a": 100}), id="files from before its promotion"),
        pytest.param(changed(PRIMARY, writes=None), server("a", {"a": 99}), id="after an earlier release"),
    ],
)
def test_a_server_that_goes_back_on_its_own_line_starts_a_history_and_is_no_fork(
    earlier: DataState, later: DataState
) -> None:
    assert relation(earlier, later) is Relation.UNKNOWN
    assert starts_history(*in_order(earlier, later))


def test_a_primary_that_is_behind_its_replica_has_gone_back() -> None:
    assert relation(server("b", {"a": 101}), PRIMARY) is Relation.UNKNOWN


def test_a_restore_into_an_empty_server_starts_a_history_and_is_no_fork() -> None:
    refilled = server("a", {"a": 120}, refilled=at(15))

    assert relation(PROMOTED, refilled) is Relation.UNKNOWN
    assert relation(PRIMARY, refilled) is Relation.UNKNOWN
    assert starts_history(*in_order(PROMOTED, refilled))


def test_a_refill_from_before_the_earlier_state_is_no_break() -> None:
    assert relation(PRIMARY, server("a", {"a": 120}, refilled=at(10))) is Relation.FOLLOWS
    # The clock of the restore was ahead, but both states record it.
    both = replace(PRIMARY, refilled=at(15))
    assert relation(both, both) is Relation.FOLLOWS


def test_a_promoted_replica_whose_log_was_reset_does_not_fork_from_its_former_primary() -> None:
    """It still reports what it had replicated, which is in the past of that primary's own line."""
    failed_back = server("a", {"b": 150}, {"a": 100})

    assert relation(failed_back, server("b", {"a": 100})) is Relation.UNKNOWN
    assert relation(failed_back, server("b", {"a": 99})) is Relation.FORK


def test_after_a_break_a_position_is_evidence_only_with_the_numbers_that_the_server_has_issued() -> None:
    promoted = server("b", {"a": 8}, {"b": 1})

    assert relation(promoted, server("c", {"a": 8})) is Relation.CONTINUES
    assert after_break(promoted, server("c", {"a": 8})) is Relation.UNKNOWN
    assert after_break(promoted, server("c", {"a": 8}, {"b": 1})) is Relation.CONTINUES


def test_own_numbers_that_grow_while_the_position_stands_still_are_the_true_position() -> None:
    end = BranchPosition("h", {"a": 8}, {"b": 2}, writes=("b",))

    assert end.seen_after(replace(end, past={"b": 1})) == replace(end, position={"b": 2}, past={"a": 8})
    assert end.seen_after(end) == end
    assert end.seen_after(replace(end, position={"a": 7}, past={})) == end


def test_another_server_that_was_saved_at_the_same_time_is_a_namesake() -> None:
    assert relation(server("a"), server("b", first_saved=at(9))) is Relation.NAMESAKE
    assert relation(PRIMARY, server("b", {"b": 7}, first_saved=at(9))) is Relation.NAMESAKE
    assert relation(server("a"), server("b", first_saved=at(11))) is Relation.FOLLOWS
    assert relation(server("a"), server("a", first_saved=at(9))) is Relation.FOLLOWS


def test_a_replica_that_is_saved_too_is_no_namesake() -> None:
    assert relation(PRIMARY, server("b", {"a": 90}, first_saved=at(9))) is Relation.FOLLOWS


def test_positions_show_a_break_only_if_both_states_have_one() -> None:
    assert shows_break(PRIMARY, server("a", {"a": 1}))
    assert not shows_break(PRIMARY, server("a"))
    assert not shows_break(server("a"), PRIMARY)
    assert not starts_history(PRIMARY, server("a", {"a": 101}))


def test_a_state_is_ahead_only_of_a_server_that_lags_behind_it() -> None:
    assert is_ahead(PRIMARY, server("b", {"a": 99}))
    assert not is_ahead(PRIMARY, server("b", {"a": 100}))
    assert not is_ahead(PRIMARY, server("a", {"a": 99}))
    assert not is_ahead(PRIMARY, server("b"))


def test_servers_are_the_same_if_their_identifiers_agree_or_both_have_none() -> None:
    assert is_same_server({}, {})
    assert is_same_server({"id": "a"}, {"id": "a", "uid": "1"})
    assert not is_same_server({"id": "a"}, {})
    assert not is_same_server({"id": "a", "uid": "1"}, {"id": "a", "uid": "2"})


def test_a_backup_and_a_live_server_tell_the_same_facts() -> None:
    assert PRIMARY.position
    origin = DataOrigin(frozenset({"day1"}), refilled=at(2)).text
    backup = data(3, identity="id=a", branch=PRIMARY.position.tag, boot=text_tag("1,2"), restored=origin)
    live = Identity({"id": "a"}, branch=PRIMARY.position, boot="1,2", origins=(origin,))
    expected = replace(PRIMARY, boot="1,2", has=frozenset({"day1"}), refilled=at(2), first_saved=at(1))

    assert DataState.of_backup(backup, at(1)) == replace(expected, name="day3", time=at(3))
    assert DataState.of_server(live, at(1)) == replace(expected, name="", time=NOW)


def test_an_empty_server_has_no_position() -> None:
    assert PRIMARY.position
    live = Identity(data=Known(value=False, source="a query"), branch=PRIMARY.position)

    assert DataState.of_backup(data(1, branch=PRIMARY.position.tag, data=NO_DATA)).position is None
    assert DataState.of_server(live).position is None


def test_only_positions_in_one_history_are_comparable() -> None:
    assert are_comparable(PRIMARY, PROMOTED)
    assert not are_comparable(PRIMARY, changed(PROMOTED, history="other"))
    assert not are_comparable(PRIMARY, server("a"))
    assert not are_comparable(server("a"), PRIMARY)


def test_a_forgotten_line_may_be_contained_but_is_not_reached() -> None:
    forgetful = changed(PROMOTED, past={}, forgotten_until=100)

    assert (may_contain(forgetful, PRIMARY), has_reached(forgetful, PRIMARY)) == (True, False)
    for has_numbers in (may_contain, has_reached):
        assert has_numbers(PROMOTED, PRIMARY)
        assert not has_numbers(PRIMARY, PROMOTED)
        assert not has_numbers(PRIMARY, server("a"))
        assert not has_numbers(server("a"), PRIMARY)


def test_lower_numbers_are_a_sign_of_lost_commits_even_without_a_restart() -> None:
    saved, rolled_back = in_order(server("a", {"a": 100}, boot="1"), server("a", {"a": 90}, boot="1"))

    assert relate(saved, rolled_back) is Relation.CONTINUES
    assert may_lack_commits(rolled_back, of=saved)
    assert not may_lack_commits(changed(rolled_back, position={"a": 100}), of=saved)
    assert not may_lack_commits(replace(rolled_back, position=None), of=saved)


def test_positions_could_look_forked_only_with_a_common_line_and_different_writers() -> None:
    first = BranchPosition("h", {"a": 100}, writes=("a",))

    assert could_look_forked(first, BranchPosition("h", {"b": 5}, {"a": 90}, writes=("b",)))
    assert not could_look_forked(first, BranchPosition("h", {"a": 5}, writes=("a",)))
    assert not could_look_forked(first, BranchPosition("h", {"b": 5}, writes=("b",)))
