"""Checks verdicts and plans against `hidden_model`, which knows every member's true WAL.

A verdict may be "undeterminable", but must never claim more than is true, nor more because less was read.
A plan, with its rechecks before each act, must lose no commit that is not captured or explicitly discarded,
whatever happens between triage and act.

All hundred thousand: ``make test-long SWEEP=all PYTEST_ARGS="-k hundred_thousand"``.
"""

from __future__ import annotations

import copy
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product

import pytest
from hypothesis import given, settings

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.reading import Known
from hasteward.domain.repair import CAPTURE, RepairPlan, RepairRequest, Target, Treatment
from hasteward.domain.report import Authority, Remediation
from hasteward.pipelines.repair.decision import GateRefusal, GateRule
from hasteward.pipelines.repair.gates import decide
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.authority import AuthorityDecision, Standing, decide_authority
from hasteward_cnpg.analyse.promotion import why_not_promotable
from hasteward_cnpg.analyse.remedy import is_lost, may_be_overwritten
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Evidence, Illegible, failed
from hasteward_cnpg.facts.lineage import compare
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import FreeSpace, MemberInputs, RepairInputs
from hasteward_cnpg.facts.timeline import NextTimeline
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.plan.promote import promotion_plan
from hasteward_cnpg.plan.repair import repair_plan

from tests.engines.cnpg.support.hidden_model import (
    BEGINNING,
    DATA,
    DRAWN,
    NAMES,
    STEP,
    Drawn,
    Event,
    Sight,
    World,
    drawn_from,
    played,
    shown,
)

CLUSTER = ClusterRef("cnpg", "db", "pg")
HELPER = HelperFacts(
    "img", "node-1", 26, 26, "pg", wal_volume=False, wal_mount="", pull_secrets=(), tolerations=()
)
MEMBER = MemberInputs(
    "pod", "claim", active=True, helper=HELPER, free_space=Known(FreeSpace(10**12, 10**12), "df")
)
GROUNDS = RepairInputs("run", dict.fromkeys(NAMES, MEMBER), (1, 30), (), "pg-ca", "pg-replication")
STRENGTH = (
    Remediation.NONE,
    Remediation.RESTART,
    Remediation.WAIT,
    Remediation.REWIND,
    Remediation.RESEED,
    Remediation.PROMOTE,
)


def assert_true(world: World, verdict: AuthorityDecision) -> None:
    """Assert that the verdict claims no more than the true WAL supports."""
    legible = [log for name, log in world.logs.items() if name not in verdict.illegible]
    everything = set().union(*(log.commits for log in legible))
    assert verdict.authority is Authority.UNDETERMINABLE or not verdict.illegible
    named = world.logs[world.named].commits
    match verdict.authority:
        case Authority.UNDETERMINABLE:
            pass
        case Authority.PROVABLE:
            assert named == everything
        case Authority.LEADER_NOT_PRIMARY:
            assert named != everything
        case Authority.DIVERGED:
            assert not any(log.commits == everything for log in world.logs.values())
    for name in verdict.newest:
        assert world.logs[name].commits >= everything, name


def planned(evidence: Evidence, request: RepairRequest) -> RepairPlan:
    """The plan of a repair; empty if a gate or the planner refuses."""
    decision = decide(report(CLUSTER, evidence), request)
    if isinstance(decision, GateRefusal) or not decision.targets:
        return RepairPlan(())
    try:
        if request.promote is not None:
            return promotion_plan(CLUSTER, evidence, GROUNDS, decision.targets[0], NextTimeline(9))
        return repair_plan(CLUSTER, evidence, GROUNDS, decision.targets)
    except Refused:
        return RepairPlan(())


def seen_again(world: World, name: str, before: Sequence[Sight]) -> Evidence:
    """Accurate evidence from the stopped member's files and the named primary."""
    sights = [
        replace(sight.stopped, running=one == world.named) for one, sight in zip(NAMES, before, strict=True)
    ]
    return shown(world, sights, whom=name)


