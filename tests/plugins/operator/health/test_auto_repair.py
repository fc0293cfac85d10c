"""Automatic repairs: only of members that stay unhealthy, and never while somebody works on the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.scheduling.tasks import Outcome
from hasteward_commands.triage.request import TriageData, triage_data
from hasteward_operator.health.auto_repair import (
    AutoRepairDecision,
    Observation,
    TriageHistory,
    decide_repair,
)

NOW = datetime(2026, 3, 1, 2, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
FAR = NOW + timedelta(days=9)
WELL = ("pg-1", Health.HEALTHY, Remediation.NONE)
RESTART = ("pg-2", Health.DOWN, Remediation.RESTART)
RESEED = ("pg-2", Health.DOWN, Remediation.RESEED)
UNREAD = ("pg-2", Health.DOWN, Remediation.NONE)
WAITS = ("pg-3", Health.DOWN, Remediation.WAIT)

Member = tuple[str, Health, Remediation]


def triage(
    *members: Member, authority: Authority = Authority.PROVABLE, own: Branch | None = None
) -> TriageData:
    return triage_data(
        TriageReport(
            ClusterRef("cnpg", "shop", "pg"),
            authority,
            "so it is",
            tuple(
                Assessment(name, "", health, (), ordinal=int(name[-1]), remediation=needs, branch=own)
                for name, health, needs in (WELL, *members)
            ),
            (),
            newest=("pg-1",),
            primaries=("pg-1",),
            donors=("pg-1",),
        )
    )


def observed(*triages: tuple[float, TriageData], busy: str = "") -> TriageHistory:
    """The history after triages at these minutes."""
    history = None
    for minute, found in triages:
        history = TriageHistory.after(history, Observation.of(found, NOW + minute * MINUTE, holder=busy))
    assert history is not None
    return history


def decided(history: TriageHistory, *repairs: Outcome, scheduled: datetime = FAR) -> AutoRepairDecision:
    return decide_repair(history, repairs, now=history.last.time, scheduled=scheduled)


def repaired(begun: float, ended: float, status: ExitCode | None = ExitCode.OK) -> Outcome:
    return Outcome(status, NOW + begun * MINUTE, NOW + ended * MINUTE)


def test_a_healthy_cluster_is_not_repaired() -> None:
    assert decided(observed((0, triage()))) == AutoRepairDecision(
        repair=False, reason="healthy", next_triage=FAR
    )


def test_a_member_is_repaired_after_three_triages_in_five_minutes() -> None:
    found, history, decisions, minute = triage(RESTART), None, [], 0.0
    for _ in range(3):
        history = TriageHistory.after(history, Observation.of(found, NOW + minute * MINUTE))
        decision = decided(history)
        decisions.append((minute, decision.repair, decision.reason))
        minute = (decision.next_triage - NOW) / MINUTE

    waits = "pg-2 needs a restart; a repair starts if that lasts for 5 minutes"
    assert decisions == [(0, False, waits), (2.5, False, waits), (5, True, "pg-2 needs a restart")]


def test_many_triages_or_a_long_time_alone_are_not_enough() -> None:
    broken = triage(RESTART)

    assert not decided(observed(*((minute / 3, broken) for minute in range(14)))).repair
    assert not decided(observed((0, broken), (999, broken))).repair


def test_a_rolling_update_is_not_repaired_because_the_member_changes() -> None:
    first, second = triage(("pg-2", *RESTART[1:])), triage(("pg-3", *RESTART[1:]))

    assert not decided(observed((0, first), (3, first), (6, second), (9, second), (10, first))).repair


def test_while_another_member_recovers_a_repair_waits_for_an_hour() -> None:
    both = triage(RESTART, WAITS)

    assert decided(observed((0, both), (30, both), (59, both))).reason == (
        "pg-2 needs a restart; a repair starts if that lasts for 60 minutes"
    )
    assert decided(observed((0, both), (30, both), (60, both))).repair
    assert decided(
        observed((0, triage(WAITS)), (99, triage(WAITS)), (200, triage(WAITS)))
    ) == AutoRepairDecision(repair=False, reason="pg-3 may recover by itself", next_triage=NOW + 300 * MINUTE)


def test_a_member_that_lags_or_is_briefly_unhealthy_does_not_delay_the_repair_of_another() -> None:
    broken, lags = triage(RESTART), triage(RESTART, ("pg-3", Health.LAGGING, Remediation.WAIT))
    flaps = triage(RESTART, ("pg-3", Health.NOT_STREAMING, Remediation.NONE))

    assert decided(observed((0, broken), (2, lags), (4, flaps), (6, lags))).repair


def test_the_count_begins_again_if_the_remediation_changes() -> None:
    history = observed((0, triage(RESTART)), (3, triage(RESTART)), (6, triage(RESEED)))

    assert decided(history).reason == "pg-2 needs a reseed; a repair starts if that lasts for 5 minutes"


def test_the_count_continues_for_a_server_that_restarts_repeatedly() -> None:
    starts = triage(("pg-2", Health.DOWN, Remediation.WAIT))

    assert decided(observed((0, triage(RESTART)), (3, starts), (6, triage(RESTART)))).repair
    assert not decided(observed((0, triage(RESTART)), (3, starts), (6, triage(RESEED)))).repair


@pytest.mark.parametrize(
    "authority", [Authority.DIVERGED, Authority.LEADER_NOT_PRIMARY, Authority.MAJORITY_LOST]
)
def test_what_a_repair_would_refuse_needs_a_decision(authority: Authority) -> None:
    broken = triage(RESEED, authority=authority)

    decision = decided(observed((0, broken), (9, broken), (99, broken)))

    assert not decision.repair
    assert decision.reason.startswith("this needs your decision: ")


def test_the_primary_is_never_restarted() -> None:
    broken = triage_data(
        TriageReport(
            ClusterRef("cnpg", "shop", "pg"),
            Authority.PROVABLE,
            "",
            (Assessment("pg-1", "primary", Health.DOWN, (), remediation=Remediation.RESTART),),
            (),
            primaries=("pg-1",),
        )
    )

    assert decided(observed((0, broken), (9, broken), (99, broken))).reason.startswith(
        "this needs your decision: "
    )


def test_a_member_with_a_branch_is_repaired_because_the_branch_is_saved_first() -> None:
    broken = triage(RESEED, own=Branch("3 commits", 3))

    assert decided(observed((0, broken), (3, broken), (6, broken))).repair


def test_without_a_remediation_there_is_no_repair() -> None:
    lagging = triage(("pg-2", Health.LAGGING, Remediation.NONE))

    assert decided(observed((0, lagging), (3, lagging), (6, lagging))).reason == "a repair would not help"


def test_during_another_run_nothing_is_repaired_and_triages_do_not_count() -> None:
    broken, history = triage(RESTART), observed((0, triage(RESTART)), (3, triage(RESTART)))
    for minute, busy, reason in (
        (6, "run=ab12", "another run is working on the cluster: run ab12"),
        (9, "", "pg-2 needs a restart; a repair starts if that lasts for 5 minutes"),
        (12, "", "pg-2 needs a restart; a repair starts if that lasts for 5 minutes"),
        (15, "", "pg-2 needs a restart"),
    ):
        history = TriageHistory.after(history, Observation.of(broken, NOW + minute * MINUTE, holder=busy))
        assert decided(history).reason == reason


def test_nothing_is_repaired_during_maintenance() -> None:
    paused = replace(triage(RESTART), maintenance="reconciliation is paused")

    assert decided(observed((0, paused), (3, paused), (6, paused))).reason == ("reconciliation is paused")


def test_an_interrupted_repair_is_finished_immediately() -> None:
    """It has fenced members and paused the database's operator, so the cluster cannot recover by itself."""
    left = replace(triage(authority=Authority.UNDETERMINABLE), maintenance="reconciliation is paused")
    killed = repaired(-20, -5, status=None)

    def history(minute: int, holder: str = "") -> TriageHistory:
        found = Observation.of(left, NOW + minute * MINUTE, holder=holder, unfinished=True)
        return TriageHistory.after(None, found)

    assert decided(history(0)) == AutoRepairDecision(
        repair=True, reason="an interrupted repair must be finished", next_triage=NOW + 2.5 * MINUTE
    )
    assert decided(history(0, "run=1")).reason == "another run is working on the cluster: run 1"
    assert [decided(history(minute), killed).repair for minute in (0, 4, 5)] == [False, False, True]


