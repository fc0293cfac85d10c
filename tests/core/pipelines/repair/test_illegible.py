"""Files without a position: the user may decide, and nothing is overwritten without a capture."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.hookspecs import hookimpl
from hasteward.pipelines.repair.decision import GateRefusal, GateRule, RepairDecision
from hasteward.pipelines.repair.feasibility import with_feasible_choices
from hasteward.pipelines.repair.gates import decide
from hasteward.testing import ToyEngine, ToyWorld

REPAIR = "hasteward repair -e toy -c box -n db"
UNKNOWN = "whatever only box-3 may have"


def member(number: int, remediation: Remediation = Remediation.NONE, **more: Any) -> Assessment:
    health = Health.HEALTHY if remediation is Remediation.NONE else Health.DOWN
    return Assessment(f"box-{number}", "", health, (), ordinal=number, remediation=remediation, **more)


def report(*members: Assessment, **facts: Any) -> TriageReport:
    known = {"newest": ("box-1",), "primaries": ("box-1",), "donors": ("box-1",), "illegible": ("box-3",)}
    cluster = ClusterRef("toy", "db", "box")
    return TriageReport(cluster, Authority.UNDETERMINABLE, "so", members, (), **known | facts)


SERVING = report(member(1), member(2, Remediation.RESEED), member(3, Remediation.RESEED))
DEAD = replace(SERVING, primaries=(), donors=())


def refusal(known: TriageReport, request: RepairRequest) -> GateRefusal:
    found = decide(known, request)
    assert isinstance(found, GateRefusal), found
    return found


def decision(known: TriageReport, request: RepairRequest) -> RepairDecision:
    found = decide(known, request)
    assert isinstance(found, RepairDecision), found
    return found


@pytest.mark.parametrize(
    "request_", [RepairRequest(), RepairRequest(force=True), RepairRequest(3), RepairRequest(promote=1)]
)
def test_without_a_name_and_force_the_choices_are_named_with_what_each_gives_up(
    request_: RepairRequest,
) -> None:
    found = refusal(SERVING, request_)

    assert found.rule is GateRule.UNDETERMINABLE
    assert found.hint.splitlines() == [
        f"either overwrite box-3, which gives up {UNKNOWN} (captured first): {REPAIR} -i 3 --force",
        (
            "or keep the data of box-3, which gives up the data of box-1, and the data of box-2"
            f" (captured first): {REPAIR} --promote 3 --force"
        ),
    ]


def test_a_dead_cluster_starts_from_the_best_legible_member_or_from_the_illegible_one() -> None:
    first, second = refusal(DEAD, RepairRequest()).choices

    assert (first.command, first.target.captures) == (f"{REPAIR} --promote 1 --force", ("box-3",))
    assert (second.target.capture, second.target.captures) == (True, ("box-1", "box-2"))
    behind = refusal(DEAD, RepairRequest(promote=2, force=True))
    assert (behind.rule, behind.hint) == (GateRule.NOT_NEWEST, first.command)


def test_an_illegible_member_does_not_block_the_repair_of_another() -> None:
    (target,) = decision(SERVING, RepairRequest(2, force=True)).targets

    assert (target.member, target.remediation, target.capture) == ("box-2", Remediation.RESEED, True)


def test_a_full_primary_gets_space_so_that_there_is_a_donor() -> None:
    full = report(member(1, Remediation.RELIEF), member(3, Remediation.RESEED), donors=())

    first = refusal(full, RepairRequest()).choices[0]

    assert (first.command, first.target.remediation) == (f"{REPAIR} -i 1 --force", Remediation.RELIEF)


def test_a_number_that_no_member_has_is_named() -> None:
    assert refusal(SERVING, RepairRequest(9, force=True)).rule is GateRule.UNKNOWN_MEMBER


def test_a_choice_that_the_engine_cannot_carry_out_has_the_reason_and_no_command(world: ToyWorld) -> None:
    world.harm("illegible", "box-3")

    with pytest.raises(Refused) as caught:
        world.repair(world.engine, RepairRequest())

    assert caught.value.hint.splitlines() == [
        f"overwrite box-3, which gives up {UNKNOWN} (captured first): {REPAIR} -i 3 --force",
        "box-3 cannot be promoted: the first member is always the primary",
    ]


def test_if_the_engine_can_carry_out_no_choice_its_reason_and_its_hint_are_given(world: ToyWorld) -> None:
    world.harm("illegible", "box-3")
    found = refusal(DEAD, RepairRequest())

    told = with_feasible_choices(world.engine, world.context(), DEAD, found)

    assert told.choices == ()
    assert told.message.endswith("; the first member is always the primary")


def test_an_unread_member_blocks_the_exception(world: ToyWorld) -> None:
    world.harm("illegible", "box-3")
    world.harm("hanging", "box-2")

    with pytest.raises(Refused, match="--force does not override this"):
        world.repair(world.engine, RepairRequest(3, force=True))


def test_a_member_whose_server_is_down_is_captured_without_an_attempt_to_dump_it(world: ToyWorld) -> None:
    world.harm("illegible", "box-3")

    result = world.repair(world.engine, RepairRequest(3, force=True))

    assert [one.member for one in result.saved] == ["", "box-3"]
    assert not any("dump box-3" in step.text for step in world.approval.plans[0].steps)


@pytest.mark.parametrize("state", ["illegible", "torn"])
def test_a_cluster_without_data_to_back_up_is_no_dead_end(state: str) -> None:
    """If the files are captured, the repair continues; otherwise the refusal says what to do."""

    class Empty(ToyEngine):
        @hookimpl
        def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> Any:
            raise Refused("it has no rows", hint="check the server", code="dump.empty")

    world, request = ToyWorld(state, engine=Empty()), RepairRequest(3, force=True)

    if state == "illegible":
        assert [one.member for one in world.repair(world.engine, request).saved] == ["box-3"]
    else:
        with pytest.raises(Refused) as caught:
            world.repair(world.engine, request)
        assert caught.value.hint == "check the server\n--no-escrow repairs without a backup of the cluster"


def reports() -> Iterator[TriageReport]:
    states = [
        *({"remediation": one} for one in Remediation),
        {"remediation": Remediation.RESEED, "blank": True},
        {"remediation": Remediation.REWIND, "branch": Branch("2 commits", 2)},
    ]
    for state, third, illegible, newest, primaries, donors in itertools.product(
        states,
        [Remediation.NONE, Remediation.RESTART, Remediation.RELIEF, Remediation.REWIND],
        [("box-3",), ("box-2", "box-3")],
        [(), ("box-1",), ("box-2",), ("box-1", "box-2")],
        [(), ("box-1",), ("box-3",)],
        [(), ("box-1",)],
    ):
        facts = {"illegible": illegible, "newest": newest, "primaries": primaries, "donors": donors}
        yield report(member(1), member(2, **state), member(3, third), **facts)


def test_in_every_state_only_a_person_decides_and_no_files_are_overwritten_uncaptured() -> None:
    named = [{}, *({flag: n} for flag in ("instance", "promote") for n in (1, 2, 3))]
    decided = 0
    for known in reports():
        members = {one.member: one for one in known.assessments}
        for name, more in itertools.product(named, [{"escrow": False}, {"discard_branch": 3}]):
            refusal(known, RepairRequest(force=True, **name, **more))
        for one in refusal(known, RepairRequest(force=True)).choices:
            assert decision(known, one.request).targets == (one.target,)
            refusal(known, replace(one.request, force=False))
            # After a failed read, the engine reports no member as illegible.
            assert refusal(replace(known, illegible=()), one.request).rule is GateRule.UNDETERMINABLE
        for name in named[1:]:
            found = decide(known, RepairRequest(force=True, **name))
            for target in () if isinstance(found, GateRefusal) else found.targets:
                decided += 1
                legible = target.member not in known.illegible
                if target.remediation is Remediation.PROMOTE:
                    for other in set(members) - {target.member, *target.captures}:
                        assert other not in known.illegible
                        assert members[other].branch is None
                        assert members[other].blank or (legible and target.member in known.newest)
                elif target.remediation.overwrites:
                    assert target.capture or (legible and members[target.member].blank)
                    assert target.member not in known.primaries
                    assert known.newest != (target.member,)
                    assert set(known.donors) - {target.member}
                else:
                    assert legible
    assert decided > 1000


def test_the_promotion_of_a_member_that_is_known_to_be_behind_is_not_suggested() -> None:
    *others, last = DEAD.assessments
    report = replace(DEAD, assessments=(*others, replace(last, behind="box-1")))

    assert [choice.request.promote for choice in refusal(report, RepairRequest()).choices] == [1]


def test_a_promotion_also_captures_the_files_that_the_engine_asks_for() -> None:
    report = replace(DEAD, assessments=tuple(replace(member, capture=True) for member in DEAD.assessments))

    assert refusal(report, RepairRequest()).choices[0].target.captures == ("box-3", "box-2")
