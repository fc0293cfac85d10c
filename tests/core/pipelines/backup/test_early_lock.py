"""The repository opens and is locked while the server is asked, and no dump starts before that."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import BranchPosition, DumpProof, Identity, Known, Refused, RestoreOptions, RunFailed, hookimpl
from hasteward.domain.snapshots.relation import has_changed
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.snapshots.ownership import identify_while_opening
from hasteward.testing import FakeRepository, ToyWorld
from hasteward_testing.toy.engine import ToyEngine


@dataclass
class LockingRepository(FakeRepository):
    """Notes in `steps` when the stream of a dump starts, gets its lock and ends."""

    steps: list[str] = field(default_factory=list)

    @contextmanager
    def save(self, path: str, tags: Any, time: Any, *, stall_seconds: float) -> Iterator[Any]:
        with super().save(path, tags, time, stall_seconds=stall_seconds) as stream:
            if tags.type == "manifest":
                yield stream
                return
            self.steps.append("start")
            try:
                yield SimpleNamespace(
                    write=stream.write, end=stream.end, commit=stream.commit, wait_for_lock=self._lock
                )
            finally:
                self.steps.append("end")

    def _lock(self) -> None:
        self.steps.append("lock")


class Noting(ToyEngine):
    """Notes in `steps` when it plans and dumps. With `loading`, it flags these after the approval."""

    steps: list[str]
    loading: tuple[str, ...] = ()
    is_restarted = False
    announced_late: tuple[str, ...] = ()
    number = "1"

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return replace(super().identify(context, cluster), identifiers={"toy-id": self.number})

    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
        self.steps.append("plan")
        options.announce(["box"])
        proof = super().dump(context, cluster, sink, options)
        return replace(proof, catalog={"databases": {"box": {}}})

    def dumped(self, context: Any, sink: Any, place: Any) -> DumpProof:
        if self.announced_late:
            sink.announce(self.announced_late)
        if self.loading:
            sink.flag_incomplete(self.loading)
        if self.is_restarted:
            sink.write(b"the first attempt")
            sink.restart(())
        self.steps.append("dump")
        return super().dumped(context, sink, place)


@pytest.fixture
def world() -> ToyWorld:
    world = ToyWorld(engine=Noting())
    world.repository = LockingRepository()
    world.toy.steps = world.repository.steps
    return world


def back_up(world: Any, **options: Any) -> list[str]:
    backup(world.engine, world.context(), world.cluster, world.repository, BackupOptions(**options))
    return list(world.repository.steps)


def test_restic_starts_before_the_plan_and_the_dump_after_its_lock(world: Any) -> None:
    assert back_up(world, early=True) == ["start", "plan", "lock", "dump", "end"]


def test_a_dump_waits_for_the_lock_without_an_early_start_too(world: Any) -> None:
    assert back_up(world) == ["plan", "start", "lock", "dump", "end"]


def test_a_plan_that_is_not_approved_starts_no_restic(world: Any) -> None:
    world.approval.answer = False

    assert back_up(world) == ["plan"]


def test_a_refusal_ends_the_restic_that_has_started_early(world: Any) -> None:
    def refuse(_plan: Any) -> bool:
        raise Refused("not now")

    world.approval = refuse
    with pytest.raises(Refused, match="not now"):
        back_up(world, early=True)

    assert (world.repository.steps, world.repository.listed) == (["start", "plan", "end"], [])


def test_a_late_flag_reaches_the_tags_through_a_new_restic_with_its_own_lock(world: Any) -> None:
    world.toy.loading = ("box",)

    assert back_up(world, early=True) == ["start", "plan", "lock", "end", "start", "lock", "dump", "end"]
    assert [snapshot.incomplete for snapshot in world.repository.listed] == [("box",), ("box",)]


@pytest.mark.parametrize(("announced_late", "saves"), [((), 2), (("box",), 3)])
def test_only_databases_that_are_announced_after_the_approval_cost_another_restic(
    world: Any, announced_late: tuple[str, ...], saves: int
) -> None:
    calls: list[str] = []
    world.repository.on_call = calls.append
    world.toy.announced_late = announced_late

    back_up(world, early=True)

    assert calls.count("save") == saves
    assert world.repository.listed[0].tags.databases == "box"


def test_a_dump_that_begins_again_waits_for_the_lock_again(world: Any) -> None:
    world.toy.is_restarted = True

    assert back_up(world, early=True) == ["start", "plan", "lock", "end", "start", "lock", "dump", "end"]


def test_restic_starts_while_the_repository_opens_and_the_plan_waits_for_both(world: Any) -> None:
    world.repository.on_call = lambda call: call == "open" and world.repository.steps.append(call)

    assert back_up(world, early=True) == ["start", "open", "plan", "lock", "dump", "end"]


def test_a_repository_that_does_not_open_gets_no_plan_and_no_data(world: Any) -> None:
    def refuse(call: str) -> None:
        if call == "open":
            raise Refused("another repository")

    world.repository.on_call = refuse
    with pytest.raises(Refused, match="another repository"):
        back_up(world, early=True)

    assert (world.repository.steps, world.repository.listed) == (["start", "end"], [])


def wait_in(world: Any, slow_call: str, meanwhile: str) -> None:
    """Let the opening or the lock take a minute, after which the cluster has the number `meanwhile`."""

    def wait(call: str = "lock") -> None:
        if call == slow_call:
            world.clock.sleep(60)
            world.toy.number = meanwhile

    world.repository.on_call = wait
    world.repository._lock = wait


@pytest.mark.parametrize("slow_call", ["open", "lock"])
def test_a_cluster_that_is_replaced_during_a_long_wait_is_not_saved_under_the_old_identity(
    world: Any, slow_call: str
) -> None:
    wait_in(world, slow_call, meanwhile="2")

    with pytest.raises(RunFailed, match="while the backup waited to start"):
        back_up(world, early=True)

    assert "dump" not in world.repository.steps
    assert world.repository.listed == []


def test_a_long_wait_alone_does_not_fail_the_backup(world: Any) -> None:
    wait_in(world, "open", meanwhile=world.toy.number)

    assert back_up(world, early=True) == ["start", "plan", "dump", "end"]


EMPTY = Identity(data=Known(value=False, source="a query"))
FILLED = Identity(data=Known(value=True, source="a query"))
TIMELINE_1 = BranchPosition("pg", {"timeline 1": 50})
PROMOTED = BranchPosition("pg", {"timeline 2": 60}, {"timeline 1": 50})
PROMOTED_BEHIND = BranchPosition("pg", {"timeline 2": 60}, {"timeline 1": 40})


@pytest.mark.parametrize(
    ("earlier", "later", "changed"),
    [
        (Identity({"id": "1"}), Identity({"id": "2"}), True),
        (Identity({"id": "1"}), Identity(), False),
        (EMPTY, FILLED, True),
        (EMPTY, Identity(), False),
        (Identity(branch=TIMELINE_1), Identity(branch=PROMOTED), False),
        (Identity(branch=TIMELINE_1), Identity(branch=PROMOTED_BEHIND), True),
    ],
)
def test_only_a_contradiction_counts_as_a_change(earlier: Identity, later: Identity, changed: bool) -> None:
    assert has_changed(earlier, later) is changed


@pytest.mark.parametrize(("seconds", "is_asked_again"), [(1, False), (60, True)])
def test_a_restore_reads_the_identity_again_after_a_long_wait_for_the_repository(
    world: Any, seconds: int, is_asked_again: bool
) -> None:
    back_up(world)

    def open_slowly(call: str) -> None:
        if call == "open":
            world.clock.sleep(seconds)
            world.toy.number = "2"

    world.repository.on_call = open_slowly

    identity = identify_while_opening(world.engine, world.context(), world.cluster, world.repository)

    assert identity.identifiers == {"toy-id": "2" if is_asked_again else "1"}


def test_a_restore_of_a_database_that_the_tags_name_reads_manifest_and_data_together(world: Any) -> None:
    back_up(world)
    calls: list[str] = []
    world.repository.on_call = calls.append

    world.restore(world.engine, RestoreOptions(databases=("box",)))

    assert [call for call in calls if call in {"snapshots", "read", "read_small"}] == [
        "snapshots",
        "read",
        "read_small",
    ]
