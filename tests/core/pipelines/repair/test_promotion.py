"""``repair --promote N``: which member may be promoted, for every state of a small cluster."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import GateRefusal, GateRule, RepairDecision
from hasteward.pipelines.repair.gates import decide

SOME = Branch("2 commits after 0/10", 2)
UNCOUNTED = Branch("commits after 0/10 that could not be counted", None)
EMPTY = Branch("WAL without a commit", 0)


def report(authority: Authority, *branches: Branch | None, **facts: Any) -> TriageReport:
    """Member 1 is the primary."""
    members = tuple(
        Assessment(f"box-{number}", "", Health.HEALTHY, (), ordinal=number, branch=branch)
        for number, branch in enumerate(branches, 1)
    )
    known = {"primaries": ("box-1",), "newest": ("box-2",)} | facts
    return TriageReport(ClusterRef("toy", "db", "box"), authority, "so they say", members, (), **known)


def promote(found: TriageReport, number: int, **flags: Any) -> Target | GateRule | None:
    """The target, the rule that refused, or None if nothing is to be done."""
    decision = decide(found, RepairRequest(promote=number, **flags))
    if isinstance(decision, GateRefusal):
        return decision.rule
    return decision.targets[0] if decision.targets else None


def test_the_member_with_the_latest_data_is_promoted_after_it_was_captured() -> None:
    target = promote(report(Authority.LEADER_NOT_PRIMARY, None, SOME, None), 2)

    assert isinstance(target, Target)
    assert (target.member, target.remediation, target.capture) == ("box-2", Remediation.PROMOTE, True)
    assert (target.captures, target.gives_up) == ((), "")


@pytest.mark.parametrize("force", [False, True])
def test_a_member_that_lacks_data_is_never_promoted(force: bool) -> None:
    found = report(Authority.LEADER_NOT_PRIMARY, None, SOME, None)

    assert promote(found, 3, force=force) is GateRule.NOT_NEWEST


def test_the_refusal_of_a_plain_repair_names_the_promotion() -> None:
    refusal = decide(report(Authority.LEADER_NOT_PRIMARY, None, SOME), RepairRequest())

    assert isinstance(refusal, GateRefusal)
    assert refusal.hint.endswith(" --promote 2")


def test_if_the_members_have_diverged_a_person_chooses_and_the_others_are_captured() -> None:
    found = report(Authority.DIVERGED, SOME, UNCOUNTED, EMPTY, newest=())

    assert promote(found, 2) is GateRule.DIVERGED
    target = promote(found, 2, force=True)
    assert isinstance(target, Target)
    assert target.captures == ("box-1",)
    assert SOME.text in target.gives_up


@pytest.mark.parametrize("flags", [{"escrow": False}, {"discard_branch": 1}])
def test_a_promotion_never_goes_without_the_capture(flags: dict[str, Any]) -> None:
    found = report(Authority.DIVERGED, SOME, UNCOUNTED, newest=())

    assert promote(found, 2, force=True, **flags) is GateRule.UNCAPTURED


def test_a_primary_with_the_latest_data_is_left_alone() -> None:
    assert promote(report(Authority.PROVABLE, None, None, newest=("box-1", "box-2")), 2) is None


def test_a_number_that_no_member_has_is_refused() -> None:
    assert promote(report(Authority.LEADER_NOT_PRIMARY, None, SOME), 7) is GateRule.UNKNOWN_MEMBER


def test_if_nobody_serves_the_member_with_all_data_starts_the_cluster_by_itself() -> None:
    member = Assessment(
        "box-2", "", Health.DOWN, (), ordinal=2, remediation=Remediation.BOOTSTRAP, reason="all"
    )
    found = TriageReport(
        ClusterRef("toy", "db", "box"), Authority.PROVABLE, "", (member,), (), newest=("box-2",)
    )

    decision = decide(found, RepairRequest())

    assert isinstance(decision, RepairDecision)
    assert [(one.member, one.remediation) for one in decision.targets] == [("box-2", Remediation.BOOTSTRAP)]


def stopped(authority: Authority, *branches: Branch | None, newest: tuple[str, ...]) -> TriageReport:
    """Nobody serves; member 1 would start the cluster."""
    members = tuple(
        Assessment(
            f"box-{number}",
            "",
            Health.DOWN,
            (),
            ordinal=number,
            remediation=Remediation.BOOTSTRAP if number == 1 else Remediation.NONE,
            branch=branch,
        )
        for number, branch in enumerate(branches, 1)
    )
    return TriageReport(ClusterRef("toy", "db", "box"), authority, "so they say", members, (), newest=newest)


def test_what_only_others_have_is_captured_before_a_member_starts_the_cluster() -> None:
    found = stopped(Authority.PROVABLE, None, UNCOUNTED, EMPTY, newest=("box-1",))

    decision, refusal = decide(found, RepairRequest()), decide(found, RepairRequest(escrow=False))

    assert isinstance(decision, RepairDecision)
    assert decision.targets[0].captures == ("box-2",)
    assert UNCOUNTED.text in decision.targets[0].gives_up
    assert isinstance(refusal, GateRefusal)
    assert refusal.rule is GateRule.UNCAPTURED


def test_if_nobody_serves_a_promotion_that_gives_something_up_needs_force() -> None:
    found = stopped(Authority.PROVABLE, None, UNCOUNTED, newest=("box-1",))

    assert promote(found, 1) is GateRule.DIVERGED
    assert isinstance(promote(found, 1, force=True), Target)


def test_if_nobody_serves_and_all_have_diverged_the_refusal_shows_how_to_choose() -> None:
    refusal = decide(stopped(Authority.DIVERGED, SOME, UNCOUNTED, newest=()), RepairRequest())

    assert isinstance(refusal, GateRefusal)
    assert [one.request.promote for one in refusal.choices] == [1, 2]
    assert refusal.hint.startswith("either keep the data of box-1, which gives up the branch of box-2, ")


def _states() -> Iterator[tuple[TriageReport, int, dict[str, Any]]]:
    flags = [{"force": force, "escrow": escrow} for force in (False, True) for escrow in (False, True)]
    for authority, *branches in itertools.product(Authority, *[(None, SOME, UNCOUNTED, EMPTY)] * 3):
        for newest in ((), ("box-1",), ("box-2",), ("box-2", "box-3")):
            for number, flag in itertools.product((1, 2, 3), flags):
                yield report(authority, *branches, newest=newest), number, flag


def test_in_every_state_no_branch_is_given_up_without_force_and_capture() -> None:
    promoted = 0
    for found, number, flags in _states():
        target = promote(found, number, **flags)
        if not isinstance(target, Target):
            continue
        promoted += 1
        own = {one.member for one in found.assessments if one.branch is not None and not one.branch.empty}
        if found.authority is Authority.LEADER_NOT_PRIMARY:
            own &= {target.member}  # it has the data of all others
        elif found.authority is not Authority.DIVERGED:
            own -= set(found.newest) - {target.member}  # they have what the target has
        assert own <= {*target.captures, target.member}
        assert target.capture == (target.member in own)
        assert target.member in found.newest or (found.authority is Authority.DIVERGED and flags["force"])
        assert flags["escrow"] or not own
        assert found.authority not in {Authority.UNDETERMINABLE, Authority.MAJORITY_LOST}
    assert promoted > 100
