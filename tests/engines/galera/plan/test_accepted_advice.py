"""Whatever repair triage prints is accepted, in every state of the model with the hidden truth."""

from __future__ import annotations

import shlex
from dataclasses import replace
from itertools import pairwise
from random import Random

import pytest

from hasteward.cli.render.hints import hint_lines
from hasteward.domain.errors import Refused
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.advice import with_advice
from hasteward.pipelines.repair.decision import GateRefusal
from hasteward.pipelines.repair.feasibility import with_feasible_choices
from hasteward.pipelines.repair.gates import decide
from hasteward.ports.context import Depth, EngineContext
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.space import is_full
from hasteward_galera.diagnose.report import report
from hasteward_galera.evidence import Condition, Evidence, MemberEvidence
from hasteward_galera.plan.repair import repair_plan

from tests.engines.galera.plan.test_hidden_truth import Seen, check
from tests.engines.galera.support.galera_kit import CLUSTER, ENGINE, Stage
from tests.engines.galera.support.galera_model import SEEN, World, drawn_by, play, shown, unread

VOLUMES = ("wipe", "abort", "damage", "gut", "strip", "deny", "fill")


def drawn_world(random: Random) -> World:
    """Draw a history, after which the volumes of up to two stopped members are harmed."""
    (size, events), _, _ = drawn_by(random)
    if random.random() < 0.4:
        events.append(("down", random.randrange(5), random.randrange(1, 4)))
    for _ in range(random.randrange(3)):
        which = random.randrange(5)
        events += [(random.choice(("crash", "stop")), which, 1), (random.choice(VOLUMES), which, 1)]
    return play((size, events))


def request_of(command: str) -> RepairRequest:
    words = shlex.split(command)
    numbers = {flag: int(words[words.index(flag) + 1]) for flag in ("-i", "--promote") if flag in words}
    return RepairRequest(
        instance=numbers.get("-i"), promote=numbers.get("--promote"), force="--force" in words
    )


def refusal_of(context: EngineContext, evidence: Evidence, request: RepairRequest) -> tuple[str, str]:
    """Return the message and hint with which gates or plan refuse the request, or two empty strings."""
    found = report(CLUSTER, evidence)
    if found.recovering and request == RepairRequest():
        return "", ""
    decision = decide(found, request)
    if isinstance(decision, GateRefusal):
        refusal = with_feasible_choices(ENGINE, context, found, decision)
        return refusal.message, refusal.hint
    try:
        repair_plan(CLUSTER, evidence, analyse(evidence), decision.targets, "run")
    except Refused as error:
        return error.message, error.hint
    return "", ""


def can_start(member: MemberEvidence) -> bool:
    """The most advanced member is no choice if its volume is full, or no server can open its files."""
    return not is_full(member) and not member.damaged


def check_advice(context: EngineContext, printed_from: Evidence, read_by_repair: Evidence) -> int:
    """Assert that every printed repair is accepted, and return their number."""
    advised = with_advice(ENGINE, context, report(CLUSTER, printed_from))
    lines = [line for finding in advised.diagnoses for line in [("", ""), *hint_lines(finding.remedy)]]
    commands = [text for label, text in lines if label == "next"]
    assert commands or advised.healthy, "nothing says what to do"
    if context.depth is Depth.DEEP:
        assert not [command for command in commands if command.startswith("hasteward triage")], "a loop"
    promotions = [request_of(command).promote for command in commands if " --promote " in command]
    if promotions and advised.illegible and advised.newest:
        offered = {f"db-{ordinal}" for ordinal in promotions}
        usable = {name for name in advised.newest if can_start(printed_from.member(name))}
        assert offered & usable or advised.newest[0] not in usable, "the best whole member is no choice"
    repairs = 0
    for (_, above), (label, command) in pairwise(lines):
        if label != "next" or not command.startswith("hasteward repair"):
            continue
        repairs += 1
        request = request_of(command)
        assert "gives up" in above or not request.force, command
        message, hint = refusal_of(context, read_by_repair, request)
        # In an outage, a deep triage before the repair would give the operator time to choose wrongly.
        reads_first = printed_from is not read_by_repair and analyse(printed_from).outage is not None
        if message and reads_first:
            assert "kubectl " in hint or "gives up" in hint or "get backups" in hint, f"{message}: {hint}"
        else:
            assert not message, f"{command}: {message}"
    return repairs


@pytest.mark.parametrize(
    ("events", "advice"),
    [
        pytest.param(
            "cut 1, force 1, write 1, write 0, down 0, fill 0, fill 1, fill 2",
            "kubectl patch mariadb",
            id="every-branch-is-on-a-full-volume",
        ),
        pytest.param(
            "write 0, down 0, wipe 0, strip 1, abort 2", "hasteward get backups", id="only-grastate-is-left"
        ),
        pytest.param("write 0, down 0, wipe 0, wait 0", "kubectl logs db-0", id="a-server-has-no-position"),
    ],
)
def test_an_outage_that_no_repair_can_end_gets_other_advice(events: str, advice: str) -> None:
    steps = [event.split() for event in events.split(", ")]
    evidence = shown(play((3, [(kind, int(member), 1) for kind, member in steps])), SEEN)
    context = Stage().context(Depth.DEEP)

    assert check_advice(context, evidence, evidence) == 0
    _, hint = refusal_of(context, evidence, RepairRequest())
    assert advice in hint


@pytest.mark.parametrize(
    "histories", [300, pytest.param(10_000, marks=[pytest.mark.long, pytest.mark.timeout(1800)])]
)
def test_every_printed_repair_is_accepted_and_loses_nothing_uncaptured(histories: int) -> None:
    random, repairs = Random(72), 0  # noqa: S311
    plain, deep = Stage().context(), Stage().context(Depth.DEEP)
    for number in range(histories):
        world = drawn_world(random)
        evidence = shown(world, SEEN)
        if random.random() < 0.3 and analyse(evidence).outage is not None:
            stuck = {"GaleraReady": Condition("False", "", "", seconds=3600)}
            evidence = replace(evidence, cluster=replace(evidence.cluster, conditions=stuck))
        try:
            repairs += check_advice(deep, evidence, evidence)
            repairs += check_advice(plain, unread(world, evidence), evidence)
            for request in (RepairRequest(), drawn_by(random)[2]):
                check(world, Seen.of(evidence, request), request)
        except AssertionError as error:
            raise AssertionError(f"history {number}, {world.nodes}: {error}") from error

    assert repairs > histories
