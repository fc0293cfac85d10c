"""Tests of ``--deep=stop``: a member that was stopped is started again."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.report import Authority
from hasteward.plugins import Engine
from hasteward.ports.context import Depth
from hasteward_testing.conformance.base import Conformance, everything
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


class StopConformance(Conformance):
    """The hook `plan_stop`, called through triage. Use it in addition to `EngineConformance` if the engine
    implements it.
    """

    #: states in which a member can be read only while it is stopped, and answers afterwards
    hangs: tuple[str, ...] = ()

    def _hanging_cases(self) -> Iterator[tuple[str, Engine]]:
        """Yield each state in `hangs` with the engine, which must implement `plan_stop`."""
        engine = self.addressed(Capability.TRIAGE, Capability.HEAL)
        assert engine.supports("plan_stop"), "the engine does not implement plan_stop"
        assert self.hangs, "name at least one state in `hangs`"
        for state in self.hangs:
            yield state, engine

    def test_what_could_not_be_told_is_told_once_it_was_stopped(self) -> None:
        """Once it may stop a hanging member, triage can tell which member has the latest data.

        The data is unchanged, and no journal, helper pod or residue is left.
        """
        for state, engine in self._hanging_cases():
            world = self.world(state)
            content = world.content()
            residue = world.residue()
            assert world.triage(engine, Depth.DEEP).authority is Authority.UNDETERMINABLE, state

            after = world.triage(engine, Depth.STOP)

            assert after.authority is not Authority.UNDETERMINABLE, state
            assert (world.content(), world.residue()) == (content, residue), state
            assert (world.unfinished, world.helpers) == (False, []), state

    def test_nobody_is_stopped_who_can_be_read(self) -> None:
        """In a healthy cluster, no member is stopped."""
        for _, engine in self._hanging_cases():
            world = self.world()
            before = world.picture()

            world.triage(engine, Depth.STOP)

            assert world.picture() == before
            assert world.approval.plans == []

    def test_a_dry_run_of_a_stop_touches_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        for state, engine in self._hanging_cases():
            dry = self.world(state)
            real = self.world(state)
            dry.approval = Approval(answer=False)
            before = dry.picture()

            dry.triage(engine, Depth.STOP)
            real.triage(engine, Depth.STOP)

            assert dry.picture() == before, state
            assert dry.approval.plans == real.approval.plans != [], state

    def test_who_was_stopped_is_let_go_or_one_command_lets_it_go(self) -> None:
        """After any injected failure or kill of ``triage --deep=stop``, ``hasteward undo`` cleans up.

        No data is lost. The cluster is then unchanged, or triage can tell which member has the latest data.
        """
        problems: list[str] = []
        for state, engine in self._hanging_cases():
            before = self.world(state).essence()
            act = partial(World.triage, engine=engine, depth=Depth.STOP)
            for attempt in everything(partial(self.world, state), act, self.stride):
                if attempt.wrong_end:
                    problems.append(attempt.wrong_end)
                world = attempt.world
                case = f"{state}, {attempt.fault}"
                world.next_run()
                world.undo(engine)
                is_decided = world.triage(engine, Depth.DEEP).authority is not Authority.UNDETERMINABLE
                if not is_decided and world.essence() != before:
                    problems.append(f"{case}: undo did not bring back what was there")
                if world.unfinished or world.helpers or world.residue() != before.residue:
                    problems.append(f"{case}: undo left something behind")
                if world.content() != before.content:
                    problems.append(f"{case}: the data are not what they were")

        assert problems == []
