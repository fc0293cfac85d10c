"""Tests of `dump`: a backup is complete and proven, or it does not exist."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability, Supported, Unsupported
from hasteward.domain.errors import HastewardError
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.manifest import covers
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward_testing.conformance.base import Conformance, everything, real_plans
from hasteward_testing.faults import Killed
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


class DumpConformance(Conformance):
    """The hook `dump`, called through the backup operation."""

    def test_a_backup_is_proven_and_leaves_the_cluster_as_it_was(self) -> None:
        """The cluster is unchanged, except for the Lease."""
        engine = self.addressed(Capability.DUMP)
        world = self.world()
        before = world.picture(lease=False)

        result = world.backup(engine)

        (entry,) = world.proven()
        manifest = manifest_of(world.repository, entry)
        assert (entry.snapshot.id, entry.snapshot.size) == (result.snapshot, manifest.size)
        assert covers(manifest.sections, manifest.size)
        assert manifest.member
        assert replace(world.picture(lease=False), snapshots=()) == before

    def test_a_dry_run_of_a_backup_touches_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        engine = self.addressed(Capability.DUMP)
        world = self.world()
        approval = world.approval = Approval(answer=False)
        before = world.picture()

        result = world.backup(engine)

        assert result.dry_run
        assert world.picture() == before
        assert world.kubernetes.writes == []
        assert [plan for plan in approval.plans if plan.title and plan.steps]
        assert approval.plans == real_plans(world, lambda same: same.backup(engine))

    def test_a_backup_that_fails_or_is_killed_is_not_there(self) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. After a success there is one proven snapshot, after a failure none; a killed
        run may have saved a complete one. The database is unchanged, and the next run succeeds.
        """
        engine = self.addressed(Capability.DUMP)
        untouched = self.world().picture(lease=False)
        problems: list[str] = []
        for attempt in everything(self.world, lambda world: world.backup(engine), self.stride):
            if attempt.wrong_end:
                problems.append(attempt.wrong_end)
            world = attempt.world
            world.next_run()
            after = replace(world.picture(lease=False), snapshots=(), residue=untouched.residue)
            if after != untouched:
                problems.append(f"{attempt.fault}: the cluster is not as it was")
            usable = [_is_restorable(engine, world, entry) for entry in world.proven()]
            if not all(usable) or len(usable) not in _allowed_backup_counts(attempt.error):
                problems.append(f"{attempt.fault}: backups that count: {len(usable)}, restore: {sum(usable)}")
            world.backup(engine)
            if world.residue() != untouched.residue:
                problems.append(f"{attempt.fault}: the next run left behind what the first one had made")

        assert problems == []


def _allowed_backup_counts(error: BaseException | None) -> set[int]:
    """Return how many proven backups a run may leave that ended with `error`; None is a success."""
    if isinstance(error, Killed):
        return {0, 1}  # The kill may have come after the backup was complete.
    return {0} if error else {1}


def _is_restorable(engine: Engine, world: World, entry: SnapshotEntry) -> bool:
    """Whether the backup restores the data; if the engine cannot restore, whether it can be read."""
    saved = world.content()
    try:
        match engine.info.capability(Capability.RESTORE):
            case Supported():
                world.damage()
                world.restore(engine)
            case Unsupported():
                manifest = manifest_of(world.repository, entry)
                source = StoredSections(world.context(), world.repository, entry.snapshot, lambda: manifest)
                for _, pieces in source.read([section.key for section in manifest.sections]):
                    for _piece in pieces:
                        pass  # Reading a section to its end checks its digest.
    except HastewardError:
        return False
    return bool(world.content() == saved)
