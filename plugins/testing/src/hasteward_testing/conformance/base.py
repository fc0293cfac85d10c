"""The base class of the conformance tests, and the sweeps that inject every failure."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Any

import pytest

from hasteward import plugins
from hasteward.domain.capability import Capability, Unsupported
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.option import Value
from hasteward.domain.plan import Plan
from hasteward.plugins import Engine, Plugins
from hasteward_kit.contract import EngineSpec
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.faults import FAILURES, FailNth, Killed, KillNth
from hasteward_testing.reporter import Approval
from hasteward_testing.streams import Loss, StreamFault
from hasteward_testing.world import World

#: the state without any fault
HEALTHY = "healthy"
#: positions at which streams are broken: at the start, within short data, in its trailer, and later
_BREAK_POSITIONS = (0, 9, 60, 700)


@dataclass(frozen=True, slots=True)
class Attempt:
    """One run with one injected fault: its world, and its error or result."""

    fault: str
    world: World
    error: BaseException | None = None
    result: Any = None

    @property
    def wrong_end(self) -> str:
        """What is wrong with the way the run ended; "" if it succeeded, or failed with a proper error."""
        match self.error:
            case None | Killed():
                return ""
            case HastewardError() as error if error.exit_code is not ExitCode.OK and error.message:
                return ""
            case error:
                return f"{self.fault}: it ended with {type(error).__name__}: {error}"


class Conformance:
    """Define `engine` and `world()`; the subclasses contain the tests."""

    #: the engine's plugin object
    engine: EngineSpec
    #: names of unhealthy states that `world` can create; triage must not call them healthy
    states: tuple[str, ...] = ()
    #: the engine's options for the test of `layout`, over their defaults; other hooks get `World.options`
    options: Mapping[str, Value] = MappingProxyType({})
    #: with N, the sweeps inject a failure only into every Nth possible place
    stride: int = 1

    def world(self, state: str = HEALTHY) -> World:
        """Create a `World` in this state. Called many times; the worlds must not share anything."""
        raise NotImplementedError(f"{type(self).__name__}.world() must make a World")

    def loaded(self) -> Plugins:
        """Load the engine as core does."""
        return plugins.load([FakeEntryPoint(self.engine.info().name, self.engine)])

    def addressed(self, *wanted: Capability) -> Engine:
        """Load the engine and return it. Skips the test if it lacks one of the `wanted` capabilities."""
        return offering(self.loaded().engine(self.engine.info().name), *wanted)


def offering(engine: Engine, *wanted: Capability) -> Engine:
    """Return `engine` if it has all `wanted` capabilities; otherwise skip the test with its reason."""
    for capability in wanted:
        match engine.info.capability(capability):
            case Unsupported(reason):
                pytest.skip(f"{engine.info.name} does not {capability}: {reason}")
            case _:
                engine.require(capability)
    return engine


Make = Callable[[], World]
Act = Callable[[World], Any]


def real_plans(world: World, act: Act) -> list[Plan]:
    """Repeat the dry run that `world` has just had as a real run, and return the plans that it shows.

    Another world would not do: a real server has another port there, and its dump may have another size.
    """
    world.repeat_run()
    world.approval = Approval(answer=True)
    act(world)
    return world.approval.plans


def attempt(world: World, act: Act, fault: str) -> Attempt:
    """Run `act` on the world, and record its result or error. `fault` describes what was injected."""
    try:
        result = act(world)
    except (Exception, Killed) as error:  # noqa: BLE001  an engine can raise anything
        return Attempt(fault, world, error)
    return Attempt(fault, world, result=result)


def failed_calls(make: Make, act: Act, stride: int = 1) -> Iterator[Attempt]:
    """Yield one attempt of `act` for each call that it makes and each way in which that call can fail.

    Every attempt gets a new world from `make`. With `stride` N, only every Nth call fails.
    """
    for kind, failure in FAILURES.items():
        for nth in itertools.count(1, stride):
            world = make()
            world.on_call = fault = FailNth(nth, failure)
            done = attempt(world, act, "")
            if not fault.struck:
                break
            yield replace(done, fault=f"{kind} at call {nth} ({fault.struck})")


def lost_streams(make: Make, act: Act, stride: int = 1) -> Iterator[Attempt]:
    """Yield one attempt of `act` for each of its execs, each kind of stream loss, and each position.

    Every attempt gets a new world from `make`. A first run without a fault counts the execs. With `stride` N,
    only every Nth combination is tried.
    """
    world = make()
    setup_execs = world.streams.execs
    act(world)
    losses = []
    for loss in Loss:
        positions = (0,) if loss is Loss.EXIT else _BREAK_POSITIONS
        losses += [(loss, position) for position in positions]
    combinations = itertools.product(range(setup_execs + 1, world.streams.execs + 1), losses)
    for nth, (loss, position) in itertools.islice(combinations, 0, None, stride):
        world = make()
        world.streams.faults.append(StreamFault(loss, position, nth=nth))
        yield attempt(world, act, f"{loss} at byte {position} of exec {nth - setup_execs}")


def kills(make: Make, act: Act, stride: int = 1) -> Iterator[Attempt]:
    """Yield one attempt of `act` for each call that it makes, with our process killed before that call.

    Every attempt gets a new world from `make`. With `stride` N, only every Nth call is tried.
    """
    for nth in itertools.count(1, stride):
        world = make()
        world.on_call = fault = KillNth(nth)
        done = attempt(world, act, "")
        if not fault.struck:
            return
        yield replace(done, fault=f"killed before call {nth} ({fault.struck})")


def everything(make: Make, act: Act, stride: int = 1) -> Iterator[Attempt]:
    """Yield the attempts of `act` with every failed call, every lost stream and every kill.

    Every attempt gets a new world from `make`. With `stride` N, only every Nth fault is tried.
    """
    yield from failed_calls(make, act, stride)
    yield from lost_streams(make, act, stride)
    yield from kills(make, act, stride)
