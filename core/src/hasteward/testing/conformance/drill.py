"""Tests of `drill`: a backup that restores is called so, and no member of the cluster is touched."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward.domain.capability import Capability
from hasteward.domain.inventory import DumpObject, differences
from hasteward.domain.snapshot import SnapshotEntry
from hasteward.domain.verdict import VerdictResult
from hasteward.pipelines.manifests import manifest_of
from hasteward.plugins import Engine
from hasteward.ports.drill import Inventory
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward.testing.conformance.base import Conformance, everything
from hasteward.testing.conformance.scratch import changes, created, state_of
from hasteward.testing.faults import Killed
from hasteward.testing.reporter import Approval
from hasteward.testing.streams import Result
from hasteward.testing.world import World

#: a backup whose content cannot be compared without a key is called sealed
_GOOD = (VerdictResult.VERIFIED, VerdictResult.SEALED)


class DrillConformance(Conformance):
    """The hook `drill`, called through the operation that verifies a backup. In `world()`, the scratch server
    must be able to run.
    """

    def drilling(self) -> Engine:
        """The engine; skips the test if it does not support drills."""
        return self.addressed(Capability.DUMP, Capability.DRILL)

    def saved(self) -> World:
        """Create a `World` whose repository contains one proven backup. Override it if a dump takes long."""
        world = self.world()
        world.backup(self.drilling())
        return world

    def test_a_backup_that_restores_is_verified_and_no_member_is_touched(self) -> None:
        """No difference is found, no command runs in a member's pod, and no pod is left."""
        engine, world = self.drilling(), self.saved()
        before = state_of(world)
        asked = _watched(world)

        result = world.verify(engine)

        assert result.differences == ()
        assert result.result in _GOOD
        assert state_of(world) == before
        assert [pod for pod in asked if (PODS.title, pod.namespace, pod.name) in before] == []

    def test_a_dry_run_of_a_drill_creates_nothing_and_shows_the_plan(self) -> None:
        """The plan is the same as that of a real run."""
        engine = self.drilling()
        dry, real = self.saved(), self.saved()
        for world in (dry, real):
            world.approval = Approval(answer=world is real)
        before, writes = dry.picture(), list(dry.kubernetes.writes)

        result = dry.verify(engine)
        real.verify(engine)

        assert result.result is None
        assert dry.picture() == before
        assert dry.kubernetes.writes == writes
        assert dry.approval.plans == real.approval.plans
        assert [plan for plan in dry.approval.plans if plan.title and plan.steps]

    def test_a_changed_byte_in_the_repository_is_found(self) -> None:
        """The middle byte of the largest section is changed. The backup is called different, and what differs
        is named.
        """
        engine, world = self.drilling(), self.saved()
        (entry,) = world.proven()
        section = max(manifest_of(world.repository, entry).sections, key=lambda one: one.length)
        stored = bytearray(world.repository.files[entry.snapshot.id])
        stored[section.offset + section.length // 2] ^= 1
        world.repository.files[entry.snapshot.id] = bytes(stored)

        result = world.verify(engine)

        assert result.result is VerdictResult.DIFFERS
        assert all(result.differences)
        assert result.differences

    def test_the_inventory_tells_different_data_apart(self) -> None:
        """The inventories of one backup are equal, and that of a backup after `damage` is another one.
        Otherwise, a restore that loses data would pass.
        """
        engine, world = self.drilling(), self.saved()
        (first,) = world.proven()
        world.damage()
        world.backup(engine)
        (second,) = [one for one in world.proven() if one.snapshot.id != first.snapshot.id]
        manifest = manifest_of(world.repository, first)
        drill = engine.require(Capability.DRILL).drill(
            context=world.context(), cluster=world.cluster, manifest=manifest, options=world.drill
        )

        with drill as server:
            assert server is not None
            saved, same, other = (_read(server.inventory(), world, entry) for entry in (first, first, second))

        assert list(differences(saved, same)) == []
        assert list(differences(saved, other))

    def test_a_drill_that_fails_or_is_killed_touches_no_member_and_calls_no_whole_backup_different(
        self,
    ) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. A pod is left only by a killed run, and has a deadline. The next run deletes
        it and verifies the backup.
        """
        engine = self.drilling()
        before = state_of(self.saved())
        wrong: list[str] = []
        for each in everything(self.saved, lambda world: world.verify(engine), self.stride):
            found = [each.wrong_end] if each.wrong_end else []
            if each.error is None and each.result.result not in _GOOD:
                found.append(f"it was called {each.result.result}: {each.result.differences}")
            found += changes(each, before)
            each.world.next_run()
            again = each.world.verify(engine)
            if again.result not in _GOOD:
                found.append(f"the next run called it {again.result}: {again.differences}")
            if isinstance(each.error, Killed) and (left := created(each.world, before)):
                found.append(f"the next run left {left}")
            wrong += [f"{each.fault}: {one}" for one in found]

        assert wrong == []


def _watched(world: World) -> list[PodRef]:
    """The pods in which commands are run from now on."""
    asked: list[PodRef] = []
    program = world.kubernetes.program

    def watch(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        asked.append(pod)
        return program(pod, argv, stdin)

    world.kubernetes.program = watch
    return asked


def _read(inventory: Inventory, world: World, entry: SnapshotEntry) -> Mapping[str, DumpObject]:
    """The inventory of a stored backup."""
    data = memoryview(world.repository.files[entry.snapshot.id])
    for section in manifest_of(world.repository, entry).sections:
        inventory.begin(section.kind, section.name)
        inventory.write(data[section.offset : section.offset + section.length])
    return inventory.things()
