"""Tests of `drill`: a backup that restores is reported as verified, and no member is touched."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.plugins import Engine
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward_kit.domain.inventory import DumpObject, differences
from hasteward_kit.scratch.port import Inventory
from hasteward_testing.conformance.base import Conformance, everything, real_plans
from hasteward_testing.conformance.scratch import changes, created, state_of
from hasteward_testing.faults import Killed
from hasteward_testing.reporter import Approval
from hasteward_testing.streams import Result
from hasteward_testing.world import World

#: the last two are for backups that cannot be compared
_GOOD_RESULTS = (VerdictResult.VERIFIED, VerdictResult.SEALED, VerdictResult.LOADS)


class DrillConformance(Conformance):
    """The hook `drill`, called through the operation that verifies a backup. In `world()`, the scratch server
    must be able to run: use `ScratchPods`, or a `FakeHost` with `real_scratch`.
    """

    def drilling(self) -> Engine:
        """Return the engine. Skips the test if it does not support restore tests (`drill`)."""
        return self.addressed(Capability.DUMP, Capability.DRILL)

    def saved(self) -> World:
        """Create a `World` whose repository contains one proven backup. Override it if a dump takes long."""
        world = self.world()
        world.backup(self.drilling())
        return world

    def test_a_backup_that_restores_is_verified_and_no_member_is_touched(self) -> None:
        """No difference is found, no command runs in a member's pod, and no pod is left."""
        engine = self.drilling()
        world = self.saved()
        before = state_of(world)
        exec_pods = _record_exec_pods(world)

        result = world.verify(engine)

        assert result.differences == ()
        assert result.result in _GOOD_RESULTS
        assert state_of(world) == before
        assert [pod for pod in exec_pods if (PODS.title, pod.namespace, pod.name) in before] == []

    def test_a_dry_run_of_a_drill_creates_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        engine = self.drilling()
        world = self.saved()
        approval = world.approval = Approval(answer=False)
        before = world.picture()
        writes = list(world.kubernetes.writes)

        result = world.verify(engine)

        assert result.result is None
        assert world.picture() == before
        assert world.kubernetes.writes == writes
        assert [plan for plan in approval.plans if plan.title and plan.steps]
        assert approval.plans == real_plans(world, lambda same: same.verify(engine))

    def test_a_changed_byte_in_the_repository_is_found(self) -> None:
        """With the middle byte of the largest section changed, `verify` reports what differs."""
        engine = self.drilling()
        world = self.saved()
        (entry,) = world.proven()
        largest = max(manifest_of(world.repository, entry).sections, key=lambda section: section.length)
        stored = bytearray(world.repository.files[entry.snapshot.id])
        stored[largest.offset + largest.length // 2] ^= 1
        world.repository.files[entry.snapshot.id] = bytes(stored)

        result = world.verify(engine)

        assert result.result is VerdictResult.DIFFERS
        assert all(result.differences)
        assert result.differences

    def test_the_inventory_tells_different_data_apart(self) -> None:
        """Two inventories of one backup are equal, and differ from the inventory of a backup after `damage`.

        Otherwise, a restore that loses data would pass.
        """
        engine = self.drilling()
        world = self.saved()
        (first,) = world.proven()
        world.damage()
        world.backup(engine)
        (second,) = [entry for entry in world.proven() if entry.snapshot.id != first.snapshot.id]
        manifest = manifest_of(world.repository, first)
        drill = engine.require(Capability.DRILL).drill(
            context=world.context(), cluster=world.cluster, manifest=manifest, options=world.drill
        )

        with drill as server:
            assert server is not None
            saved = _take_inventory(server.inventory(), world, first)
            same = _take_inventory(server.inventory(), world, first)
            other = _take_inventory(server.inventory(), world, second)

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
        problems: list[str] = []
        for attempt in everything(self.saved, lambda world: world.verify(engine), self.stride):
            findings = [attempt.wrong_end] if attempt.wrong_end else []
            if attempt.error is None and attempt.result.result not in _GOOD_RESULTS:
                findings.append(f"it was called {attempt.result.result}: {attempt.result.differences}")
            findings += changes(attempt, before)
            attempt.world.next_run()
            again = attempt.world.verify(engine)
            if again.result not in _GOOD_RESULTS:
                findings.append(f"the next run called it {again.result}: {again.differences}")
            leftovers = created(attempt.world, before)
            if isinstance(attempt.error, Killed) and leftovers:
                findings.append(f"the next run left {leftovers}")
            problems += [f"{attempt.fault}: {finding}" for finding in findings]

        assert problems == []


def _record_exec_pods(world: World) -> list[PodRef]:
    """Return a list to which the pod of every exec is appended from now on."""
    pods: list[PodRef] = []
    program = world.kubernetes.program

    def watch(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        pods.append(pod)
        return program(pod, argv, stdin)

    world.kubernetes.program = watch
    return pods


def _take_inventory(
    inventory: Inventory | None, world: World, entry: SnapshotEntry
) -> Mapping[str, DumpObject]:
    """Feed a stored backup into `inventory`, and return the objects that it finds."""
    if inventory is None:
        pytest.skip("the engine only loads a backup, and does not compare it")
    data = memoryview(world.repository.files[entry.snapshot.id])
    for section in manifest_of(world.repository, entry).sections:
        inventory.begin(section.kind, section.name)
        inventory.write(data[section.offset : section.offset + section.length])
    return inventory.things()