def test_a_repair_reads_the_data_of_a_server_that_stays_down() -> None:
    """Without its data, the member with the latest data is not known, and only a repair may read it."""
    unread = triage(UNREAD, authority=Authority.UNDETERMINABLE)

    assert not decided(observed((0, unread), (3, unread))).repair
    assert decided(observed((0, unread), (3, unread), (6, unread))) == AutoRepairDecision(
        repair=True, reason="pg-2 is down", next_triage=NOW + 9 * MINUTE
    )


def test_other_members_are_repaired_together_with_a_server_that_is_read() -> None:
    found = triage(UNREAD, ("pg-3", Health.DOWN, Remediation.RESEED), authority=Authority.UNDETERMINABLE)

    assert decided(observed((0, found), (3, found), (6, found))).reason == "pg-2 is down, pg-3 needs a reseed"


def test_a_server_that_should_recover_and_stays_down_is_also_read() -> None:
    """It may restart repeatedly, which a plain triage cannot detect."""
    waits = triage(WAITS, authority=Authority.UNDETERMINABLE)

    assert decided(observed((0, waits), (3, waits), (6, waits))).reason == "pg-3 is down"


@pytest.mark.parametrize("member", [("pg-3", Health.UNDETERMINABLE, Remediation.WAIT), None])
def test_without_such_a_server_an_undeterminable_cluster_needs_a_decision(member: Member | None) -> None:
    """Two members may claim to be the primary, or a switchover is stuck."""
    found = triage(*([member] if member else []), authority=Authority.UNDETERMINABLE)

    assert decided(observed((0, found), (30, found), (99, found))).reason.startswith(
        "this needs your decision: "
    )


