"""After a dead run is undone, a released server gets time to start before it is judged."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest

from hasteward import ClusterRef, EngineContext, Remediation, TriageReport, hookimpl
from hasteward.domain.errors import Refused
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.ports.kubernetes import LEASES
from hasteward.testing import Killed, ToyEngine, ToyWorld, VirtualClock, load_engine


class Waking(VirtualClock):
    """A clock on which box-3 starts answering after `pauses` sleeps."""

    def __init__(self, world: ToyWorld, pauses: int) -> None:
        super().__init__(world.clock.now())
        self._world = world
        self._left = pauses
        self.slept = 0.0

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        self.slept += seconds
        self._left -= 1
        if self._left == 0:
            self._world.servers.hanging.clear()
            self._world.servers.stubborn.clear()


def run(world: ToyWorld, clock: Waking) -> RepairResult:
    context = replace(world.context(), clock=clock)
    return repair(world.engine, context, world.cluster, None, RepairRequest(escrow=False))


@pytest.fixture
def fenced() -> ToyWorld:
    """A run was killed after fencing box-3, whose content is therefore unknown."""
    world = ToyWorld("torn")

    def on_call(name: str) -> None:
        if world.fences != "box-9":
            raise Killed(name)

    world.on_call = on_call
    with contextlib.suppress(Killed):
        world.repair(world.engine, RepairRequest(escrow=False))
    world.next_run()
    world.kubernetes.remove(LEASES, "db", "hasteward-toy-box")  # so that no sleep is spent on the Lease
    assert world.fences == "box-3,box-9"
    world.harm("hanging", "box-3")
    world.servers.stubborn.add("box-3")  # or the triage before the undo would find it awake
    return world


def test_an_undeterminable_member_is_checked_again(fenced: ToyWorld) -> None:
    clock = Waking(fenced, 3)

    result = run(fenced, clock)

    assert result.settled
    assert [target.member for target in result.treated] == ["box-3"]
    assert (fenced.unfinished, fenced.fences) == (False, "box-9")
    assert clock.slept == 6


def test_a_member_that_stays_undeterminable_is_refused_within_a_minute(fenced: ToyWorld) -> None:
    clock = Waking(fenced, 1000)

    with pytest.raises(Refused, match="cannot tell which member has the latest data"):
        run(fenced, clock)

    assert (fenced.unfinished, fenced.fences) == (False, "box-9")
    assert 58 <= clock.slept <= 62


def test_without_a_dead_run_there_is_no_wait() -> None:
    world = ToyWorld("hanging")
    clock = Waking(world, 1)

    with pytest.raises(Refused, match="cannot tell which member has the latest data"):
        run(world, clock)

    assert clock.slept == 0


class Lenient(ToyEngine):
    """Leaves a broken member alone until a certain time, as engines do with one that has just started."""

    until = 0.0

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        report = super().triage(context, cluster)
        if context.clock.monotonic() >= self.until:
            return report
        *others, last = report.assessments
        return replace(report, assessments=(*others, replace(last, remediation=Remediation.WAIT)))


def run_with_grace(world: ToyWorld, seconds: float) -> tuple[RepairResult, float]:
    """The result, and how long the run has waited."""
    toy, clock = Lenient(), Waking(world, 0)
    toy.until = clock.monotonic() + seconds
    world.engine = load_engine(toy)
    world.servers.hanging.clear()
    return run(world, clock), clock.slept


def test_the_run_that_has_started_a_member_waits_for_its_grace_and_heals_it(fenced: ToyWorld) -> None:
    result, waited = run_with_grace(fenced, 30)

    assert ([target.member for target in result.treated], result.well, waited) == (["box-3"], True, 30)


def test_a_member_that_is_still_recovering_after_a_minute_is_left_alone(fenced: ToyWorld) -> None:
    result, waited = run_with_grace(fenced, 3600)

    assert (result.treated, len(result.waiting), waited) == ((), 1, 60)
    assert not fenced.unfinished


def test_a_run_that_has_started_nobody_does_not_wait() -> None:
    result, waited = run_with_grace(ToyWorld("torn"), 30)

    assert (result.treated, len(result.waiting), waited) == ((), 1, 0)