def recheck_passes(world: World, target: Target, kinds: set[str], sights: Sequence[Sight]) -> bool:
    """Whether the recheck in `heal` allows the destructive acts."""
    again = seen_again(world, target.member, sights)
    verdict = decide_authority(again)
    standing = verdict.standing[target.member]
    if StepKind.MARK_UNRECOVERABLE in kinds:
        found = again.member(target.member)
        assert found is not None
        return is_lost(found.claim) or standing is Standing.NOTHING
    agreed = target.capture or bool(target.gives_up)
    blind = target.capture and target.member in verdict.illegible
    return may_be_overwritten(
        standing, agreed=agreed, empty=standing is Standing.NOTHING, captured_blind=blind
    )


def assert_promotion_loses_nothing(world: World, treatment: Treatment, sights: Sequence[Sight]) -> None:
    """A promotion overwrites the other members after all are stopped and rechecked."""
    member, wanted = treatment.target.member, treatment.preconditions
    if world.named != wanted["old"]:
        return  # an act checks this before it changes anything
    captured = {act.member for act in treatment.acts if act.kind == CAPTURE}
    stopped = shown(world, [sight.stopped for sight in sights])
    if why_not_promotable(decide_authority(stopped), member, captured):
        return
    kept = set().union(*(world.logs[name].commits for name in {member, *captured}))
    assert set().union(*(log.commits for log in world.logs.values())) <= kept


def assert_nothing_is_lost(
    world: World, plan: RepairPlan, later: Sequence[Event], sights: Sequence[Sight]
) -> None:
    """Assert that overwritten members have no unsaved commit, whatever happens before they stop."""
    for event in later:
        world.play(event)
    for treatment in plan.treatments:
        target, wanted = treatment.target, treatment.preconditions
        if target.remediation is Remediation.PROMOTE:
            assert_promotion_loses_nothing(world, treatment, sights)
        if not target.remediation.overwrites:
            continue
        primary = world.logs[world.named]
        as_planned = (world.named, str(primary.timeline)) == (wanted["primary"], wanted["timeline"])
        if not as_planned or not primary.writer:
            continue  # an act checks this before it changes anything
        kinds = {act.kind for act in treatment.acts}
        if not recheck_passes(world, target, kinds, sights):
            continue
        captured = CAPTURE in kinds
        given_up = bool(target.gives_up) and not target.capture
        assert target.member != world.named
        assert captured or given_up or world.logs[target.member].commits <= primary.commits


def assert_rewinds_are_sound(world: World, plan: RepairPlan) -> None:
    """pg_rewind trusts the history files: it keeps everything before the fork that they show, and everything
    at all if both servers are on the same timeline.
    """
    for treatment in plan.treatments:
        source = world.logs[treatment.preconditions["primary"]]
        promoted = treatment.target.remediation is Remediation.PROMOTE
        for act in treatment.acts:
            if act.kind != StepKind.REWIND or "clone" in act.args:
                continue
            log = world.logs[act.member]
            kept = compare(log.position, source.position).fork.position // STEP
            kept = len(log.records) if log.timeline == source.timeline and not promoted else kept
            assert log.records[:kept] == source.records[:kept], (act.member, world)


def assert_only_a_person_decides(evidence: Evidence, drawn: Drawn) -> None:
    """Files without a position may be overwritten only with --force, a capture, and no failed read."""
    if not decide_authority(evidence).illegible:
        return
    assert not any(failed(member.position) for member in evidence.members)
    request = drawn.request
    if not (request.force and request.escrow and (request.instance or request.promote)):
        assert not planned(evidence, request).treatments


def gives_up(treatment: Treatment) -> bool:
    """Whether the operator is asked to delete the member's volumes, which it does unconditionally."""
    return any(act.kind == StepKind.MARK_UNRECOVERABLE for act in treatment.acts)


