"""Tests of `plan` and `heal`: the cluster is repaired, or unchanged, or the next command
finishes the repair.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from types import MappingProxyType

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import Held, Refused
from hasteward.domain.repair import RepairRequest
from hasteward.plugins import Engine
from hasteward.ports.context import Depth
from hasteward.testing.conformance.base import Conformance, everything, kills
from hasteward.testing.reporter import Approval
from hasteward.testing.world import World


class HealConformance(Conformance):
    """The hooks `plan` and `heal`, called through the repair operation with its gates and its journal."""

    #: unhealthy states, each with the request that repairs it
    repairs: Mapping[str, RepairRequest] = MappingProxyType({})

    def _repairs(self) -> Iterator[tuple[str, RepairRequest, Engine]]:
        engine = self.addressed(Capability.TRIAGE, Capability.PLAN, Capability.HEAL)
        assert self.repairs, "name at least one state that can be repaired in `repairs`"
        for state, request in self.repairs.items():
            yield state, request, engine

    def test_a_repair_makes_it_healthy_and_keeps_the_data(self) -> None:
        """The data is unchanged, and no journal, helper pod or residue is left. Where members are
        illegible, the repair is refused without force or without escrow, and their files are captured.
        """
        for state, request, engine in self._repairs():
            illegible = set(self.world(state).triage(engine, Depth.DEEP).illegible)
            for careless in (
                (replace(request, force=False), replace(request, escrow=False)) if illegible else ()
            ):
                with pytest.raises(Refused):
                    self.world(state).repair(engine, careless)
            world = self.world(state)
            content, residue = world.content(), world.residue()

            result = world.repair(engine, request)

            given_up = {name for one in result.treated for name in (one.member, *one.captures)}
            assert illegible & given_up <= {one.member for one in result.saved}, state
            assert world.triage(engine).healthy, state
            assert result.treated, state
            assert (world.content(), world.residue()) == (content, residue), state
            assert not world.unfinished, state
            assert world.helpers == [], state

    def test_a_healthy_cluster_is_left_alone(self) -> None:
        """Without `force`, a repair changes nothing."""
        for _, request, engine in self._repairs():
            world = self.world()
            before = world.picture()

            result = world.repair(engine, replace(request, force=False))

            assert result.treated == ()
            assert world.picture() == before

    def test_a_dry_run_of_a_repair_touches_nothing_and_shows_the_plan(self) -> None:
        """The plan is the same as that of a real run."""
        for state, request, engine in self._repairs():
            dry, real = self.world(state), self.world(state)
            dry.approval = Approval(answer=False)
            before = dry.picture()

            result = dry.repair(engine, request)
            real.repair(engine, request)

            assert result.dry_run, state
            assert dry.picture() == before, state
            assert _lasting(dry.kubernetes.writes) == [], state
            assert dry.approval.plans == real.approval.plans, state

    def test_a_repair_that_fails_or_is_killed_is_ended_by_the_next(self) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. No data is lost. The cluster is repaired, or unchanged, or has a journal,
        or the result names the treated members and says that it is not healthy yet. The next repair makes it
        healthy.
        """
        wrong: list[str] = []
        for state, request, engine in self._repairs():
            before = self.world(state).essence()
            act = partial(World.repair, engine=engine, request=request)
            for each in everything(partial(self.world, state), act, self.stride):
                wrong += [each.wrong_end] if each.wrong_end else []
                world, what = each.world, f"{state}, {each.fault}"
                world.next_run()
                told = world.unfinished or (each.error is None and each.result.treated)
                if not told and not _healed(engine, world) and world.essence() != before:
                    wrong.append(f"{what}: it was changed in silence")
                if each.error is None and each.result.well and not _healed(engine, world):
                    wrong.append(f"{what}: it was called repaired and is not")
                world.repair(engine, _next(engine, world, request))
                if not _healed(engine, world):
                    wrong.append(f"{what}: the next repair did not heal it")
                if world.unfinished or world.helpers or world.residue() != before.residue:
                    wrong.append(f"{what}: the next repair left something behind")
                if world.content() != before.content:
                    wrong.append(f"{what}: the data are not what they were")

        assert wrong == []

    def test_undo_takes_back_what_was_done_or_names_what_finishes_it(self) -> None:
        """The process is killed before every call. Undo reverts its changes, but not those of others, or
        names the command that finishes the repair.
        """
        wrong: list[str] = []
        for state, request, engine in self._repairs():
            before = self.world(state).essence()
            act = partial(World.repair, engine=engine, request=request)
            for each in kills(partial(self.world, state), act, self.stride):
                world, what = each.world, f"{state}, {each.fault}"
                world.next_run()
                try:
                    world.undo(engine)
                except Refused as refusal:
                    goes_on = isinstance(refusal, Held) or refusal.code == "undo.forward_only"
                    if not goes_on or "hasteward repair" not in refusal.hint:
                        wrong.append(f"{what}: undo refused with {refusal.code}")
                    continue
                if world.essence() != before and not _healed(engine, world):
                    wrong.append(f"{what}: undo did not bring back what was there")

        assert wrong == []


def _lasting(writes: list[str]) -> list[str]:
    """The writes, without those of the helper pods of a deep triage."""
    return [write for write in writes if " pods hasteward-" not in write]


def _next(engine: Engine, world: World, request: RepairRequest) -> RepairRequest:
    """The next request of the user: if the cluster is healthy, without a member and without force."""
    return replace(request, instance=None, force=False) if _healed(engine, world) else request


def _healed(engine: Engine, world: World) -> bool:
    return not world.unfinished and world.triage(engine).healthy
