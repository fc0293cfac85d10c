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
from hasteward_commands.triage.request import TriageData, triage_data
from hasteward_monitoring.scheduling.tasks import Outcome
from hasteward_operator.health.auto_repair import AutoRepairDecision, current_tallies, decide_repair
from hasteward_operator.health.triage_history import Observation, TriageHistory
from hasteward_operator.repairs.attempts import CLUSTER, UNNAMED, RepairAttempt, Tallies, tallies_after
from hasteward_operator.repairs.refusals import Refusal

NOW = datetime(2026, 3, 1, 2, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
FAR = NOW + timedelta(days=9)
WELL = ("pg-1", Health.HEALTHY, Remediation.NONE)
RESTART = ("pg-2", Health.DOWN, Remediation.RESTART)
RESEED = ("pg-2", Health.DOWN, Remediation.RESEED)
UNREAD = ("pg-2", Health.DOWN, Remediation.NONE)
WAITS = ("pg-3", Health.DOWN, Remediation.WAIT)
OTHER = ("pg-3", Health.NOT_STREAMING, Remediation.RESTART)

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


def decided(history: TriageHistory, tallies: Tallies = {}, scheduled: datetime = FAR) -> AutoRepairDecision:  # noqa: B006  never changed
    current = current_tallies(tallies, history)
    return decide_repair(history, current, now=history.last.time, scheduled=scheduled)


def lasting(found: TriageData, minute: float, since: float = 0) -> TriageHistory:
    """The history at this minute of a fault that three triages have found."""
    return observed((since, found), (since + 1, found), (minute, found))


def failure(
    minute: float, status: ExitCode | None = ExitCode.FAILED, error: str = "", **facts: object
) -> Outcome:
    time = NOW + minute * MINUTE
    return Outcome(status, time, time, error, "so it is", facts, hint="do this")


def success(minute: float, member: str = "pg-2") -> Outcome:
    return replace(failure(minute, ExitCode.OK), facts={"treated": {member: "restart"}})


def after(*outcomes: Outcome, members: tuple[str, ...] = ("pg-2",), evidence: str = "") -> Tallies:
    """The tallies after these repairs. Each passes them on in its task, as to a new leader."""
    tallies: Tallies = {}
    for outcome in outcomes:
        attempt = RepairAttempt.of_memo(RepairAttempt(members, (), evidence, tallies).memo)
        assert attempt is not None
        tallies = tallies_after(attempt, outcome)
    return tallies


def started(decision: AutoRepairDecision) -> tuple[tuple[str, ...], tuple[str, ...]] | None:
    """The members that the repair is for, and those that it leaves alone."""
    return (decision.attempt.members, decision.attempt.left) if decision.attempt else None


def test_a_healthy_cluster_is_not_repaired() -> None:
    assert decided(observed((0, triage()))) == AutoRepairDecision("healthy", FAR)


def test_a_member_is_repaired_after_three_triages_in_five_minutes() -> None:
    found, history, decisions, minute = triage(RESTART), None, [], 0.0
    for _ in range(3):
        history = TriageHistory.after(history, Observation.of(found, NOW + minute * MINUTE))
        decision = decided(history)
        decisions.append((minute, bool(decision.attempt), decision.reason))
        minute = (decision.next_triage - NOW) / MINUTE

    waits = "pg-2 needs a restart; a repair starts if that lasts for 5 minutes"
    assert decisions == [(0, False, waits), (2.5, False, waits), (5, True, "pg-2 needs a restart")]


def test_many_triages_or_a_long_time_alone_are_not_enough() -> None:
    broken = triage(RESTART)

    assert not decided(observed(*((minute / 3, broken) for minute in range(14)))).attempt
    assert not decided(observed((0, broken), (999, broken))).attempt


def test_a_rolling_update_is_not_repaired_because_the_member_changes() -> None:
    first, second = triage(("pg-2", *RESTART[1:])), triage(("pg-3", *RESTART[1:]))

    assert not decided(observed((0, first), (3, first), (6, second), (9, second), (10, first))).attempt


def test_while_another_member_recovers_a_repair_waits_for_an_hour() -> None:
    both = triage(RESTART, WAITS)

    assert decided(observed((0, both), (30, both), (59, both))).reason == (
        "pg-2 needs a restart; a repair starts if that lasts for 60 minutes"
    )
    assert decided(observed((0, both), (30, both), (60, both))).attempt
    assert decided(
        observed((0, triage(WAITS)), (99, triage(WAITS)), (200, triage(WAITS)))
    ) == AutoRepairDecision(reason="pg-3 may recover by itself", next_triage=NOW + 300 * MINUTE)


def test_a_member_that_lags_or_is_briefly_unhealthy_does_not_delay_the_repair_of_another() -> None:
    broken, lags = triage(RESTART), triage(RESTART, ("pg-3", Health.LAGGING, Remediation.WAIT))
    flaps = triage(RESTART, ("pg-3", Health.NOT_STREAMING, Remediation.NONE))

    assert decided(observed((0, broken), (2, lags), (4, flaps), (6, lags))).attempt


def test_the_count_begins_again_if_the_remediation_changes() -> None:
    history = observed((0, triage(RESTART)), (3, triage(RESTART)), (6, triage(RESEED)))

    assert decided(history).reason == "pg-2 needs a reseed; a repair starts if that lasts for 5 minutes"


def test_the_count_continues_for_a_server_that_restarts_repeatedly() -> None:
    starts = triage(("pg-2", Health.DOWN, Remediation.WAIT))

    assert decided(observed((0, triage(RESTART)), (3, starts), (6, triage(RESTART)))).attempt
    assert not decided(observed((0, triage(RESTART)), (3, starts), (6, triage(RESEED)))).attempt


@pytest.mark.parametrize(
    "authority", [Authority.DIVERGED, Authority.LEADER_NOT_PRIMARY, Authority.MAJORITY_LOST]
)
def test_what_a_repair_would_refuse_needs_a_decision(authority: Authority) -> None:
    broken = triage(RESEED, authority=authority)

    decision = decided(observed((0, broken), (9, broken), (99, broken)))

    assert not decision.attempt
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

    assert decided(observed((0, broken), (3, broken), (6, broken))).attempt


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
    killed = after(failure(-5, status=None), members=(CLUSTER,))

    def history(minute: int, holder: str = "") -> TriageHistory:
        found = Observation.of(left, NOW + minute * MINUTE, holder=holder, unfinished=True)
        return TriageHistory.after(None, found)

    assert started(decided(history(0))) == ((CLUSTER,), ())
    assert decided(history(0)).reason == "an interrupted repair must be finished"
    assert decided(history(0, "run=1")).reason == "another run is working on the cluster: run 1"
    assert [bool(decided(history(minute), killed).attempt) for minute in (0, 4, 5)] == [False, False, True]


def test_a_repair_reads_the_data_of_a_server_that_stays_down() -> None:
    """Without its data, the member with the latest data is not known, and only a repair may read it."""
    unread = triage(UNREAD, authority=Authority.UNDETERMINABLE)

    assert not decided(observed((0, unread), (3, unread))).attempt
    decision = decided(observed((0, unread), (3, unread), (6, unread)))
    assert (started(decision), decision.reason) == ((("pg-2",), ()), "pg-2 is down")
    assert decision.next_triage == NOW + 9 * MINUTE


def test_other_members_are_repaired_together_with_a_server_that_is_read() -> None:
    found = triage(UNREAD, ("pg-3", Health.DOWN, Remediation.RESEED), authority=Authority.UNDETERMINABLE)

    assert decided(observed((0, found), (3, found), (6, found))).reason == "pg-2 is down, pg-3 needs a reseed"


def test_a_server_that_should_recover_and_stays_down_is_also_read() -> None:
    """It may restart repeatedly, which a plain triage cannot detect."""
    waits = triage(WAITS, authority=Authority.UNDETERMINABLE)

    assert decided(observed((0, waits), (3, waits), (6, waits))).reason == "pg-3 is down"


def test_without_such_a_server_a_cluster_that_stays_undeterminable_needs_a_decision() -> None:
    """A switchover looks so for a moment, and for good if it is stuck."""
    found = triage(authority=Authority.UNDETERMINABLE)

    at_first = decided(observed((0, found)))

    assert (at_first.refusal, at_first.reason.partition(":")[0]) == (None, "no repair is possible for now")
    assert decided(lasting(found, 5)).reason.startswith("this needs your decision: ")


def test_a_member_that_cannot_be_read_needs_no_decision() -> None:
    found = triage(("pg-3", Health.UNDETERMINABLE, Remediation.WAIT), authority=Authority.UNDETERMINABLE)

    decision = decided(lasting(found, 99))

    assert (decision.refusal, decision.reason.partition(":")[0]) == (None, "no repair is possible for now")


def test_a_recovery_by_the_operator_needs_no_decision() -> None:
    found = replace(triage(authority=Authority.UNDETERMINABLE), recovering="the operator starts the cluster")

    decision = decided(lasting(found, 6))

    assert (decision.refusal, decision.reason) == (None, "the operator starts the cluster")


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
    history = lasting(triage(RESTART), 600)
    failures = [failure(599)] * 3

    ends = [decided(history, after(*failures[:count])).next_triage for count in (1, 2, 3)]

    assert [(end - NOW) / MINUTE for end in ends] == [609, 619, 639]
    assert decided(history, after(failure(599))) == AutoRepairDecision(
        "the last repair of pg-2 did not succeed; the next one starts after 2026-03-01 12:09 UTC",
        next_triage=NOW + 609 * MINUTE,
    )
    assert decided(lasting(triage(RESTART), 609), after(failure(599))).attempt


def test_a_success_ends_the_delay() -> None:
    tallies = after(failure(-90), failure(-80), failure(-50), success(0))

    assert started(decided(lasting(triage(RESTART), 5), tallies)) == (("pg-2",), ())
    assert started(decided(lasting(triage(OTHER), 5), tallies)) == (("pg-3",), ())


def test_a_repair_by_a_person_ends_the_delay_too() -> None:
    healed = current_tallies(after(*[failure(-1)] * 5), observed((0, triage())))

    assert decided(lasting(triage(RESTART), 6, since=1), healed).attempt


def test_a_member_that_keeps_breaking_waits_longer_each_time_until_it_has_stayed_healthy() -> None:
    tallies = after(success(-40), success(-20), success(0))

    assert decided(lasting(triage(RESTART), 6), tallies).reason == (
        "pg-2 is unhealthy again after 3 repairs; the next one starts after 2026-03-01 02:20 UTC"
    )
    assert decided(lasting(triage(OTHER), 6), tallies).attempt
    assert current_tallies(tallies, lasting(triage(RESTART), 999, since=80)) == tallies
    assert current_tallies(tallies, lasting(triage(RESTART), 999, since=81)) == {}


def test_the_failure_of_one_member_does_not_delay_another_and_is_not_repeated_with_it() -> None:
    decision = decided(lasting(triage(RESTART, OTHER), 6), after(failure(0)))

    assert (started(decision), decision.reason) == ((("pg-3",), ("pg-2",)), "pg-3 needs a restart")


def test_a_new_fault_is_triaged_as_often_as_the_first_was() -> None:
    history = observed((0, triage(RESTART)), (600, triage(RESTART, OTHER)))

    assert decided(history, after(failure(599))).next_triage == NOW + 602.5 * MINUTE


def test_after_a_failure_for_several_members_each_gets_a_run_of_its_own_at_once() -> None:
    history = lasting(triage(RESTART, OTHER), 6)

    first = decided(history, after(failure(6), members=("pg-2", "pg-3"))).attempt
    assert first is not None
    second = decided(history, tallies_after(first, failure(6)))

    assert [(first.members, first.left), started(second)] == [(("pg-2",), ("pg-3",)), (("pg-3",), ("pg-2",))]


def test_a_member_that_was_healed_has_not_failed_with_the_others() -> None:
    outcome = failure(
        0, ExitCode.UNHEALTHY, treated={"pg-2": "restart", "pg-3": "restart"}, unhealthy=["pg-3"]
    )

    tallies = after(outcome, members=("pg-2", "pg-3"))

    assert {member: tally.failures for member, tally in tallies.items()} == {"pg-2": 0, "pg-3": 1}


def test_the_delay_of_a_member_does_not_prolong_an_outage() -> None:
    found = triage(RESTART, OTHER)
    down = replace(found, primaries=(), members=found.members[1:])

    assert started(decided(lasting(down, 6), after(*[failure(0)] * 5))) == ((CLUSTER,), ())


def test_the_failure_of_a_task_that_names_no_member_delays_all_until_the_cluster_is_healthy() -> None:
    tallies = after(failure(0), members=(UNNAMED,))

    assert [bool(decided(lasting(triage(OTHER), minute), tallies).attempt) for minute in (9, 10)] == [
        False,
        True,
    ]
    assert current_tallies(tallies, observed((1, triage()))) == {}


@pytest.mark.parametrize(
    ("error", "facts"),
    [
        ("gate.diverged", {}),
        ("gate.undeterminable", {"needsPerson": True}),
        ("plan.full", {}),
        ("plan.not_recreated", {}),
        ("escrow.unread_table", {}),
    ],
)
def test_a_refusal_that_needs_a_person_stands_until_the_evidence_changes(
    error: str, facts: dict[str, object]
) -> None:
    unread = triage(UNREAD, authority=Authority.UNDETERMINABLE)
    tallies = after(failure(6, ExitCode.REFUSED, error, **facts), evidence=lasting(unread, 6).evidence)

    decision = decided(lasting(unread, 65), tallies)
    recheck = decided(lasting(unread, 66), tallies)
    changed = decided(lasting(triage(RESEED), 12, since=7), tallies)

    assert (decision.attempt, decision.refusal) == (None, Refusal("so it is", "do this"))
    assert decision.reason == "this needs your decision: so it is"
    assert (recheck.is_recheck, recheck.refusal) == (True, decision.refusal)
    assert (started(changed), changed.is_recheck) == ((("pg-2",), ()), False)


@pytest.mark.parametrize(
    "error", ["gate.undeterminable", "heal.pod_changed", "plan.recovering", "lease.held"]
)
def test_a_refusal_that_may_pass_needs_no_person(error: str) -> None:
    tallies = after(*[failure(0, ExitCode.REFUSED, error)] * 2)

    decision = decided(lasting(triage(RESTART), 6), tallies)

    assert (decision.refusal, "decision" in decision.reason) == (None, False)
    assert bool(decision.attempt) == (error == "lease.held")
    assert decided(lasting(triage(RESTART), 20), tallies).attempt


@pytest.mark.parametrize("memo", ["", "[]", '{"tallies": {"pg-2": {}}}', '{"tallies": 1}'])
def test_a_memo_that_was_edited_is_ignored(memo: str) -> None:
    assert RepairAttempt.of_memo(memo) is None


def test_only_a_member_that_is_down_is_said_to_be() -> None:
    unasked = ("pg-3", Health.UNDETERMINABLE, Remediation.NONE)

    assert decided(observed((0, triage(UNREAD, unasked, authority=Authority.UNDETERMINABLE)))).reason == (
        "pg-2 is down, pg-3 cannot be assessed; a repair starts if that lasts for 5 minutes"
    )


def test_files_that_give_no_position_are_left_to_a_person() -> None:
    found = replace(triage(UNREAD, authority=Authority.UNDETERMINABLE), illegible=("pg-2",))
    decision = decided(observed((0, found), (30, found), (99, found)))

    assert not decision.attempt
    assert decision.reason.startswith("this needs your decision: ")


def test_the_time_between_two_triages_is_never_longer_than_the_schedule() -> None:
    broken = triage(WAITS)

    assert (
        decided(observed((0, broken), (999, broken)), scheduled=NOW + 1001 * MINUTE).next_triage
        == NOW + 1001 * MINUTE
    )


# --- random histories -------------------------------------------------------------------------------------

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
    if decision.attempt:
        last = [one for one, _ in observations[-3:]]
        assert observations[-1][1] is not Authority.DIVERGED
        assert all(not one.busy and not one.healthy for one in last)
        assert last[-1].treated
        assert all(set(last[-1].treated) <= set(one.unhealthy) for one in last)