def assert_no_escalation(less: Evidence, full: Evidence, request: RepairRequest) -> None:
    """Missing evidence must not widen or escalate a repair."""
    partial_verdict, full_verdict = analyse(less), analyse(full)
    assert partial_verdict.authority in {Authority.UNDETERMINABLE, full_verdict.authority}, (
        full_verdict.authority,
        partial_verdict.reason,
    )
    if request.force or not request.escrow or request.discard_branch is not None:
        return  # with these flags, fuller evidence can stop a run by revealing a loss
    wanted = {one.target.member: one for one in planned(full, request).treatments}
    full_report = report(CLUSTER, full)
    needed = {assessment.member: assessment.remediation for assessment in full_report.assessments}
    decision = decide(full_report, request)
    lacks_donor = isinstance(decision, GateRefusal) and decision.rule is GateRule.NO_DONOR
    for treatment in planned(less, request).treatments:
        name, remediation = treatment.target.member, treatment.target.remediation
        if remediation is Remediation.RESTART and needed[name].overwrites:
            continue  # less than it needs, although that may be refused for lack of a donor
        if remediation is Remediation.RESTART and needed[name] is Remediation.RESTART and lacks_donor:
            continue  # just what it needs; the whole run is refused because another member has no donor
        assert name in wanted, f"{name} is treated because less is known"
        assert STRENGTH.index(remediation) <= STRENGTH.index(wanted[name].target.remediation)
        assert not gives_up(treatment) or gives_up(wanted[name]), f"{name} is left to be deleted unread"


def hold(drawn: Drawn) -> RepairPlan:
    """Assert all invariants for one cluster, with full and with partial evidence."""
    world = played(drawn.events)
    less = shown(world, drawn.sights, target=drawn.target, paused=drawn.paused)
    sights = tuple(sight.open for sight in drawn.sights)
    full = less if sights == drawn.sights else shown(world, sights, target=drawn.target, paused=drawn.paused)
    assert_true(world, decide_authority(less))
    assert_only_a_person_decides(less, drawn)
    if full is not less:
        assert_true(world, decide_authority(full))
        assert_no_escalation(less, full, drawn.request)
    plan = planned(less, drawn.request)
    for treatment in plan.treatments:
        promoted = treatment.target.remediation is Remediation.PROMOTE
        assert drawn.request.force or not (
            treatment.target.captures if promoted else treatment.target.capture
        )
    if plan.treatments:
        assert_rewinds_are_sound(world, plan)
        assert_nothing_is_lost(world, plan, drawn.later, drawn.sights)
    return plan


@pytest.mark.timeout(300)
@settings(max_examples=2000, deadline=None)
@given(DRAWN)
def test_no_plan_with_its_preconditions_discards_a_commit_that_is_not_captured(drawn: Drawn) -> None:
    hold(drawn)


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("part", range(1, 21))
@settings(max_examples=5000, deadline=None)
@given(data=DATA)
def test_no_plan_of_a_hundred_thousand_discards_a_commit_that_is_not_captured(part: int, data: bytes) -> None:
    """Each part rotates the drawn bytes differently, so equal draws give different clusters."""
    hold(drawn_from(data[part:] + data[:part]))


def reached(steps: int) -> Iterator[World]:
    """Every state of two members that is reachable in `steps` events from a shared commit."""
    one = ("write", "noise", "promote", "name", "lose")
    events = [(kind, name, name, 1) for kind in one for name in NAMES[:2]]
    events += [("replicate", "pg-1", "pg-2", 1), ("replicate", "pg-2", "pg-1", 1)]
    met: dict[str, World] = {}
    last = [played((("write", "pg-1", "pg-1", 1), ("replicate", "pg-2", "pg-1", 1)))]
    for _ in range(steps):
        found = {}
        for world, event in product(last, events):
            after = copy.deepcopy(world)
            after.play(event)
            found[repr(after)] = after
        last = [after for state, after in found.items() if state not in met]
        met |= found
    yield from met.values()


