"""A server whose log has broken is backed up by itself only if there is evidence that it has the data."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from made_snapshots import at

from hasteward.domain.recovery.timeline import name_of_end
from hasteward.domain.snapshots.listing import Snapshot
from hasteward_pitr.domain.break_verdict import BreakVerdict, WayBack, judge_break, newest_data

from tests.core.domain.recovery.servers import SHOP, Server, logged, logs_of, passed, primary

HAS_DATA = BreakVerdict(has_data=True)


def verdict(server: Server, source: Server | None = None, **evidence: Any) -> BreakVerdict:
    """Judge whether `server` has the data of the chain of `source`, by default its own."""
    return judge_break(server.timeline, (source or server).chain, server.look, **evidence)


def may_lack(backup: Snapshot, day: float) -> BreakVerdict:
    return BreakVerdict(has_data=False, way_back=WayBack(backup.id, at(day)))


def test_a_server_has_its_data_until_it_restarts() -> None:
    server, base = logged()
    assert verdict(server) == HAS_DATA

    server.restart()
    assert verdict(server) == may_lack(base, 1.5)
    assert verdict(server, is_in_log=True) == HAS_DATA


def test_its_own_numbers_do_not_show_that_a_server_has_its_data() -> None:
    server, base = logged(primary())
    server.restart()
    server.write(1000)

    assert verdict(server) == may_lack(base, 1.5)


def test_a_promoted_replica_has_the_data_only_if_it_had_caught_up() -> None:
    old = primary()
    lagging = old.replica("b")
    _, base = logged(old)

    assert verdict(old.replica("c"), old) == HAS_DATA
    assert verdict(lagging, old) == may_lack(base, 1.5)


def test_a_server_that_was_emptied_has_no_data_although_it_has_not_restarted() -> None:
    server, base = logged()
    server.is_empty = True

    assert verdict(server) == may_lack(base, 1.5)


def test_only_the_restore_of_the_chains_end_counts() -> None:
    lost, base = logged()
    replacement = lost.other("b")

    replacement.restore(base.tags.run)
    assert verdict(replacement, lost) == may_lack(base, 1.5)
    replacement.restore(name_of_end(lost.chain))
    assert verdict(replacement, lost) == HAS_DATA


def test_the_way_back_leads_to_a_backup_that_is_newer_than_the_logs() -> None:
    lost, _ = logged()
    newer = lost.dump(2)
    replacement = lost.other("b")
    assert verdict(replacement, lost) == may_lack(newer, 2)

    # A plain restore: the user may yet ask for the logs.
    replacement.restore(newer.tags.run)
    assert not verdict(replacement, lost).has_data
    replacement.restore(newer.tags.run, name_of_end(lost.chain))
    assert verdict(replacement, lost) == HAS_DATA


def test_a_server_with_the_chains_data_may_still_lack_a_later_backup() -> None:
    server, _ = logged(primary())
    server.write()
    newer = server.dump(2)
    server.write(-5)

    assert verdict(server, is_in_log=True) == may_lack(newer, 2)


def test_a_backup_that_the_new_log_continues_is_evidence_for_what_preceded_it() -> None:
    server, _ = logged()
    newer = server.dump(2)
    server.restart()

    assert not verdict(server).has_data
    assert verdict(server, bases=[newer.tags.run]) == HAS_DATA


def test_a_backup_of_the_server_in_doubt_is_not_the_way_back() -> None:
    server, base = logged()
    server.restart()
    server.dump(2)

    assert verdict(server) == may_lack(base, 1.5)


def test_a_backup_of_a_namesake_is_not_the_way_back() -> None:
    server, base = logged()
    namesake = server.other("b")
    namesake.dump(0.5)
    namesake.dump(2)
    server.restart()

    assert verdict(server) == may_lack(base, 1.5)


@pytest.mark.parametrize("found", [{"has_lost_data": True}, {"is_continued": False}])
def test_a_log_that_looks_whole_again_does_not_end_a_doubt(found: dict[str, bool]) -> None:
    server, base = logged()
    server.restart()
    server.find_break(2, None, **found)

    assert verdict(server, is_in_log=True) == may_lack(base, 1.5)


def test_a_shared_counter_that_passes_the_saved_number_does_not_end_a_doubt() -> None:
    server, base = logged(primary())
    server.write()
    server.restart()
    assert server.position
    server.position = replace(server.position, writes=())
    assert verdict(server) == HAS_DATA

    server.find_break(2, is_continued=False)
    assert verdict(server) == may_lack(base, 1.5)


def test_the_doubt_about_another_server_does_not_count() -> None:
    server, _ = logged()
    server.other("b").find_break(2, server.chain, has_lost_data=True)
    server.restart()

    assert verdict(server, is_in_log=True) == HAS_DATA


def test_a_chain_without_a_backup_has_no_way_back() -> None:
    server, base = logged()
    server.forget(base)
    assert (verdict(server), newest_data(server.timeline, server.chain)) == (HAS_DATA, None)

    server.restart()
    assert verdict(server) == BreakVerdict(has_data=False)


def test_the_job_goes_on_after_a_backup_has_taken_the_place_of_logs_that_it_may_lack() -> None:
    lost, base = logged()
    installed = lost.other("b").dump(2)
    replacement = lost.other("c", is_empty=True)

    replacement.restore(installed.tags.run, *replacement.at_latest().states, day=3)

    assert verdict(replacement, lost) == replace(HAS_DATA, has_passed_chain=True)
    replacement.dump(4)
    assert passed(replacement.find()) == [("recovery.earlier_logs", logs_of(base))]


def test_the_way_back_has_all_databases_of_the_chain() -> None:
    lost, base = logged()
    lost.other("b").dump(2, SHOP)
    replacement = lost.other("c", is_empty=True)

    assert verdict(replacement, lost) == may_lack(base, 1.5)
    assert replacement.at_latest().states == ()
