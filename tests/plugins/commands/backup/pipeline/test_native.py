"""A native backup is requested under the Lease, or under a local lock."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.ports.context import EngineContext, NativeOutcome
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import LEASES
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_commands.backup.native import native_backup


def leases(world: ToyWorld) -> list[str]:
    return [name for title, _, name in world.kubernetes.objects if title == LEASES.title]


def test_a_native_backup_holds_the_lease_and_reports_its_duration(world: ToyWorld) -> None:
    result = native_backup(world.engine, world.context(), world.cluster)

    times = ("2026-01-02T03:04:06Z", "2026-01-02T03:04:13Z")
    told = NativeOutcome(f"box-{1:016x}", "shelf", "box-1", *times, {"shelf": "the upper one"})
    assert (result.outcome, result.seconds) == (told, 7.0)
    assert leases(world) == ["hasteward-toy-box"]


def test_a_dry_run_takes_no_lease(world: ToyWorld) -> None:
    world.approval.answer = False
    before = world.picture()

    result = native_backup(world.engine, world.context(), world.cluster)

    assert result.outcome.planned_only
    assert world.picture() == before


class WithoutApproval(ToyEngine):
    """An engine that does not ask for approval of its plan."""

    @hookimpl
    def native(self, context: EngineContext, cluster: Any) -> NativeOutcome:
        context.check_lease()
        return NativeOutcome("never", "made")


def test_an_engine_that_asked_for_no_approval_gets_no_lease() -> None:
    world = ToyWorld(engine=WithoutApproval())

    with pytest.raises(Refused) as refused:
        native_backup(world.engine, world.context(), world.cluster)

    assert (refused.value.code, leases(world)) == ("lease.none", [])


class Local(ToyEngine):
    """An engine that runs a slow program on the host."""

    locked: frozenset[HostRef] = frozenset()

    @hookimpl
    def native(self, context: EngineContext, cluster: Any) -> NativeOutcome:
        assert context.approve(Plan("back it up", ()))
        context.check_lease()
        self.locked = frozenset(context.host.locked)  # type: ignore[attr-defined]
        return NativeOutcome("backup-1", "program")


def test_without_a_cluster_the_machine_is_locked_until_it_is_over() -> None:
    engine = Local()
    world = ToyWorld(engine=engine).on_a_host()

    assert native_backup(world.engine, world.context(), world.cluster).outcome.name == "backup-1"
    assert world.host is not None
    assert (engine.locked, world.host.locked) == ({world.host.place}, set())
    assert leases(world) == []
