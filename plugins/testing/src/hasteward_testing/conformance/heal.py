"""Tests of `plan` and `heal`: the cluster is repaired or unchanged, or the next command finishes the job."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from types import MappingProxyType

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import Held, Refused
from hasteward.domain.repair import RepairRequest
from hasteward.domain.suggestion import Suggestion
from hasteward.plugins import Engine
from hasteward.ports.context import Depth
from hasteward_testing.conformance.base import Conformance, everything, kills
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


class HealConformance(Conformance):
    """The hooks `plan` and `heal`, called through the repair operation with its gates and its journal.

    If `world()` has a `host`, the repair runs as with ``--via``, and cannot use the API server.
    """

    #: unhealthy states, each with the request that repairs it
    repairs: Mapping[str, RepairRequest] = MappingProxyType({})

    def _repair_cases(self) -> Iterator[tuple[str, RepairRequest, Engine]]:
        """Yield each state in `repairs` with its request and the engine. Skips the test if it cannot
        repair.
        """
        engine = self.addressed(Capability.TRIAGE, Capability.PLAN, Capability.HEAL)
        assert self.repairs, "name at least one state that can be repaired in `repairs`"
        for state, request in self.repairs.items():
            yield state, request, engine

    def test_a_repair_makes_it_healthy_and_keeps_the_data(self) -> None:
        """A repair leaves a healthy cluster with the same data, and no journal, helper pod or residue.

        If a member's files cannot be understood (illegible), the repair needs force and escrow, and captures
        them.
        """
        for state, request, engine in self._repair_cases():
            illegible = set(self.world(state).triage(engine, Depth.DEEP).illegible)
            if illegible:
                for careless in (replace(request, force=False), replace(request, escrow=False)):
                    with pytest.raises(Refused):
                        self.world(state).repair(engine, careless)
            world = self.world(state)
            content = world.content()
            residue = world.residue()

            result = world.repair(engine, request)

            given_up = set()
            for treated in result.treated:
                given_up.add(treated.member)
                given_up.update(treated.captures)
            captured = {saved.member for saved in result.saved}
            assert (illegible & given_up) <= captured, state
            assert world.triage(engine).healthy, state
            assert result.treated, state
            assert (world.content(), world.residue()) == (content, residue), state
            assert not world.unfinished, state
            assert world.helpers == [], state

    def test_a_healthy_cluster_is_left_alone(self) -> None:
        """Without `force`, a repair changes nothing."""
        for _, request, engine in self._repair_cases():
            world = self.world()
            before = world.picture()

            result = world.repair(engine, replace(request, force=False))

            assert result.treated == ()
            assert world.picture() == before

    def test_a_dry_run_of_a_repair_touches_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        for state, request, engine in self._repair_cases():
            dry = self.world(state)
            real = self.world(state)
            dry.approval = Approval(answer=False)
            before = dry.picture()

            result = dry.repair(engine, request)
            real.repair(engine, request)

            assert result.dry_run, state
            assert dry.picture() == before, state
            assert _lasting_writes(dry.kubernetes.writes) == [], state
            assert dry.approval.plans == real.approval.plans, state

    def test_a_repair_that_fails_or_is_killed_is_ended_by_the_next(self) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. No data is lost. The cluster is repaired, or unchanged, or has a journal,
        or the result names the treated members and says that it is not healthy yet. The next repair makes it
        healthy.
        """
        problems: list[str] = []
        for state, request, engine in self._repair_cases():
            before = self.world(state).essence()
            act = partial(World.repair, engine=engine, request=request)
            for attempt in everything(partial(self.world, state), act, self.stride):
                if attempt.wrong_end:
                    problems.append(attempt.wrong_end)
                world = attempt.world
                case = f"{state}, {attempt.fault}"
                world.next_run()
                is_reported = world.unfinished or (attempt.error is None and attempt.result.treated)
                if not is_reported and not _is_repaired(engine, world) and world.essence() != before:
                    problems.append(f"{case}: it was changed in silence")
                if attempt.error is None and attempt.result.well and not _is_repaired(engine, world):
                    problems.append(f"{case}: it was called repaired and is not")
                world.repair(engine, _next_request(engine, world, request))
                if not _is_repaired(engine, world):
                    problems.append(f"{case}: the next repair did not heal it")
                if world.unfinished or world.helpers or world.residue() != before.residue:
                    problems.append(f"{case}: the next repair left something behind")
                if world.content() != before.content:
                    problems.append(f"{case}: the data are not what they were")

        assert problems == []

    def test_undo_takes_back_what_was_done_or_names_what_finishes_it(self) -> None:
        """The process is killed before every call. Undo reverts its changes, but not those of others, or
        names the command that finishes the repair.
        """
        problems: list[str] = []
        for state, request, engine in self._repair_cases():
            before = self.world(state).essence()
            act = partial(World.repair, engine=engine, request=request)
            for attempt in kills(partial(self.world, state), act, self.stride):
                world = attempt.world
                case = f"{state}, {attempt.fault}"
                world.next_run()
                try:
                    world.undo(engine)
                except Refused as refusal:
                    must_be_finished = isinstance(refusal, Held) or refusal.code == "undo.forward_only"
                    if not must_be_finished or Suggestion("repair") not in refusal.hint:
                        problems.append(f"{case}: undo refused with {refusal.code}")
                    continue
                if world.essence() != before and not _is_repaired(engine, world):
                    problems.append(f"{case}: undo did not bring back what was there")

        assert problems == []


def _lasting_writes(writes: list[str]) -> list[str]:
    """Return the API writes without those of the helper pods of a deep triage, which a dry run may make."""
    return [write for write in writes if " pods hasteward-" not in write]


def _next_request(engine: Engine, world: World, request: RepairRequest) -> RepairRequest:
    """Return the repair that the user would run after a failed attempt: `request` again.

    If the cluster is already healthy, member and force are dropped, as they would overwrite the member again.
    """
    return replace(request, instance=None, force=False) if _is_repaired(engine, world) else request


def _is_repaired(engine: Engine, world: World) -> bool:
    return not world.unfinished and world.triage(engine).healthy