@pytest.mark.timeout(300)
@pytest.mark.always
def test_every_state_that_four_steps_lead_to_is_judged_as_it_is_and_loses_nothing() -> None:
    """Exhaustive rather than random, with full evidence and a forced repair."""
    looks = [
        tuple(Sight(running=up, streaming=False) for up in (True, other, True)) for other in (True, False)
    ]
    states = list(reached(4))
    for world, sights in product(states, looks):
        evidence = shown(world, sights)
        verdict = decide_authority(evidence)
        assert_true(world, verdict)
        # A lost volume cannot be read, and of two independently promoted members with the same timeline
        # number it is only known that they differ.
        lost = any(log.gone for log in world.logs.values())
        if "where they diverged is unknown" not in verdict.reason and not lost:
            assert verdict.authority is world.truth(), (verdict.reason, world)
        assert_nothing_is_lost(world, planned(evidence, RepairRequest(instance=2, force=True)), (), sights)
        if verdict.authority is Authority.UNDETERMINABLE and not lost:
            assert verdict.illegible, (verdict.reason, world)
        for request in (RepairRequest(instance=2, force=True), RepairRequest(promote=2, force=True)):
            assert_rewinds_are_sound(world, planned(evidence, request))
    assert len(states) > 200


def test_what_is_seen_whole_is_judged_as_it_is() -> None:
    """Covers the generated clusters whose members all answer or all have readable files."""
    judged = Counter[Authority]()
    rolls = random.Random(7)  # noqa: S311  not for security
    for _ in range(500):
        drawn = drawn_from(rolls.randbytes(48))
        world = played(drawn.events)
        verdict = decide_authority(shown(world, [Sight(running=sight.running) for sight in drawn.sights]))
        if "where they diverged is unknown" in verdict.reason or any(log.gone for log in world.logs.values()):
            continue
        assert verdict.authority is world.truth(), (verdict.reason, world)
        judged[verdict.authority] += 1
    assert len(judged) == 3, judged


def test_the_model_reaches_plans_of_every_kind() -> None:
    """Guards against vacuous tests: a planner that always refuses would pass those above."""
    seen = set()
    for kind in ("stray", "diverged"):
        events: list[Event] = [("write", "pg-1", "pg-1", 3)]
        events += [("replicate", name, "pg-1", 3) for name in ("pg-2", "pg-3")]
        events += [("promote", "pg-3", "pg-3", 1)]
        if kind == "diverged":
            events += [("write", "pg-3", "pg-3", 1), ("write", "pg-1", "pg-1", 1)]
            events += [("replicate", "pg-2", "pg-1", 3)]
        request = RepairRequest(instance=3, force=kind != "stray")
        plan = planned(shown(played(events), (Sight(), Sight(), Sight())), request)
        seen |= {(kind, act.kind) for treatment in plan.treatments for act in treatment.acts}
    assert {("stray", "rewind"), ("diverged", "capture"), ("diverged", "rewind")} <= seen


@pytest.mark.parametrize("apart", [False, True])
def test_the_model_reaches_promotions(apart: bool) -> None:
    """pg-2 was promoted although it was behind; with `apart` it then took writes."""
    events: list[Event] = [("write", "pg-1", "pg-1", 1), ("replicate", "pg-2", "pg-1", 1)]
    events += [("write", "pg-1", "pg-1", 2), ("promote", "pg-2", "pg-2", 1), ("name", "pg-2", "pg-2", 1)]
    events += [("write", "pg-2", "pg-2", 1)] if apart else []
    evidence = shown(played(events), (Sight(running=False), Sight(), Sight(running=False)))

    assert bool(planned(evidence, RepairRequest(promote=1)).treatments) is not apart
    (treatment,) = planned(evidence, RepairRequest(promote=1, force=True)).treatments
    captured = [act.member for act in treatment.acts if act.kind == CAPTURE]
    assert captured == (["pg-1", "pg-2"] if apart else ["pg-1"])


#: pg-2 and pg-3 were promoted at the same position, and both committed on their own timeline 2.
TWINS: tuple[Event, ...] = (
    *BEGINNING,
    *(("promote", name, name, 1) for name in NAMES[1:]),
    *(("write", name, name, 2) for name in NAMES[1:]),
)


