"""What an undo finds to take back: an unfinished repair first, then the last restore, or nothing."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, cast

import pytest

from hasteward import hookimpl
from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.events import Warned
from hasteward.domain.plan import Plan
from hasteward.domain.repair import Entry, Record, RepairRequest, Target
from hasteward.domain.report import Remediation
from hasteward.pipelines.common.journal import create_journal
from hasteward.pipelines.repair.rollback import UndoResult
from hasteward.pipelines.repair.run import repair
from hasteward.ports.context import EngineContext, PutBack
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiForbidden
from hasteward.testing import ToyEngine, ToyWorld, load_engine
from hasteward_commands.undo.pipeline import capabilities, needed_capabilities, undo
from hasteward_kubernetes.journal import journal_name
from hasteward_testing.toy.heal import fence

MEMBERS = (Capability.TRIAGE, Capability.PLAN, Capability.HEAL)


class WithoutRestoreUndo(ToyEngine):
    """An engine that cannot undo restores."""

    put_back = None  # type: ignore[assignment]


class Gated(ToyEngine):
    """An engine whose undo is refused by a gate, before or after the approval."""

    asks = False

    @hookimpl
    def put_back(self, context: EngineContext, cluster: Any, run: str) -> PutBack:
        if self.asks:
            context.approve(Plan("back", ()))
        raise Refused("a subscription writes to it", code="box.subscribed")


def after_a_restore(engine: ToyEngine) -> ToyWorld:
    """The restore was the second run."""
    world = ToyWorld(engine=engine)
    world.backup(world.engine)
    world.damage()
    world.restore(world.engine)
    return world


@pytest.fixture
def restored() -> ToyWorld:
    """A world after a restore, with an engine that has no members."""
    return after_a_restore(ToyEngine(lacks=MEMBERS))


def test_a_restore_is_taken_back_under_the_lease(restored: ToyWorld) -> None:
    restored.kubernetes.writes.clear()

    result = undo(restored.engine, restored.context(), restored.cluster, f"{2:016x}")

    assert result == UndoResult(
        f"{2:016x}", ("box is what it was before",), (f"kept.{3:016x}.undo",), dry_run=False
    )
    assert restored.kubernetes.writes == ["replace leases hasteward-toy-box"] * 2


def test_a_dry_run_takes_no_lease(restored: ToyWorld) -> None:
    restored.approval.answer = False
    before = restored.picture()

    result = undo(restored.engine, restored.context(), restored.cluster)

    assert (result.run, result.dry_run) == (f"{2:016x}", True)
    assert restored.picture() == before


def test_without_a_cluster_no_journal_is_looked_for(restored: ToyWorld) -> None:
    """`--via` works without Kubernetes, and an engine that cannot repair has no journal."""
    context = restored.on_a_host().context()
    restored.approval.answer = False

    assert undo(restored.engine, replace(context, kubernetes=cast("Any", None)), restored.cluster).dry_run


def test_an_engine_that_can_take_nothing_back_says_why() -> None:
    world = ToyWorld(engine=WithoutRestoreUndo(lacks=MEMBERS))

    assert capabilities(world.engine) == ()
    with pytest.raises(InvalidInput, match="does not support heal: not written yet"):
        undo(world.engine, cast("Any", None), world.cluster)


def test_where_no_repair_is_unfinished_and_no_restore_can_be_taken_back_nothing_is_done() -> None:
    world = ToyWorld(engine=WithoutRestoreUndo())

    assert undo(world.engine, world.context(), world.cluster) == UndoResult("", ())


def begin_a_repair(world: ToyWorld) -> str:
    context = world.context()
    target = Target("box-3", 3, Remediation.RESTART, "it is down")
    record = Record(context.run.id, context.run.job, target, {}, (Entry(fence("box-3")),))
    create_journal(context, world.cluster, (record,))
    return context.run.id


def test_an_unfinished_repair_comes_before_any_restore() -> None:
    world = ToyWorld(engine=Gated())
    run = begin_a_repair(world)

    result = undo(world.engine, world.context(), world.cluster)

    assert (result.run, world.unfinished) == (run, False)


def test_where_a_repairs_journal_cannot_be_read_the_rights_to_undo_one_are_asked_for(world: ToyWorld) -> None:
    engine, context = world.engine, world.context()
    assert needed_capabilities(engine, context, world.cluster) == (Capability.RESTORE,)

    meta = {"name": journal_name(world.cluster), "namespace": "db"}
    world.kubernetes.add(CONFIG_MAPS, {"metadata": meta, "data": {"journal": "no journal"}})

    assert needed_capabilities(engine, context, world.cluster) == (Capability.HEAL,)
    on_a_host = replace(context, via=HostRef(("ssh", "host")))
    assert needed_capabilities(engine, on_a_host, world.cluster) == (Capability.RESTORE,)
    assert needed_capabilities(load_engine(WithoutRestoreUndo()), context, world.cluster) == (
        Capability.HEAL,
    )


@pytest.mark.parametrize(("run", "told"), [("", ["undo.no_repair_seen"]), (f"{2:016x}", [])])
def test_without_the_right_to_read_journals_a_restore_can_still_be_undone(run: str, told: list[str]) -> None:
    world = after_a_restore(ToyEngine())
    world.kubernetes.denied = {("get", "configmaps")}

    result = undo(world.engine, world.context(), world.cluster, run)

    assert (result.run, result.kept) == (f"{2:016x}", (f"kept.{3:016x}.undo",))
    assert world.reporter.warnings() == told


def test_a_repair_that_is_there_and_may_not_be_taken_back_is_not_passed_over(world: ToyWorld) -> None:
    begin_a_repair(world)
    world.kubernetes.denied = {("create", "leases")}

    with pytest.raises(ApiForbidden):
        undo(world.engine, world.context(), world.cluster)


def test_undo_of_a_repair_that_left_nothing_does_not_report_a_restores_gates() -> None:
    world = ToyWorld(engine=Gated())

    assert undo(world.engine, world.context(), world.cluster) == UndoResult("", ())
    assert world.reporter.events == [
        Warned(
            "undo.not_seen",
            "no repair is unfinished; cannot tell whether there is a restore to undo:"
            " a subscription writes to it",
        )
    ]


@pytest.mark.parametrize(("run", "asks"), [("r1", False), ("", True)], ids=["by its name", "by an answer"])
def test_undo_of_a_named_restore_reports_why_it_is_refused(run: str, asks: bool) -> None:
    engine = Gated()
    engine.asks = asks
    world = ToyWorld(engine=engine)

    with pytest.raises(Refused, match="a subscription writes to it"):
        undo(world.engine, world.context(), world.cluster, run)


def test_a_repair_on_a_host_writes_no_journal_into_a_kubernetes_cluster() -> None:
    world = ToyWorld("torn").on_a_host()
    before = world.picture()

    with pytest.raises(InvalidInput, match="it does not work with --via"):
        repair(world.engine, world.context(), world.cluster, None, RepairRequest(escrow=False))

    assert world.picture() == before
