"""Tests of `restore` and `put_back`: the old data is live or the new, never anything else."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, Refused
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import RestoreOptions
from hasteward_testing.conformance.base import Conformance, everything, kills, real_plans
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


def _raise_lease_lost() -> None:
    """Stand in for `check_lease` in a run that has lost its Lease."""
    raise Refused("another run may have the Lease", code="lease.lost")


def _undo_after_kill(world: World, engine: Engine) -> None:
    """Run an undo, and tolerate its refusal if it finds no kept data.

    A run that was killed between a swap and its record looks like a restore whose kept data is gone.
    """
    try:
        world.undo(engine)
    except Refused as error:
        if error.code != "undo.nothing_kept":
            raise


class RestoreConformance(Conformance):
    """The hook `restore`, called through the restore operation."""

    def damaged(self) -> World:
        """Create a `World` with a backup, whose data has changed since."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.world()
        saved = world.content()
        world.backup(engine)
        world.damage()
        assert world.content() != saved, "World.damage() must change what World.content() reads"
        return world

    def test_what_was_backed_up_comes_back(self) -> None:
        """The content is the same as before, and nothing temporary is left."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()

        result = world.restore(engine)

        assert world.content() == self.world().content()
        assert world.residue() == self.world().residue()
        assert result.outcome.restored
        assert not result.dry_run

    def test_a_dry_run_of_a_restore_touches_nothing_and_shows_the_plan(self) -> None:
        """The plan is the same as that of a real run, and says what it gives up, so that it needs a
        confirmation.
        """
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()
        approval = world.approval = Approval(answer=False)
        before = world.picture()
        writes = list(world.kubernetes.writes)

        result = world.restore(engine)

        assert result.dry_run
        assert world.picture() == before
        assert world.kubernetes.writes == writes
        assert [plan for plan in approval.plans if plan.gives_up]
        assert approval.plans == real_plans(world, lambda same: same.restore(engine))

    def test_a_restore_that_nobody_agreed_to_touches_nothing(self) -> None:
        """Without a confirmation nothing changes, and the refusal is passed on."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()
        world.approval = Approval(yes=False)
        before = world.picture()

        with pytest.raises(Refused, match="agreed"):
            world.restore(engine)

        assert world.picture() == before

    def test_a_database_that_is_not_in_the_backup_is_refused(self) -> None:
        """``--database`` is never ignored: with a name that the backup lacks, nothing is restored."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()
        before = world.essence()

        with pytest.raises(HastewardError):
            world.restore(engine, RestoreOptions(databases=("no_such_database",)))

        assert world.essence() == before

    def test_a_restore_that_fails_or_is_killed_leaves_the_old_or_the_new(self) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. The old data is live or the new; after a success, the new. The next run
        succeeds and cleans up.
        """
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        clean = self.damaged()
        old = clean.content()
        clean.restore(engine)
        new = clean.content()
        residue = clean.residue()
        assert new == self.world().content()
        problems: list[str] = []
        for attempt in everything(self.damaged, lambda world: world.restore(engine), self.stride):
            if attempt.wrong_end:
                problems.append(attempt.wrong_end)
            world = attempt.world
            content = world.content()
            allowed = [old, new] if attempt.error else [new]
            if content not in allowed:
                problems.append(
                    f"{attempt.fault}: {content!r} is live although the run ended with {attempt.error}"
                )
            world.next_run()
            world.restore(engine)
            if world.content() != new:
                problems.append(f"{attempt.fault}: the next run did not bring the data back")
            if world.residue() != residue:
                problems.append(f"{attempt.fault}: the next run left behind what the first one had made")

        assert problems == []

    def test_a_changed_byte_in_the_repository_is_never_live(self) -> None:
        """A restore of a corrupted backup fails and leaves the live data, unless it did not need the bad
        byte.

        The first, the middle and the last byte of every section are changed in turn.
        """
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()
        saved = self.world().content()
        problems: list[str] = []
        failures = 0
        section_count = len(manifest_of(world.repository, world.proven()[0]).sections)
        for number in range(section_count):
            for fraction in (0, 0.5, 1):
                world = self.damaged()
                expected = world.content()
                entry = world.proven()[0]
                # Two dumps of the same data can differ in length, so each has its own positions.
                section = manifest_of(world.repository, entry).sections[number]
                position = int(fraction * (section.length - 1))
                snapshot = entry.snapshot.id
                stored = bytearray(world.repository.files[snapshot])
                stored[section.offset + position] ^= 1
                world.repository.files[snapshot] = bytes(stored)
                try:
                    world.restore(engine)
                except HastewardError:
                    failures += 1
                else:
                    expected = saved
                if world.content() != expected:
                    problems.append(f"{section.key} byte {position}: {world.content()!r} is live")

        assert problems == []
        assert failures

    def test_a_lost_lease_stops_a_restore_before_it_changes_what_is_live(self) -> None:
        """`check_lease` is called before every destructive act."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.damaged()
        old = world.content()
        context = replace(world.context(), check_lease=_raise_lease_lost)
        entry = world.proven()[0]
        manifest = manifest_of(world.repository, entry)
        source = StoredSections(context, world.repository, entry.snapshot, lambda: manifest)

        with pytest.raises(Refused, match="Lease"):
            engine.require(Capability.RESTORE).restore(
                context=context, cluster=world.cluster, source=source, options=RestoreOptions()
            )

        assert world.content() == old

    # --- undo -----------------------------------------------------------------------------------------

    def putting_back(self) -> Engine:
        """Return the engine. Skips the test if it cannot undo a restore (`put_back`)."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        if not engine.supports("put_back"):
            pytest.skip(f"{engine.info.name} does not take restores back")
        return engine

    def restored(self) -> World:
        """Create a `World` whose data was changed and then restored."""
        world = self.damaged()
        world.restore(self.putting_back())
        return world

    def test_a_restore_is_taken_back(self) -> None:
        """The data from before the restore is live again, and a second undo does nothing."""
        engine = self.putting_back()
        old = self.damaged().content()
        world = self.restored()

        result = world.undo(engine)

        assert world.content() == old
        assert result.undone
        assert result.kept
        again = world.undo(engine)
        assert (again.run, again.undone) == ("", ())
        assert world.content() == old

    def test_an_undo_that_is_dry_or_not_agreed_to_touches_nothing(self) -> None:
        """Undo takes live data out of service, so it needs a confirmation."""
        engine = self.putting_back()
        for approval in (Approval(answer=False), Approval(yes=False)):
            world = self.restored()
            world.approval = approval
            before = world.picture()
            try:
                assert world.undo(engine).dry_run
            except Refused:
                assert not approval.yes
            assert world.picture() == before
            assert [plan for plan in approval.plans if plan.gives_up]

    def test_a_restore_that_was_killed_is_taken_back(self) -> None:
        """The restore is killed before every call. After an undo, the old data is live, and nothing temporary
        is left.
        """
        engine = self.putting_back()
        old = self.damaged().content()
        residue = self.restored().residue()
        problems: list[str] = []
        for attempt in kills(self.damaged, lambda world: world.restore(engine), self.stride):
            world = attempt.world
            world.next_run()
            _undo_after_kill(world, engine)
            if world.content() != old:
                problems.append(f"{attempt.fault}: {world.content()!r} is live after an undo")
            if world.residue() not in (residue, self.damaged().residue()):
                problems.append(f"{attempt.fault}: the undo left behind what the restore had made")

        assert problems == []

    def test_an_undo_that_fails_or_is_killed_leaves_one_of_both_and_is_ended_by_the_next(self) -> None:
        """After any injected failure or kill of an undo, either the old or the restored data is live.

        The next undo brings the old data back.
        """
        engine = self.putting_back()
        old = self.damaged().content()
        new = self.restored().content()
        problems: list[str] = []
        for attempt in everything(self.restored, lambda world: world.undo(engine), self.stride):
            if attempt.wrong_end:
                problems.append(attempt.wrong_end)
            world = attempt.world
            content = world.content()
            # the command fails as well if it could not tell whether there is a restore
            error = attempt.error or attempt.result.unseen
            allowed = [old, new] if error else [old]
            if content not in allowed:
                problems.append(f"{attempt.fault}: {content!r} is live although the undo ended with {error}")
            world.next_run()
            _undo_after_kill(world, engine)
            if world.content() != old:
                problems.append(f"{attempt.fault}: the next undo did not bring the old data back")

        assert problems == []
