"""Evidence through the states in between: predecessors, backups left behind, and chains that have ended."""

from __future__ import annotations

from made_snapshots import at

from hasteward.domain.recovery.timeline import name_of_end
from hasteward.domain.snapshots.listing import Snapshot

from tests.core.domain.recovery.servers import SHOP, Server, logged, primary


def left_behind(server: Server) -> list[Snapshot]:
    timeline = server.timeline
    return [entry.snapshot for entry in timeline.left_behind(timeline.live_state(server.look))]


def predecessors(server: Server) -> list[str]:
    timeline = server.timeline
    return [found["id"] for found in timeline.predecessors(timeline.live_state(server.look))]


def has_end_of_logs(server: Server, source: Server) -> bool:
    timeline = server.timeline
    end = timeline.end_of(source.chain)
    assert end
    return timeline.is_carried_into(end, timeline.live_state(server.look))


def test_the_name_of_a_chains_end_changes_only_with_new_commits() -> None:
    server, _ = logged()
    name = name_of_end(server.chain)

    server.save_logs(2, written=0)
    assert name_of_end(server.chain) == name
    server.save_logs(3)
    assert name_of_end(server.chain) != name


def test_a_chain_that_no_backup_leads_into_has_no_end() -> None:
    server, base = logged()
    server.damage(base)

    assert (server.timeline.end_of(server.chain), server.timeline.ends) == (None, [])
    assert server.timeline.in_doubt_after(server.chain) == []


def test_the_end_of_a_chain_is_reached_from_a_whole_backup_if_there_is_one() -> None:
    server, whole = logged()
    extra = server.dump(2, SHOP)
    server.start_logs_from(extra)
    server.save_logs(2.5)

    assert [end.entry.snapshot for end in server.timeline.ends] == [whole]
    server.forget(whole)
    assert [end.entry.snapshot for end in server.timeline.ends] == [extra]


def test_only_what_can_be_restored_counts_as_saved_later() -> None:
    server, _ = logged()
    server.damage(server.dump(2))
    server.other("b", is_empty=True).dump(3)
    server.dump(4)

    assert [data.time for data in server.timeline.after(at(1))] == [at(1.5), at(4)]


def test_a_restored_backup_carries_the_logs_before_it_unless_it_is_of_one_database() -> None:
    lost, _ = logged()
    whole, extra = lost.dump(2), lost.dump(3, SHOP)
    replacement = lost.other("b")

    replacement.restore(extra.tags.run)
    assert not has_end_of_logs(replacement, lost)
    replacement.restore(whole.tags.run)
    assert has_end_of_logs(replacement, lost)


def test_a_backup_from_after_a_break_carries_nothing_from_before_it() -> None:
    server, _ = logged()
    server.restart()
    server.find_break(2)
    server.dump(3)

    assert not has_end_of_logs(server, server)


def test_the_predecessors_of_a_server_go_back_through_several_replacements() -> None:
    first = Server()
    second, third = first.other("b"), first.other("c")
    second.restore(first.dump(1).tags.run)
    third.restore(second.dump(2).tags.run)
    third.dump(3)
    first.other("d").dump(4)

    assert predecessors(third) == ["b", "a"]


def test_a_server_that_is_still_saved_is_no_predecessor_of_its_clone() -> None:
    original = Server()
    clone = original.other("b")
    clone.restore(original.dump(1).tags.run)
    original.dump(2)

    assert predecessors(clone) == []


def test_a_server_that_goes_on_or_has_no_position_leaves_nothing_behind() -> None:
    server = primary()
    assert left_behind(server) == []

    server.dump(1)
    server.restart()
    assert left_behind(server) == []
    assert left_behind(server.other("b")) == []


def test_a_server_that_has_gone_back_leaves_the_last_backup_of_each_recent_series_behind() -> None:
    server = primary()
    server.dump(1, selection="database:ended")
    server.dump(29)
    whole, extra = server.dump(30), server.dump(31, SHOP)
    server.write(-1)

    assert left_behind(server) == [extra, whole]


def test_a_reset_without_a_restart_leaves_nothing_behind() -> None:
    server = primary()
    server.dump(1)
    server.position = None
    server.write(1)

    assert left_behind(server) == []


def test_the_saved_logs_can_show_that_a_reset_has_lost_nothing() -> None:
    server = primary()
    server.dump(1)
    server.restart()
    server.save_logs(1.5)
    server.position = None
    server.write(1)

    assert left_behind(server) == []


def test_the_backups_of_a_namesake_are_not_left_behind_and_hide_no_break() -> None:
    server = primary()
    own = server.dump(1)
    namesake = server.other("b")
    namesake.write()
    namesake.dump(2)
    assert left_behind(server) == []

    server.write(-1)
    assert left_behind(server) == [own]


def test_a_chain_ends_when_its_server_starts_another() -> None:
    server, _ = logged()
    server.find_break(2)
    logged(server, 3)

    assert server.timeline.current_chains() == [server.chain]


def test_a_chain_ends_when_a_later_server_takes_over() -> None:
    lost, _ = logged()
    replacement, _ = logged(lost.other("b"), 2)

    assert lost.timeline.current_chains() == [replacement.chain]


def test_the_chain_of_a_namesake_stays_current() -> None:
    server, _ = logged()
    namesake, _ = logged(server.other("b"), 1.2)

    assert server.timeline.current_chains() == [namesake.chain, server.chain]


def test_a_replica_that_was_saved_at_the_same_time_takes_over_with_the_chains_data() -> None:
    old, _ = logged(primary())
    promoted, _ = logged(old.replica("b"), 1.2)

    assert old.timeline.current_chains() == [promoted.chain]


def test_a_chain_ends_when_its_job_finds_the_break_on_another_server() -> None:
    old, _ = logged()
    new, _ = logged(old.other("b"), 1.2)
    new.find_break(2, old.chain)

    assert old.timeline.current_chains() == [new.chain]


def test_a_server_of_which_no_data_was_saved_is_no_namesake() -> None:
    server, _ = logged()
    server.other("b", is_empty=True).dump(1.2)

    assert not server.timeline.is_namesake({"id": "b"}, server.timeline.live_state(server.look))
