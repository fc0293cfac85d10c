"""``--deep=stop``: a hung server is stopped, read and always released again."""

from __future__ import annotations

import contextlib
import itertools
from dataclasses import replace

import pytest

from hasteward import ClusterRef, hookimpl
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.domain.events import Event, Warned
from hasteward.domain.plan import Reversal
from hasteward.domain.repair import RepairPlan, RepairRequest, Target, Treatment
from hasteward.domain.report import Authority, Remediation, TriageReport
from hasteward.pipelines.repair.offline_triage import plan_harmless_stop
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.ports.context import Depth, EngineContext
from hasteward.testing import Killed, ToyEngine, ToyWorld
from hasteward_testing.toy.heal import fence

FENCING = "replace configmaps fences"


@pytest.fixture
def hanging() -> ToyWorld:
    """box-3 can be read only while it is fenced, and answers afterwards."""
    return ToyWorld("hanging")


def look(world: ToyWorld, depth: Depth = Depth.STOP) -> TriageReport:
    return world.triage(world.engine, depth)


def mend(world: ToyWorld, depth: Depth = Depth.STOP) -> RepairResult:
    context = replace(world.context(), depth=depth)
    return repair(world.engine, context, world.cluster, None, RepairRequest(escrow=False))


def told[E: Event](world: ToyWorld, kind: type[E]) -> list[E]:
    return [event for event in world.reporter.events if isinstance(event, kind)]


def test_a_hung_server_is_stopped_read_and_released(hanging: ToyWorld) -> None:
    report = look(hanging)

    assert hanging.kubernetes.writes.count(FENCING) == 2
    assert (report.authority, report.healthy) == (Authority.PROVABLE, True)
    assert (hanging.fences, hanging.unfinished) == ("box-9", False)
    (plan,) = hanging.approval.plans
    assert plan.title == "stop box-3 of db/box to read their data"
    assert [step.text for step in plan.steps] == ["fence box-3", "read box-3", "undo all of this"]
    assert plan.notes == ("box-3: it hangs", "it may take a minute")
    assert "while box-3 was stopped: box-1 holds all there is" in hanging.reporter.steps()


def test_a_server_that_hangs_again_is_reported_with_what_was_read(hanging: ToyWorld) -> None:
    hanging.servers.stubborn.add("box-3")

    report = look(hanging)

    assert report.authority is Authority.UNDETERMINABLE
    assert "while box-3 was stopped: box-1 holds all there is" in hanging.reporter.steps()
    assert (hanging.fences, hanging.unfinished) == ("box-9", False)


def test_a_server_that_hangs_again_is_not_repaired(hanging: ToyWorld) -> None:
    hanging.servers.stubborn.add("box-3")
    before = hanging.essence()

    with pytest.raises(Refused, match="cannot tell which member has the latest data"):
        mend(hanging)
    assert hanging.essence() == before


@pytest.mark.parametrize("depth", [Depth.PLAIN, Depth.DEEP])
def test_without_the_flag_nobody_is_stopped(hanging: ToyWorld, depth: Depth) -> None:
    before = hanging.picture()

    assert look(hanging, depth).authority is Authority.UNDETERMINABLE
    assert (hanging.picture(), hanging.kubernetes.writes) == (before, [])


def test_where_all_can_be_read_nobody_is_stopped(world: ToyWorld) -> None:
    assert look(world).healthy
    assert (world.kubernetes.writes, world.approval.plans) == ([], [])


def test_without_approval_the_plan_and_the_report_are_still_returned(hanging: ToyWorld) -> None:
    hanging.approval.answer = False
    before = hanging.picture()

    assert look(hanging).authority is Authority.UNDETERMINABLE
    assert mend(hanging).dry_run
    assert hanging.picture() == before
    assert [plan.title for plan in hanging.approval.plans] == ["stop box-3 of db/box to read their data"] * 2


class StopsNobody(ToyEngine):
    plan_stop = None  # type: ignore[assignment]


def test_an_engine_that_cannot_says_so_once() -> None:
    hanging = ToyWorld("hanging", engine=StopsNobody())

    assert look(hanging).authority is Authority.UNDETERMINABLE
    assert [event.code for event in told(hanging, Warned)] == ["triage.no_stop"]


