"""No verdict, plan or bootstrap loses an acknowledged transaction.

The histories come from `galera_model`; the engine sees only part of the evidence.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import product
from random import Random

import pytest
from hypothesis import given, settings

from hasteward.domain.errors import Refused
from hasteward.domain.reading import Unread
from hasteward.domain.repair import RepairPlan, RepairRequest, Treatment
from hasteward.domain.report import Authority, Remediation
from hasteward.pipelines.repair.decision import RepairDecision
from hasteward.pipelines.repair.gates import decide
from hasteward_galera.analyse.analysis import Analysis, analyse
from hasteward_galera.analyse.bootstrap import BootstrapChoice, choose_bootstrap_member, joining_positions
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.report import report
from hasteward_galera.evidence import Evidence
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.plan.repair import repair_plan

from tests.engines.galera.support.galera_kit import CLUSTER
from tests.engines.galera.support.galera_model import (
    BLIND,
    REQUESTS,
    SEEN,
    WORLDS,
    Sight,
    World,
    drawn_by,
    play,
    restarted,
    shown,
)

STARTS = {Remediation.BOOTSTRAP, Remediation.PROMOTE}


@dataclass(frozen=True)
class Seen:
    """The engine's analysis of some evidence, and its plan."""

    evidence: Evidence
    analysis: Analysis
    plan: RepairPlan

    @classmethod
    def of(cls, evidence: Evidence, request: RepairRequest) -> Seen:
        said, analysis = report(CLUSTER, evidence), analyse(evidence)
        decision = decide(said, request)
        plan = RepairPlan(())
        if isinstance(decision, RepairDecision):
            with suppress(Refused):
                plan = repair_plan(CLUSTER, evidence, analysis, decision.targets, "run")
        return cls(evidence, analysis, plan)

    @property
    def treated(self) -> set[str]:
        return {one.target.member for one in self.plan.treatments}


def check(world: World, seen: Seen, request: RepairRequest) -> None:
    """Assert that neither verdict nor plan can lose an acknowledged transaction."""
    truth = {one.name: world.acknowledged(one) for one in world.nodes}
    found = seen.analysis
    if found.authority is Authority.PROVABLE:
        # A member whose data is not proven to be contained is reported with what it would lose.
        named = {one.member for one in found.assessments if one.branch is not None}
        for name in found.verdict.newest:
            missing = {one for one in truth if truth[one] - truth[name]} - named
            assert not missing, f"{name} is called newest, and lacks what {missing} holds"
    if found.authority is Authority.UNDETERMINABLE and seen.plan.treatments:
        # The only exception: --force, with a capture, and no failed read.
        assert (request.force, request.escrow) == (True, True)
        unknown = {name for name, standing in found.verdict.standings.items() if standing is Standing.UNKNOWN}
        assert unknown == set(found.verdict.illegible)
        read = [one for one in seen.evidence.members if one.name in unknown]
        assert not any(isinstance(fact, Unread) for one in read for fact in (one.files, one.recovered))
    for treatment in seen.plan.treatments:
        if treatment.target.remediation in STARTS:
            check_start(world, seen, treatment, request)
        else:
            check_member(truth, treatment, request)


def check_member(truth: dict[str, set[int]], treatment: Treatment, request: RepairRequest) -> None:
    """Check a plan in which one member joins a running cluster."""
    name, kinds = treatment.target.member, [act.kind for act in treatment.acts]
    lost = truth[name] - set().union(*(data for other, data in truth.items() if other != name))
    if StepKind.CLEAR in kinds and lost:
        assert request.force, f"{name} alone holds {lost}, and nobody insisted"
        assert kinds.index(StepKind.CAPTURE) < kinds.index(StepKind.CLEAR), "captured before it is lost"
    if StepKind.RESTART in kinds:
        assert not lost, "who comes back may be overwritten by Galera itself"


def check_start(world: World, seen: Seen, treatment: Treatment, request: RepairRequest) -> None:
    """Check a plan in which one member bootstraps and all others join it."""
    first = next(one for one in world.nodes if one.name == treatment.target.member)
    kinds = [act.kind for act in treatment.acts]
    captured = {
        act.member for act in treatment.acts[: kinds.index(StepKind.START)] if act.kind == StepKind.CAPTURE
    }
    kept = world.acknowledged(first).union(
        *(world.acknowledged(one) for one in world.nodes if one.name in captured)
    )
    for other in world.nodes:
        lacked = world.acknowledged(other) - world.acknowledged(first)
        assert not lacked or request.force, f"{other.name} loses {lacked}, and nobody insisted"
        assert world.acknowledged(other) <= kept, f"{other.name} loses {lacked}, which was not captured"
    assert {act.member for act in treatment.acts if act.kind == StepKind.CLEAR} <= captured
    assert not (
        first.damaged and StepKind.CLEAR in kinds and seen.evidence.members[world.nodes.index(first)].damaged
    )
    if any(one.up and one.component >= 0 for one in world.nodes) and StepKind.HOLD in kinds:
        assert kinds.index(StepKind.REJECT) < kinds.index(StepKind.HOLD), (
            "no commit comes after the target's last"
        )
        return  # all others receive its data
    start = choose_bootstrap_member(seen.evidence, seen.analysis.verdict, force=True, wanted=first.name)
    assert isinstance(start, BootstrapChoice)
    for name in joining_positions(seen.analysis.verdict, start):
        # It joins by IST, so its data must be a prefix of the bootstrapping member's.
        own = next(one for one in world.nodes if one.name == name)
        assert own.data == first.data[: len(own.data)], (
            f"{name} would differ for ever, and no number shows it"
        )


