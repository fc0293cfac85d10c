"""A run waits for the repository before it takes the Lease, and is not misled by what a prune does."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta

import pytest
from nightly_site import Site

from hasteward.domain.errors import DependencyError, RepositoryLocked
from hasteward.domain.repair import RepairRequest
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.pipelines.repair.run import repair
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import LEASES
from hasteward.ports.repository import LockPurpose
from hasteward.testing import FakeRepository, ToyWorld


@dataclass
class SharedFake(FakeRepository):
    """A repository in which a prune runs until somebody waits for it, or for ever.

    `waits` has the purpose of each wait, and whether the Lease was held during it.
    """

    has_lease: Callable[[], bool] = bool
    while_waiting: Callable[[], None] = lambda: None
    is_pruning: bool = False
    is_endless: bool = False
    #: whether the prune was already running when the repository was opened
    is_early: bool = True
    waits: list[tuple[LockPurpose, bool]] = field(default_factory=list)
    locks: int = 0

    def probe_lock(self) -> None:
        pass

    def must_wait(self) -> bool:
        return self.is_pruning and self.is_early

    @contextmanager
    def lock(self, purpose: LockPurpose, snapshot_id: str = "") -> Iterator[Callable[[], bool]]:
        del snapshot_id

        def take() -> bool:
            if self.is_pruning:
                self.waits.append((purpose, self.has_lease()))
                self.while_waiting()
                self.is_pruning = self.is_endless
            if purpose is LockPurpose.WRITE:
                self.refuse("save")
            return not self.is_pruning

        self.locks += 1
        try:
            yield take
        finally:
            self.locks -= 1

    def refuse(self, call: str) -> None:
        if call == "save" and self.is_pruning:
            raise RepositoryLocked("the repository is locked")


def beside_a_prune(world: ToyWorld, *, is_early: bool = True, is_endless: bool = False) -> SharedFake:
    def has_lease() -> bool:
        leases = [body for key, body in world.kubernetes.objects.items() if key[0] == LEASES.title]
        return any(lease["spec"].get("holderIdentity") for lease in leases)

    shared = SharedFake(files=world.repository.files, listed=world.repository.listed, has_lease=has_lease)
    shared.is_pruning, shared.is_early, shared.is_endless = True, is_early, is_endless
    shared.on_call = shared.refuse
    world.repository = shared
    return shared


@pytest.mark.parametrize(("is_early", "dumps"), [(True, 1), (False, 2)])
def test_a_backup_waits_without_the_lease_even_if_the_prune_comes_late(is_early: bool, dumps: int) -> None:
    world = ToyWorld()
    shared = beside_a_prune(world, is_early=is_early)

    result = world.backup(world.engine)

    assert [entry.snapshot.id for entry in world.proven()] == [result.snapshot]
    assert (shared.waits, len(world.approval.plans), shared.locks) == ([(LockPurpose.WRITE, False)], dumps, 0)


def test_a_backup_fails_at_a_lock_if_its_repository_cannot_wait() -> None:
    def refuse(call: str) -> None:
        if call == "save":
            raise RepositoryLocked("the repository is locked")

    world = ToyWorld()
    world.repository.on_call = refuse
    with pytest.raises(RepositoryLocked):
        world.backup(world.engine)
    assert len(world.approval.plans) == 1


def test_a_backup_is_dated_after_its_wait() -> None:
    world = ToyWorld()
    shared = beside_a_prune(world)
    shared.while_waiting = lambda: world.clock.sleep(3600)
    before = world.clock.now()

    world.backup(world.engine)

    assert world.proven()[0].snapshot.time - before > timedelta(hours=1)


@pytest.mark.parametrize("state", ["torn", "diverged"])
def test_a_repair_waits_before_the_lease_for_the_backups_that_it_makes_first(state: str) -> None:
    world = ToyWorld(state)
    shared = beside_a_prune(world)

    result = world.repair(world.engine, RepairRequest(instance=3, force=True))

    assert (result.well, shared.waits, shared.locks) == (True, [(LockPurpose.WRITE, False)], 0)


def test_a_repair_whose_wait_runs_out_has_changed_nothing() -> None:
    world = ToyWorld("torn")
    beside_a_prune(world, is_endless=True)
    before = world.picture()

    with pytest.raises(RepositoryLocked):
        world.repair(world.engine, RepairRequest())

    assert world.picture() == before


def test_a_repair_that_saves_nothing_does_not_wait() -> None:
    world = ToyWorld("stopped")
    shared = beside_a_prune(world, is_endless=True)

    result = world.repair(world.engine, RepairRequest())

    assert (result.well, shared.waits) == (True, [])


def test_a_repair_waits_before_it_stops_a_member_and_goes_on_if_that_wait_runs_out() -> None:
    world = ToyWorld("hanging")
    shared = beside_a_prune(world, is_endless=True)
    context = replace(world.context(), depth=Depth.STOP)

    result = repair(world.engine, context, world.cluster, shared, RepairRequest())

    assert (result.well, shared.waits) == (True, [(LockPurpose.READ, False)])


def test_a_restore_waits_less_than_a_restore_test_and_both_go_on_without_their_lock() -> None:
    world = ToyWorld()
    world.backup(world.engine)
    shared = beside_a_prune(world, is_endless=True)
    world.damage()

    world.restore(world.engine)
    world.verify(world.engine)

    assert world.content() == world.rows
    assert shared.waits == [(LockPurpose.URGENT_READ, False), (LockPurpose.READ, False)]


def pins(site: Site) -> int:
    return sum(snapshot.tags.type == SnapshotType.PIN for snapshot in site.store.listed)


def test_a_backup_whose_predecessor_is_pruned_meanwhile_compares_with_what_is_left() -> None:
    site = Site()
    first = site.night()
    second = site.night()
    del site.databases["logs"]

    def prune(call: str) -> None:
        if call == "read_small":
            site.remove(second.snapshot, second.manifest)

    site.store.on_call = prune
    site.night()

    assert pins(site) == 1
    assert [entry.snapshot.id for entry in site.entries() if entry.pins] == [first.snapshot]


def test_an_unreadable_predecessor_is_pinned_if_no_new_listing_can_explain_it() -> None:
    site = Site()
    site.night()

    def fail_from_the_first_read(call: str) -> None:
        if call == "read_small":
            site.fail("snapshots")
            raise DependencyError("the store is away")

    site.store.on_call = fail_from_the_first_read
    site.night()

    assert pins(site) == 1