def test_a_server_that_must_not_be_stopped_is_left_running_and_reported(hanging: ToyWorld) -> None:
    hanging.harm("hanging", "box-1")
    before = hanging.picture()

    assert look(hanging).authority is Authority.UNDETERMINABLE
    (warned,) = told(hanging, Warned)
    assert (warned.code, "does not answer either" in warned.text) == ("triage.not_stopped", True)
    assert hanging.picture() == before


def test_a_plan_that_cannot_be_taken_back_is_not_begun(
    hanging: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    act = replace(fence("box-3"), reversal=Reversal.FORWARD_ONLY)
    target = Target("box-3", 3, Remediation.NONE, "it hangs")
    plan = RepairPlan((Treatment(target, (act,)),))
    monkeypatch.setattr(hanging.engine.hooks, "plan_stop", lambda **_: plan)
    before = hanging.picture()

    with pytest.raises(RunFailed, match="cannot be undone"):
        look(hanging)
    assert hanging.picture() == before


def test_a_dead_runs_journal_is_not_written_over(hanging: ToyWorld) -> None:
    def once_fenced(name: str) -> None:
        if "box-3" in hanging.fences:
            raise Killed(name)

    hanging.servers.stubborn.add("box-3")
    hanging.on_call = once_fenced
    with pytest.raises(Killed):
        look(hanging)
    hanging.next_run()
    assert hanging.unfinished
    hanging.harm("hanging", "box-2")
    left = hanging.essence()

    with pytest.raises(Refused) as refused:
        look(hanging)
    assert refused.value.hint == "hasteward undo -e toy -c box -n db"
    assert hanging.essence() == left


def test_a_repair_reads_first_and_then_treats(hanging: ToyWorld) -> None:
    hanging.harm("stopped", "box-3")

    result = mend(hanging)

    assert [(one.member, one.remediation) for one in result.treated] == [("box-3", Remediation.RESTART)]
    assert (hanging.fences, hanging.unfinished, hanging.servers.stopped) == ("box-9", False, set())


def test_a_repair_does_nothing_where_stopping_has_helped(hanging: ToyWorld) -> None:
    result = mend(hanging)

    assert (result.treated, result.well) == ((), True)
    assert (hanging.fences, hanging.unfinished) == ("box-9", False)


class NobodyServes(ToyEngine):
    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        return replace(super().triage(context, cluster), primaries=())


def test_where_nobody_serves_and_nobody_could_start_the_cluster_all_are_let_go() -> None:
    hanging = ToyWorld("hanging", engine=NobodyServes())

    assert mend(hanging).treated == ()
    assert (hanging.fences, hanging.unfinished) == ("box-9", False)


def test_a_repair_that_only_asks_whether_a_stop_would_help_does_not_warn() -> None:
    class Refusing(NobodyServes):
        @hookimpl
        def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
            raise Refused("it may serve")

    hanging = ToyWorld("hanging", engine=Refusing())
    report = look(hanging, Depth.PLAIN)

    plan = plan_harmless_stop(hanging.engine, hanging.context(), hanging.cluster, report, quiet=True)

    assert (plan.treatments, told(hanging, Warned)) == ((), [])


def _die(world: ToyWorld, error: type[BaseException], k: int) -> bool:
    """Triage with the k-th call outside streams raising `error`; returns whether that call was reached."""
    calls = itertools.count()
    struck = False

    def on_call(name: str) -> None:
        nonlocal struck
        # A killed process makes no further calls.
        if struck and error is Killed:
            raise error(name)
        if not name.startswith("exec.") and next(calls) == k:
            struck = True
            raise error(name)

    world.kubernetes.on_call = on_call
    with contextlib.suppress(error, HastewardError):
        look(world)
    world.next_run()
    return struck


@pytest.mark.parametrize("how", ["fails", "ctrl-c", "killed"])
def test_after_a_failure_at_any_call_the_server_is_released_or_one_command_releases_it(how: str) -> None:
    error = {"fails": RunFailed, "ctrl-c": KeyboardInterrupt, "killed": Killed}[how]
    resumed = 0
    for k in itertools.count():
        world = ToyWorld("hanging")
        before = world.essence()
        if not _die(world, error, k):
            break
        if world.unfinished:
            resumed += 1
            if how != "killed":
                assert any("hasteward undo -e toy" in event.text for event in told(world, Warned)), k
            undo(world.engine, world.context(), world.cluster)
        assert world.essence() == before or look(world, Depth.PLAIN).healthy, k
    assert k > 10
    assert resumed > 0