@pytest.mark.parametrize(
    ("named", "third", "asked", "captured"),
    [
        ("pg-2", Sight(), RepairRequest(instance=3, force=True), ["pg-3"]),
        ("pg-2", Sight(), RepairRequest(promote=3, force=True), ["pg-3", "pg-1", "pg-2"]),
        ("pg-2", Sight(running=False, damaged=True), RepairRequest(instance=3, force=True), ["pg-3"]),
        ("pg-1", Sight(recycled=True), RepairRequest(promote=2, force=True), ["pg-2", "pg-3"]),
    ],
)
def test_the_model_reaches_the_exception_and_no_rewind_trusts_a_misleading_history(
    named: str, third: Sight, asked: RepairRequest, captured: list[str]
) -> None:
    world, sights = played((*TWINS, ("name", named, named, 1))), (Sight(running=False), Sight(), third)
    plan = planned(shown(world, sights), asked)

    (treatment,) = plan.treatments
    assert [act.member for act in treatment.acts if act.kind == CAPTURE] == captured
    assert_rewinds_are_sound(world, plan)
    if asked.promote is None:
        assert recheck_passes(world, treatment.target, set(), sights)
    else:
        stopped = decide_authority(shown(world, [sight.stopped for sight in sights]))
        assert not why_not_promotable(stopped, treatment.target.member, captured)
        assert "may have commits that would be lost" in why_not_promotable(
            stopped, treatment.target.member, []
        )


def test_files_that_do_not_recover_are_not_offered_for_promotion() -> None:
    evidence = shown(played(BEGINNING), (Sight(), Sight(), Sight(running=False, damaged=True)))

    assert planned(evidence, RepairRequest(instance=3, force=True)).treatments
    assert not planned(evidence, RepairRequest(promote=3, force=True)).treatments


def test_the_last_commits_on_files_that_do_not_recover_are_given_up_only_by_force_and_captured() -> None:
    events: list[Event] = [*BEGINNING, ("write", "pg-1", "pg-1", 1)]
    events += [("promote", "pg-2", "pg-2", 1), ("name", "pg-2", "pg-2", 1)]
    evidence = shown(played(events), (Sight(running=False, incomplete=True), Sight(), Sight()))

    assert not planned(evidence, RepairRequest(instance=1)).treatments
    (treatment,) = planned(evidence, RepairRequest(instance=1, force=True)).treatments
    assert [act.member for act in treatment.acts if act.kind == CAPTURE] == ["pg-1"]


@pytest.mark.parametrize(
    "primary", [Sight(running=False, damaged=True), Sight(running=False, incomplete=True)]
)
def test_a_replica_can_take_over_from_a_primary_whose_files_give_no_position(primary: Sight) -> None:
    evidence = shown(played(BEGINNING), (primary, Sight(), Sight()))

    (treatment,) = planned(evidence, RepairRequest(promote=2, force=True)).treatments
    assert {act.member for act in treatment.acts if act.kind == CAPTURE} == set(NAMES)


def test_nobody_is_rewound_to_a_member_that_has_lost_the_wal_after_the_fork() -> None:
    """pg_rewind would succeed, and the server would then wait for that WAL for ever."""
    events = (*BEGINNING, ("promote", "pg-3", "pg-3", 1), ("write", "pg-3", "pg-3", 1))
    evidence = shown(played((*events, ("write", "pg-1", "pg-1", 1))), (Sight(), Sight(), Sight()))
    *others, third = evidence.members
    gone = replace(third.comparisons[0], mine=Illegible("a segment is not there"))
    evidence = replace(evidence, members=(*others, replace(third, comparisons=(gone,))))

    (treatment,) = planned(evidence, RepairRequest(promote=3, force=True)).treatments
    assert [act.args.get("clone") for act in treatment.acts if act.kind == StepKind.REWIND] == ["yes", "yes"]