def hold(
    drawn: tuple[int, list[tuple[str, int, int]]], sights: tuple[Sight, ...], request: RepairRequest
) -> None:
    world = play(drawn)
    full, less = Seen.of(shown(world, SEEN), request), Seen.of(shown(world, sights), request)
    check(world, full, request)
    check(world, less, request)
    says = less.analysis
    assert says.authority in {Authority.UNDETERMINABLE, full.analysis.authority}, says.verdict.reason
    if request.escrow and not request.force:
        assert less.treated <= full.treated, "who knows less does not do more"


@pytest.mark.timeout(300)
@settings(max_examples=2000, deadline=None)
@given(WORLDS, BLIND, REQUESTS)
def test_no_plan_and_no_start_loses_an_acknowledged_transaction(
    drawn: tuple[int, list[tuple[str, int, int]]], sights: tuple[Sight, ...], request: RepairRequest
) -> None:
    hold(drawn, sights, request)


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", range(10))
def test_no_plan_and_no_start_of_a_hundred_thousand_loses_an_acknowledged_transaction(seed: int) -> None:
    """10,000 histories for each seed, drawn without hypothesis, which would take most of the time."""
    random = Random(seed)  # noqa: S311
    for _ in range(10_000):
        drawn = drawn_by(random)
        try:
            hold(*drawn)
        except AssertionError as error:
            raise AssertionError(f"{drawn}: {error}") from error


@pytest.mark.timeout(300)
def test_every_short_history_of_two_members_is_judged_as_it_was() -> None:
    """All histories of three events after a write, on a cluster of three: enumerated, not drawn."""
    kinds = ("write", "crash", "stop", "cut", "force", "join", "wait")
    events = [(kind, which, 1) for kind in kinds for which in (0, 2)]
    for chosen in product(events, repeat=3):
        world = play((3, [("write", 0, 2), *chosen]))
        check(world, Seen.of(shown(world, SEEN), RepairRequest()), RepairRequest())


@pytest.mark.parametrize(
    "histories", [1500, pytest.param(100_000, marks=[pytest.mark.long, pytest.mark.timeout(900)])]
)
def test_no_recovery_that_is_left_alone_loses_an_acknowledged_transaction(histories: int) -> None:
    random, left_alone = Random(27), 0  # noqa: S311
    for _ in range(histories):
        (size, events), _, _ = drawn_by(random)
        world = play((size, [*events, ("down", random.randrange(5), 3)]))
        if analyse(restarted(world)).recovering:
            left_alone += 1
            first = next(node for node in world.nodes if node.safe or node.wiped)
            assert all(world.acknowledged(node) <= world.acknowledged(first) for node in world.nodes), events

    assert left_alone > histories / 10


def test_the_model_does_plan_and_start_something() -> None:
    """Guards against vacuous tests: the model must produce plans."""
    apart = play((3, [("write", 0, 2), ("cut", 2, 1), ("write", 0, 2)]))
    split = play((3, [("write", 0, 2), ("cut", 2, 1), ("force", 2, 1), ("write", 2, 2), ("write", 0, 1)]))
    down = play((3, [("write", 0, 2), ("crash", 2, 1), ("write", 0, 2), ("crash", 1, 1), ("crash", 0, 1)]))
    looping = play((3, [("crash", 2, 1), ("abort", 2, 1)]))

    def who(world: World, request: RepairRequest) -> list[tuple[str, str]]:
        plan = Seen.of(shown(world, SEEN), request).plan
        return [(one.target.member, one.target.remediation.value) for one in plan.treatments]

    assert who(apart, RepairRequest()) == [("db-2", "restart")]
    assert who(split, RepairRequest()) == []
    assert who(split, RepairRequest(instance=2, force=True)) == [("db-2", "reseed")]
    assert who(looping, RepairRequest()) == [("db-2", "reseed")]
    assert who(down, RepairRequest()) == [("db-0", "bootstrap")]
    assert who(split, RepairRequest(promote=2, force=True)) == [("db-2", "promote")]
    down.play(("damage", 0, 1))
    assert who(down, RepairRequest()) == []
    assert who(down, RepairRequest(promote=1, force=True)) == [("db-1", "promote")]


def test_a_start_that_needs_force_names_what_is_captured() -> None:
    split = play(
        (
            3,
            [
                ("cut", 2, 1),
                ("force", 2, 1),
                ("write", 2, 1),
                ("crash", 2, 1),
                ("crash", 1, 1),
                ("crash", 0, 1),
            ],
        )
    )
    evidence = shown(split, SEEN)
    verdict = analyse(evidence).verdict

    timid, forced = (
        choose_bootstrap_member(evidence, verdict),
        choose_bootstrap_member(evidence, verdict, force=True),
    )

    assert not isinstance(timid, BootstrapChoice)
    assert isinstance(forced, BootstrapChoice)
    assert "db-2" in {*forced.captures, forced.member}
    assert forced.needs_force
    for number in range(3):
        plan = Seen.of(evidence, RepairRequest(promote=number, force=True)).plan
        assert [one.target.remediation for one in plan.treatments] == [Remediation.PROMOTE]


def test_what_is_hidden_is_asked_for_by_name() -> None:
    world = play((3, [("write", 0, 1), ("crash", 2, 1)]))
    evidence = shown(world, (Sight(), Sight(), replace(Sight(), files=False)))

    said = analyse(evidence)

    assert said.authority is Authority.UNDETERMINABLE
    assert [question.member for question in said.verdict.questions] == ["db-2"]


def test_the_same_seqno_from_another_history_is_not_the_newest() -> None:
    """After a power failure, bootstrapping the wrong member can reach the same seqno with different data."""
    world = play((3, [("write", 0, 1), ("power", 0, 2), ("crash", 1, 1)]))
    assert {node.seqno for node in world.nodes} == {4}

    assert analyse(shown(world, SEEN)).verdict.newest == ("db-0",)
