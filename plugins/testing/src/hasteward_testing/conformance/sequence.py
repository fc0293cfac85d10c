"""Tests of restores while others act: after a kill, during the confirmation prompt, and during the run."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from datetime import timedelta

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, RestoreOptions
from hasteward_commands.kept.pipeline import discard, list_kept
from hasteward_commands.undo.pipeline import undo
from hasteward_kit.domain.kept_data import KeptData, Unwanted
from hasteward_testing.conformance.base import Conformance, kills
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


def _restore(world: World, engine: Engine, context: EngineContext) -> None:
    """Restore the latest backup with a context that the test has prepared."""
    restore(engine, context, world.cluster, world.repository, RestoreParameters())


def _discard_all(world: World, engine: Engine) -> tuple[KeptData, ...]:
    """Discard all data that restores have kept, and return what was discarded."""
    return discard(engine, world.context(), world.cluster, Unwanted()).removed


class SequenceConformance(Conformance):
    """Restores do no harm in whatever order things happen; also the hooks `kept` and `discard`. Use it in
    addition to `EngineConformance`, and define `write`.
    """

    def write(self, world: World) -> None:
        """Add data as an application does, so that `World.content` differs from every earlier value."""
        raise NotImplementedError(f"{type(self).__name__}.write() must add data")

    def before_kill(self, world: World) -> None:
        """Prepare the world for a restore that will be killed. By default this does nothing.

        If the engine loads a missing database under its final name, drop that database here, and let `write`
        create what it needs.
        """

    def _engine_with(self, *hooks: str) -> Engine:
        """Return the engine. Skips the test unless it can dump and restore, and implements all `hooks`."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        if missing := [hook for hook in hooks if not engine.supports(hook)]:
            pytest.skip(f"{engine.info.name} does not implement {missing[0]}")
        return engine

    def _written_after_backup(self) -> World:
        """Create a `World` in which data was written after the backup."""
        world = self.world()
        world.backup(self._engine_with())
        self.write(world)
        return world

    def _restored_once(self) -> World:
        """Create a `World` in which a backup was restored once, with writes before and after the restore."""
        world = self._written_after_backup()
        world.restore(self._engine_with())
        self.write(world)
        return world

    def test_undo_never_takes_an_older_restore_for_the_last(self) -> None:
        """The last restore has kept nothing, so the undo is refused."""
        engine = self._engine_with("put_back")
        world = self._restored_once()
        world.restore(engine, RestoreOptions(keep_old=False))
        self.write(world)
        live = world.content()

        with pytest.raises(Refused):
            world.undo(engine)

        assert world.content() == live

    def test_the_last_restore_is_the_last_whatever_its_clock_said(self) -> None:
        """Undo reverts the latest restore, even if that ran on a machine whose clock is a day behind."""
        engine = self._engine_with("put_back")
        world = self._restored_once()
        before = world.content()
        context = world.context()
        run = replace(context.run, started=context.run.started - timedelta(days=1))
        _restore(world, engine, replace(context, run=run))

        assert world.undo(engine).run == run.id
        assert world.content() == before

    def test_a_token_dies_with_the_next_restore(self) -> None:
        """A plan has the same token in the dry run and the real run, and another token after that restore."""
        engine = self._engine_with()
        world = self._written_after_backup()
        dry = Approval(answer=False)
        _restore(world, engine, replace(world.context(), approve=dry))
        world.restore(engine)
        _restore(world, engine, replace(world.context(), approve=dry))

        assert dry.plans[0].token == world.approval.plans[-1].token != dry.plans[-1].token

    def test_a_plan_is_not_carried_out_after_another_restore(self) -> None:
        """A restore is refused if another restore ran while it waited for its confirmation.

        The data that was written meanwhile stays live.
        """
        engine = self._engine_with()
        world = self._written_after_backup()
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
        """An undo leaves a running restore alone.

        An undo is tried before each destructive step of the restore; on a host, under another cluster name.
        """
        engine = self._engine_with("put_back")
        world = self.world()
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
        """Data that applications write after a restore was killed is never lost.

        The restore is killed before every call. No run without a confirmation touches the new data, and the
        next restore keeps it. Its undo brings that data back, or keeps it and goes back to the first try.
        """
        engine = self._engine_with("put_back")

        def prepared() -> World:
            world = self._written_after_backup()
            self.before_kill(world)
            return world

        for attempt in kills(prepared, lambda world: world.restore(engine), self.stride):
            world = attempt.world
            world.next_run()
            self.write(world)
            live = world.content()
            world.approval = Approval(yes=False)
            for command in (world.undo, world.restore):
                with contextlib.suppress(Refused):
                    command(engine)
                assert world.content() == live, f"{attempt.fault}: {command.__name__} has changed live data"
            world.approval = Approval()
            world.restore(engine)
            result = world.undo(engine)
            is_kept = len(result.kept) > len(result.tries) if result.tries else world.content() == live
            assert is_kept, f"{attempt.fault}: the next restore has not kept it"

    def test_undo_goes_back_to_before_the_first_try(self) -> None:
        """A restore is killed before every call, and run again. The undo brings back the data from before.

        If the first try had recorded its end, the undo names it as the next to undo.
        """
        engine = self._engine_with("put_back")
        before = []

        def prepared() -> World:
            world = self._written_after_backup()
            before.append(world.content())
            return world

        for attempt in kills(prepared, lambda world: world.restore(engine), self.stride):
            world = attempt.world
            world.next_run()
            world.restore(engine)
            if further := world.undo(engine).further:
                undo(engine, world.context(), world.cluster, further)
            assert world.content() == before[-1], f"{attempt.fault}: the undo has stopped short"

    def test_kept_data_is_listed_until_it_is_discarded(self) -> None:
        """Listing the kept data changes nothing, and discarding it leaves the live data as it is."""
        engine = self._engine_with("kept", "discard")
        world = self._restored_once()
        before = world.picture()

        listed = list_kept(engine, world.context(), world.cluster)

        assert listed
        assert world.picture() == before
        assert list(_discard_all(world, engine)) == listed
        assert list_kept(engine, world.context(), world.cluster) == []
        assert world.content() == before.content

    def test_what_an_undo_has_put_back_is_not_discarded(self) -> None:
        """A discard is refused if an undo made the kept data live while it waited for its confirmation."""
        engine = self._engine_with("put_back", "kept", "discard")
        world = self._written_after_backup()
        before = world.content()
        world.restore(engine)

        def confirm_late(plan: Plan) -> bool:
            world.undo(engine)
            return world.approval(plan)

        with pytest.raises(Refused):
            discard(engine, replace(world.context(), approve=confirm_late), world.cluster, Unwanted())

        assert world.content() == before