def test_a_member_is_not_read_if_the_engine_gives_a_reason_to_do_nothing() -> None:
    found = triage(UNREAD, authority=Authority.UNDETERMINABLE)
    explained = replace(
        found, members=tuple(replace(one, reason="its disk is full") for one in found.members)
    )

    assert decided(observed((0, explained), (30, explained), (99, explained))).reason.startswith(
        "this needs your decision: "
    )


def test_the_delay_grows_after_each_failure() -> None:
    """The next triage is at the end of the delay."""
    broken = triage(RESTART)
    history = observed(*((minute, broken) for minute in (0, 3, 600)))
    failed = [repaired(number, number + 599, ExitCode.REFUSED) for number in range(3)]

    ends = [decided(history, *failed[:count]).next_triage for count in (1, 2, 3)]
    assert [(end - NOW) / MINUTE for end in ends] == [609, 620, 641]
    assert decided(history, failed[0]) == AutoRepairDecision(
        repair=False,
        reason="the last repair did not succeed; the next one starts after 2026-03-01 12:09 UTC",
        next_triage=NOW + 609 * MINUTE,
    )
    assert decided(observed(*((minute, broken) for minute in (0, 3, 609))), failed[0]).repair


def test_a_repair_has_failed_if_the_cluster_soon_becomes_unhealthy_again() -> None:
    broken = triage(RESTART)
    history = observed((0, broken), (3, broken), (6, broken))

    assert not decided(history, repaired(-9, -3)).repair
    assert not decided(history, repaired(-40, -30), repaired(-12, -10)).repair
    assert decided(history, repaired(-12, -10)).repair
    assert decided(history, repaired(-99, -90), repaired(-70, -65)).repair


def test_a_repair_that_helped_is_not_said_to_have_failed() -> None:
    history = observed(*((minute, triage(RESTART)) for minute in (0, 3, 6)))

    assert decided(history, repaired(-9, -3)).reason == (
        "the cluster is unhealthy again soon after a repair; the next one starts after 2026-03-01 02:07 UTC"
    )


def test_only_a_member_that_is_down_is_said_to_be() -> None:
    unasked = ("pg-3", Health.UNDETERMINABLE, Remediation.NONE)

    assert decided(observed((0, triage(UNREAD, unasked, authority=Authority.UNDETERMINABLE)))).reason == (
        "pg-2 is down, pg-3 cannot be assessed; a repair starts if that lasts for 5 minutes"
    )


def test_files_that_give_no_position_are_left_to_a_person() -> None:
    found = replace(triage(UNREAD, authority=Authority.UNDETERMINABLE), illegible=("pg-2",))
    decision = decided(observed((0, found), (30, found), (99, found)))

    assert not decision.repair
    assert decision.reason.startswith("this needs your decision: ")


def test_the_time_between_two_triages_is_never_longer_than_the_schedule() -> None:
    broken = triage(WAITS)

    assert (
        decided(observed((0, broken), (999, broken)), scheduled=NOW + 1001 * MINUTE).next_triage
        == NOW + 1001 * MINUTE
    )


# --- random histories -------------------------------------------------------------------------------------

OTHER = ("pg-3", Health.NOT_STREAMING, Remediation.RESTART)
findings = st.tuples(
    st.integers(2, 9),
    st.sampled_from([[RESTART]] * 6 + [[RESEED], [UNREAD], [RESTART, WAITS], [RESTART, OTHER], [OTHER], []]),
    st.sampled_from([Authority.PROVABLE] * 9 + [Authority.UNDETERMINABLE, Authority.DIVERGED]),
    st.sampled_from([""] * 9 + ["run=1"]),
)


@settings(max_examples=200, deadline=None, derandomize=True)
@given(st.lists(findings, min_size=3, max_size=7))
def test_a_member_is_only_treated_if_it_was_unhealthy_in_three_triages(
    found: Sequence[tuple[int, list[Member], Authority, str]],
) -> None:
    history, minute, observations = None, 0, []
    for passed, broken, authority, busy in found:
        minute += passed
        observation = Observation.of(triage(*broken, authority=authority), NOW + minute * MINUTE, holder=busy)
        history = TriageHistory.after(history, observation)
        observations.append((observation, authority))
    assert history is not None

    decision = decided(history)

    assert decision.next_triage >= history.last.time
    if decision.repair:
        last = [one for one, _ in observations[-3:]]
        assert observations[-1][1] is not Authority.DIVERGED
        assert all(not one.busy and not one.healthy for one in last)
        assert last[-1].treated
        assert all(set(last[-1].treated) <= set(one.unhealthy) for one in last)
