"""The gates: which members may be repaired, for every state of a small cluster."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import GateRefusal, GateRule, RepairDecision
from hasteward.pipelines.repair.gates import decide

CLUSTER = ClusterRef("toy", "db", "box")
SOME = Branch("2 commits after 0/10", 2)
UNCOUNTED = Branch("commits after 0/10 that could not be counted", None)
EMPTY = Branch("WAL without a commit", 0)


def member(
    number: int, remediation: Remediation = Remediation.NONE, branch: Branch | None = None
) -> Assessment:
    return Assessment(
        member=f"box-{number}",
        role="replica",
        health=Health.HEALTHY if remediation is Remediation.NONE else Health.DOWN,
        evidence=(),
        ordinal=number,
        remediation=remediation,
        reason="so it is" if remediation is not Remediation.NONE else "",
        branch=branch,
    )


def report(*members: Assessment, authority: Authority = Authority.PROVABLE, **facts: Any) -> TriageReport:
    well = tuple(one.member for one in members if one.health is Health.HEALTHY)
    known = {"newest": well, "primaries": ("box-1",), "donors": well} | facts
    return TriageReport(CLUSTER, authority, "so they say", members, (), **known)


def rule_of(found: RepairDecision | GateRefusal) -> GateRule | None:
    return found.rule if isinstance(found, GateRefusal) else None


def targets_of(found: RepairDecision | GateRefusal) -> tuple[Target, ...]:
    assert isinstance(found, RepairDecision), found
    return found.targets


BROKEN = report(member(1), member(2, Remediation.RESEED), member(3))


# --- the rows of the matrix -------------------------------------------------------------------------------


@pytest.mark.parametrize("instance", [None, 2])
@pytest.mark.parametrize("force", [False, True])
def test_undeterminable_is_a_hard_stop_that_nothing_overrides(instance: int | None, force: bool) -> None:
    unknown = report(*BROKEN.assessments, authority=Authority.UNDETERMINABLE)

    assert rule_of(decide(unknown, RepairRequest(instance, force=force))) is GateRule.UNDETERMINABLE


@pytest.mark.parametrize(
    ("third", "next_command"),
    [(Remediation.NONE, "hasteward repair"), (Remediation.RESEED, "hasteward triage")],
    ids=["all return", "one does not"],
)
def test_a_member_in_transition_leads_to_a_retry_of_the_same_command(
    third: Remediation, next_command: str
) -> None:
    """During a rolling restart, each attempt may find one pod that is being replaced."""
    unknown = report(
        member(1), member(2, Remediation.WAIT), member(3, third), authority=Authority.UNDETERMINABLE
    )

    found = decide(unknown, RepairRequest())

    assert isinstance(found, GateRefusal)
    assert found.hint.startswith(next_command)


@pytest.mark.parametrize("force", [False, True])
def test_diverged_is_a_hard_stop_for_an_untargeted_repair(force: bool) -> None:
    split = report(member(1), member(2, Remediation.RESEED, SOME), member(3), authority=Authority.DIVERGED)

    assert rule_of(decide(split, RepairRequest(force=force))) is GateRule.DIVERGED


def test_diverged_and_targeted_needs_force_and_then_a_capture() -> None:
    split = report(member(1), member(2, Remediation.RESEED, SOME), member(3), authority=Authority.DIVERGED)

    refusal = decide(split, RepairRequest(2))
    assert isinstance(refusal, GateRefusal)
    assert refusal.rule is GateRule.DIVERGED
    assert "the branch of box-2, 2 commits after 0/10" in refusal.message
    assert refusal.hint == "hasteward repair -e toy -c box -n db -i 2 --force"

    (target,) = targets_of(decide(split, RepairRequest(2, force=True)))
    assert target.capture
    assert target.gives_up == "the branch of box-2, 2 commits after 0/10; captured first"


def test_diverged_and_no_other_readable_branch_is_refused() -> None:
    split = report(member(1), member(2, Remediation.RESEED, SOME), authority=Authority.DIVERGED, donors=())

    assert rule_of(decide(split, RepairRequest(2, force=True))) is GateRule.ONLY_BRANCH


@pytest.mark.parametrize("authority", [Authority.PROVABLE, Authority.DIVERGED, Authority.LEADER_NOT_PRIMARY])
def test_the_primary_is_never_treated(authority: Authority) -> None:
    broken = report(member(1, Remediation.RESEED), member(2), authority=authority)

    assert rule_of(decide(broken, RepairRequest(1, force=True))) is GateRule.PRIMARY


def test_a_primary_whose_role_another_member_can_take_is_overwritten_if_it_is_named() -> None:
    """As in Galera, where every member has all commits; the plan begins with a switchover."""
    equal = report(member(1), member(2), member(3), switchable=("box-1",))

    (target,) = targets_of(decide(equal, RepairRequest(1, force=True)))
    assert target == Target("box-1", 1, Remediation.RESEED, "--force was given")
    assert targets_of(decide(equal, RepairRequest(1))) == ()
    assert targets_of(decide(equal, RepairRequest(force=True))) == ()


@pytest.mark.parametrize("authority", Authority)
def test_a_primary_is_only_overwritten_by_name_and_if_another_member_with_the_latest_data_takes_its_role(
    authority: Authority,
) -> None:
    members = ("box-1", "box-2")
    some = [(), ("box-1",), ("box-2",), members]
    treated = 0
    for remediation, newest, donors, switchable, instance, force in itertools.product(
        [Remediation.NONE, Remediation.RESTART, Remediation.WAIT, Remediation.REWIND, Remediation.RESEED],
        some,
        some,
        some,
        [None, 1, 2],
        [False, True],
    ):
        known = report(
            member(1, remediation),
            member(2),
            authority=authority,
            newest=newest,
            donors=donors,
            switchable=switchable,
        )
        found = decide(known, RepairRequest(instance, force=force))
        if isinstance(found, RepairDecision) and "box-1" in {target.member for target in found.targets}:
            treated += 1
            assert (authority, instance) == (Authority.PROVABLE, 1)
            assert "box-1" in switchable
            assert "box-2" in newest
            assert "box-2" in donors
    assert (treated > 0) is (authority is Authority.PROVABLE)


@pytest.mark.parametrize("force", [False, True])
def test_the_authority_is_not_overwritten_force_or_not(force: bool) -> None:
    ahead = report(
        member(1),
        member(2, Remediation.RESEED),
        authority=Authority.LEADER_NOT_PRIMARY,
        newest=("box-2",),
        donors=("box-1",),
    )

    assert rule_of(decide(ahead, RepairRequest(2, force=force))) is GateRule.AUTHORITY
    assert rule_of(decide(ahead, RepairRequest(force=force))) is GateRule.LEADER_NOT_PRIMARY


def test_a_healthy_member_is_skipped_and_force_treats_it_whole() -> None:
    skipped = decide(BROKEN, RepairRequest(3))
    assert skipped == RepairDecision((), ("box-3 is healthy; --force overwrites it anyway",))

    (target,) = targets_of(decide(BROKEN, RepairRequest(3, force=True)))
    assert target == Target("box-3", 3, Remediation.RESEED, "--force was given")


def test_no_donor_is_an_abort() -> None:
    alone = report(member(1, Remediation.WAIT), member(2, Remediation.RESEED), donors=())

    assert rule_of(decide(alone, RepairRequest())) is GateRule.NO_DONOR
    assert rule_of(decide(alone, RepairRequest(2, force=True))) is GateRule.NO_DONOR


def test_a_restart_needs_no_donor() -> None:
    alone = report(member(1), member(2, Remediation.RESTART), donors=())

    assert [target.member for target in targets_of(decide(alone, RepairRequest()))] == ["box-2"]


def test_remediations_that_overwrite_nothing_come_first() -> None:
    """A restarted member may be needed by those that are rebuilt, or that still have to recover."""
    sick = (member(2, Remediation.RESEED), member(3, Remediation.RESTART), member(4, Remediation.REWIND))

    found = decide(report(member(1), *sick), RepairRequest())

    assert [target.member for target in targets_of(found)] == ["box-3", "box-2", "box-4"]


def test_a_member_that_still_runs_is_stopped_only_after_those_that_are_down_were_treated() -> None:
    running = replace(member(2, Remediation.RESEED), health=Health.NOT_STREAMING)

    found = decide(report(member(1), running, member(3, Remediation.RESEED)), RepairRequest())

    assert [target.member for target in targets_of(found)] == ["box-3", "box-2"]


def test_a_member_that_recovers_by_itself_is_left_to_it() -> None:
    waiting = report(member(1), member(2, Remediation.WAIT))
    said = ("waiting for box-2: so it is",)

    assert decide(waiting, RepairRequest()) == RepairDecision((), ("box-1 needs no repair",), said)
    assert decide(waiting, RepairRequest(2)) == RepairDecision((), (), said)
    assert targets_of(decide(waiting, RepairRequest(2, force=True)))[0].remediation is Remediation.RESEED


@pytest.mark.parametrize("instance", [None, 1])
def test_a_full_primary_gets_space_before_anybody_else_is_repaired(instance: int | None) -> None:
    """The other members need it as their source."""
    full = report(member(1, Remediation.RELIEF), member(2, Remediation.RESEED), member(3), donors=())

    found = decide(full, RepairRequest(instance))

    assert targets_of(found) == (Target("box-1", 1, Remediation.RELIEF, "so it is"),)
    if instance is None:
        assert isinstance(found, RepairDecision)
        assert found.waiting == ("box-2 is left to the next run, unless it recovers: so it is",)


@pytest.mark.parametrize("authority", [Authority.PROVABLE, Authority.DIVERGED, Authority.LEADER_NOT_PRIMARY])
def test_a_full_primary_is_never_overwritten_for_the_sake_of_space(authority: Authority) -> None:
    full = report(member(1, Remediation.RELIEF), member(2), authority=authority)

    assert targets_of(decide(full, RepairRequest(1)))[0].remediation is Remediation.RELIEF
    assert rule_of(decide(full, RepairRequest(1, force=True))) is GateRule.PRIMARY


def test_nobody_gets_space_while_it_is_unknown_who_has_the_latest_data() -> None:
    full = report(member(1, Remediation.RELIEF), member(2), authority=Authority.UNDETERMINABLE)

    assert rule_of(decide(full, RepairRequest())) is GateRule.UNDETERMINABLE


def test_an_unknown_member_number_lists_the_existing_ones() -> None:
    refusal = decide(BROKEN, RepairRequest(9))

    assert isinstance(refusal, GateRefusal)
    assert refusal.rule is GateRule.UNKNOWN_MEMBER
    assert refusal.message.endswith("it has 1 (box-1), 2 (box-2), 3 (box-3)")
    assert isinstance(none := decide(report(), RepairRequest(9)), GateRefusal)
    assert none.message.endswith("it has none")


# --- escrow -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("branch", [SOME, UNCOUNTED])
def test_no_escrow_is_refused_where_it_would_lose_commits_and_names_the_flag_that_gives_them_up(
    branch: Branch,
) -> None:
    split = report(member(1), member(2, Remediation.RESEED, branch), member(3), authority=Authority.DIVERGED)

    refusal = decide(split, RepairRequest(2, force=True, escrow=False))
    assert isinstance(refusal, GateRefusal)
    assert refusal.rule is GateRule.UNCAPTURED
    assert refusal.hint == "omit --no-escrow, or confirm the loss with --discard-branch 2"

    (target,) = targets_of(decide(split, RepairRequest(2, force=True, escrow=False, discard_branch=2)))
    assert not target.capture
    assert target.gives_up.endswith("NOT captured (--discard-branch)")


def test_no_escrow_is_honoured_where_nothing_is_lost() -> None:
    for branch in (None, EMPTY):
        idle = report(member(1), member(2, Remediation.RESEED, branch), member(3))

        (target,) = targets_of(decide(idle, RepairRequest(escrow=False)))
        assert (target.capture, target.gives_up) == (False, "")


def test_discarding_the_branch_of_somebody_else_is_a_mistake() -> None:
    refusal = decide(BROKEN, RepairRequest(2, discard_branch=3))

    assert rule_of(refusal) is GateRule.DISCARD_OTHER
    # Either number may be the mistyped one.
    assert isinstance(refusal, GateRefusal)
    assert "hasteward repair" not in refusal.hint


LOST = report(
    member(1, Remediation.BOOTSTRAP, UNCOUNTED),
    member(2),
    member(3),
    authority=Authority.MAJORITY_LOST,
    newest=(),
    primaries=(),
    donors=(),
)


@pytest.mark.parametrize("request_", [RepairRequest(), RepairRequest(force=True), RepairRequest(1)])
def test_a_lost_majority_needs_a_named_member_and_force(request_: RepairRequest) -> None:
    refusal = decide(LOST, request_)

    assert isinstance(refusal, GateRefusal)
    assert refusal.rule is GateRule.MAJORITY_LOST
    assert refusal.hint == ("hasteward repair -e toy -c box -n db -i 1 --force")


def test_where_a_majority_is_lost_the_survivor_is_captured_and_what_is_lost_is_said() -> None:
    (target,) = targets_of(decide(LOST, RepairRequest(1, force=True)))

    assert target == Target(
        "box-1",
        1,
        Remediation.BOOTSTRAP,
        "so it is",
        capture=True,
        gives_up="acknowledged commits that box-1 does not have: so they say",
    )


def test_with_a_lost_majority_only_the_survivor_continues_and_all_data_is_captured() -> None:
    assert rule_of(decide(LOST, RepairRequest(2, force=True))) is GateRule.SURVIVOR
    assert rule_of(decide(LOST, RepairRequest(1, force=True, escrow=False))) is GateRule.UNCAPTURED
    assert rule_of(decide(LOST, RepairRequest(1, force=True, discard_branch=1))) is GateRule.UNCAPTURED


# --- every state a small cluster can be in ----------------------------------------------------------------


def everything() -> Iterator[tuple[TriageReport, RepairRequest]]:
    """All reports of two members beside the primary, and all requests about them."""
    states = list(
        itertools.product(
            [
                Remediation.NONE,
                Remediation.RESTART,
                Remediation.WAIT,
                Remediation.RESEED,
                Remediation.BOOTSTRAP,
            ],
            [None, EMPTY, SOME, UNCOUNTED],
        )
    )
    states.append((Remediation.RELIEF, None))
    for (second, third), authority in itertools.product(itertools.product(states, states), Authority):
        members = (member(1), member(2, *second), member(3, *third))
        for newest, donors in itertools.product(
            [("box-1",), ("box-2",), ("box-1", "box-2")], [(), ("box-1",), ("box-1", "box-3")]
        ):
            known = report(*members, authority=authority, newest=newest, donors=donors)
            for instance, force, escrow, discard in itertools.product(
                [None, 1, 2, 3], [False, True], [False, True], [None, 2]
            ):
                yield known, RepairRequest(instance, force=force, escrow=escrow, discard_branch=discard)


@pytest.mark.always
def test_in_every_state_the_newest_is_safe_and_commits_are_captured_or_given_up_by_name() -> None:
    checked = 0
    for known, request in everything():
        found = decide(known, request)
        checked += 1
        if isinstance(found, GateRefusal):
            assert found.message
            assert found.hint
            continue
        by_name = {one.member: one for one in known.assessments}
        for target in found.targets:
            one = by_name[target.member]
            assert known.authority is not Authority.UNDETERMINABLE
            if target.remediation is Remediation.BOOTSTRAP:
                assert known.authority is Authority.MAJORITY_LOST
                assert (request.instance, request.force, request.escrow) == (target.ordinal, True, True)
                assert (target.capture, bool(target.gives_up)) == (True, True)
                continue
            assert known.authority is not Authority.MAJORITY_LOST
            if target.remediation is Remediation.RELIEF:
                assert {each.remediation for each in found.targets} == {Remediation.RELIEF}
                assert not target.remediation.overwrites
                continue
            assert target.member not in known.primaries
            assert request.instance in {None, target.ordinal}
            if request.instance is None:
                assert known.authority is Authority.PROVABLE
            if not target.remediation.overwrites:
                continue
            assert known.newest != (target.member,)
            assert set(known.donors) - {target.member}
            if known.authority is Authority.DIVERGED:
                assert request.force
            if one.branch is not None and one.branch.commits != 0:
                assert target.capture or request.discard_branch == target.ordinal
                assert not target.capture or request.escrow or request.discard_branch is None
                assert target.gives_up
    assert checked == 21 * 21 * 5 * 9 * 32


def test_less_evidence_never_turns_a_refusal_into_a_repair() -> None:
    """Without knowing which member has the latest data, every gate refuses."""
    for known, request in itertools.islice(everything(), 0, None, 97):
        hidden = report(
            *known.assessments, authority=Authority.UNDETERMINABLE, newest=known.newest, donors=known.donors
        )
        assert rule_of(decide(hidden, request)) is GateRule.UNDETERMINABLE


def test_a_member_that_is_left_is_not_treated_and_lifts_no_gate() -> None:
    both = report(member(1), member(2, Remediation.RESEED), member(3, Remediation.RESTART))
    request = RepairRequest(leave=("box-2",))

    found = decide(both, request)

    assert [target.member for target in targets_of(found)] == ["box-3"]
    assert isinstance(found, RepairDecision)
    assert found.skipped == ("box-2 is left to a later run: so it is", "box-1 needs no repair")
    behind = replace(both, authority=Authority.LEADER_NOT_PRIMARY)
    assert rule_of(decide(behind, request)) is GateRule.LEADER_NOT_PRIMARY


@pytest.mark.parametrize(
    ("facts", "needs_person"),
    [({}, False), ({"illegible": ("box-2",)}, True), ({"hard_stop_remedy": "replace the volume"}, True)],
)
def test_an_unknown_authority_needs_a_person_only_if_reading_again_cannot_help(
    facts: dict[str, Any], needs_person: bool
) -> None:
    found = decide(replace(BROKEN, authority=Authority.UNDETERMINABLE, **facts), RepairRequest())

    assert isinstance(found, GateRefusal)
    assert found.needs_person is needs_person
