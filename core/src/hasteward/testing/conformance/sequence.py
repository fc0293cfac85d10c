"""Tests of restores in sequence: others act after a kill, at the question, and beside a run."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from datetime import timedelta

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import Refused
from hasteward.domain.kept import KeptData, Unwanted
from hasteward.domain.plan import Plan
from hasteward.pipelines.kept import discard, list_kept
from hasteward.pipelines.restore import RestoreParameters, restore
from hasteward.pipelines.undo import undo
from hasteward.plugins import Engine, OptionalHook
from hasteward.ports.context import EngineContext, RestoreOptions
from hasteward.testing.conformance.base import Conformance, kills
from hasteward.testing.reporter import Approval
from hasteward.testing.world import World


def _restore(world: World, engine: Engine, context: EngineContext) -> None:
    restore(engine, context, world.cluster, world.repository, RestoreParameters())


def _discard(world: World, engine: Engine) -> tuple[KeptData, ...]:
    return discard(engine, world.context(), world.cluster, Unwanted())


class SequenceConformance(Conformance):
    """Restores do no harm in whatever order things happen; also the hooks `kept` and `discard`. Use it in
    addition to `EngineConformance`, and define `write`.
    """

    def write(self, world: World) -> None:
        """Add data as an application does, so that `World.content` is what it has never been."""
        raise NotImplementedError(f"{type(self).__name__}.write() must add data")

    def before_kill(self, world: World) -> None:
        """Prepare the restores that are killed. If the engine loads a missing database under its final name,
        drop it here, and let `write` create what it needs.
        """

    def _engine(self, *hooks: OptionalHook) -> Engine:
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        if missing := [hook for hook in hooks if not engine.supports(hook)]:
            pytest.skip(f"{engine.info.name} does not implement {missing[0]}")
        return engine

    def _written(self) -> World:
        world = self.world()
        world.backup(self._engine())
        self.write(world)
        return world

    def _restored_once(self) -> World:
        world = self._written()
        world.restore(self._engine())
        self.write(world)
        return world

    def test_undo_never_takes_an_older_restore_for_the_last(self) -> None:
        """The last restore has kept nothing, so the undo is refused."""
        engine, world = self._engine("put_back"), self._restored_once()
        world.restore(engine, RestoreOptions(keep_old=False))
        self.write(world)
        live = world.content()

        with pytest.raises(Refused):
            world.undo(engine)

        assert world.content() == live

    def test_the_last_restore_is_the_last_whatever_its_clock_said(self) -> None:
        """The second restore runs on a machine whose clock is a day behind."""
        engine, world = self._engine("put_back"), self._restored_once()
        before, context = world.content(), world.context()
        run = replace(context.run, started=context.run.started - timedelta(days=1))
        _restore(world, engine, replace(context, run=run))

        assert world.undo(engine).run == run.id
        assert world.content() == before

    def test_a_token_dies_with_the_next_restore(self) -> None:
        """Until then it stays the same."""
        engine, world, dry = self._engine(), self._written(), Approval(answer=False)
        _restore(world, engine, replace(world.context(), approve=dry))
        world.restore(engine)
        _restore(world, engine, replace(world.context(), approve=dry))

        assert dry.plans[0].token == world.approval.plans[-1].token != dry.plans[-1].token

    def test_a_plan_is_not_carried_out_after_another_restore(self) -> None:
        """While a restore waits for its confirmation, another one runs, and work goes on."""
        engine, world = self._engine(), self._written()
        live = []

        def confirm_late(plan: Plan) -> bool:
            world.restore(engine)
            self.write(world)
            live.append(world.content())
            return world.approval(plan)

        with pytest.raises(Refused):
            _restore(world, engine, replace(world.context(), approve=confirm_late))

        assert [world.content()] == live

    def test_a_running_restore_is_not_taken_for_a_dead_one(self) -> None:
        """An undo is tried before each of its destructive acts; on a host, under another name."""
        engine, world = self._engine("put_back"), self.world()
        saved = world.content()
        world.backup(engine)
        self.write(world)
        cluster = world.cluster if world.host is None else replace(world.cluster, name="other")

        def interfere() -> None:
            with contextlib.suppress(Refused):
                assert undo(engine, world.context(), cluster).undone == ()

        _restore(world, engine, replace(world.context(), check_lease=interfere))

        assert world.content() == saved

    def test_what_is_written_after_a_kill_is_live_or_kept(self) -> None:
        """A restore is killed before every call, and work goes on. No run without a confirmation
        touches that work, and the next restore keeps it for its undo.
        """
        engine = self._engine("put_back")

        def prepared() -> World:
            world = self._written()
            self.before_kill(world)
            return world

        for each in kills(prepared, lambda world: world.restore(engine), self.stride):
            world = each.world
            world.next_run()
            self.write(world)
            live = world.content()
            world.approval = Approval(yes=False)
            for command in (world.undo, world.restore):
                with contextlib.suppress(Refused):
                    command(engine)
                assert world.content() == live, f"{each.fault}: {command.__name__} has changed live data"
            world.approval = Approval()
            world.restore(engine)
            world.undo(engine)
            assert world.content() == live, f"{each.fault}: the next restore has not kept it"

    def test_kept_data_is_listed_until_it_is_discarded(self) -> None:
        """Listing changes nothing, and discarding no live data."""
        engine, world = self._engine("kept", "discard"), self._restored_once()
        before = world.picture()

        listed = list_kept(engine, world.context(), world.cluster)

        assert listed
        assert world.picture() == before
        assert list(_discard(world, engine)) == listed
        assert list_kept(engine, world.context(), world.cluster) == []
        assert world.content() == before.content

    def test_what_an_undo_has_put_back_is_not_discarded(self) -> None:
        """The undo runs while the discard waits for its confirmation."""
        engine, world = self._engine("put_back", "kept", "discard"), self._written()
        before = world.content()
        world.restore(engine)

        def confirm_late(plan: Plan) -> bool:
            world.undo(engine)
            return world.approval(plan)

        with pytest.raises(Refused):
            discard(engine, replace(world.context(), approve=confirm_late), world.cluster, Unwanted())

        assert world.content() == before
