"""The repository is locked while the server is asked, and no dump starts before that."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import DumpProof, Refused, RestoreOptions, hookimpl
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.testing import FakeRepository, ToyWorld
from hasteward.testing.toy.engine import ToyEngine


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
