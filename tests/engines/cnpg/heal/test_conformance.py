"""The repair conformance tests for cnpg, on an in-memory cluster."""

from __future__ import annotations

import contextlib
import itertools
from dataclasses import replace
from types import MappingProxyType

import pytest
import sweeps

from hasteward import testing
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Warned
from hasteward.domain.repair import Record, RepairRequest
from hasteward.pipelines.common.journal import load_journal
from hasteward.testing import HEALTHY
from hasteward_cnpg.plugin import plugin
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.conformance.stop import StopConformance
from hasteward_testing.conformance.triage import TriageConformance
from hasteward_testing.faults import FailNth, Killed, KillNth
from hasteward_testing.streams import Loss, StreamFault

from tests.engines.cnpg.support import heal_kit
from tests.engines.cnpg.support.heal_kit import WithADump

#: These repairs lose no data, so they need no backup first.
UNSAVED = RepairRequest(escrow=False)


@pytest.mark.timeout(600)
class TestCnpg(TriageConformance, HealConformance):
    """The fast cases: a restart has few acts."""

    engine = plugin
    states = tuple(heal_kit.SICK)
    repairs = MappingProxyType({"down": UNSAVED})
    stride = 5

    def world(self, state: str = HEALTHY) -> testing.World:
        return heal_kit.make(state)[1]


@pytest.mark.long
@pytest.mark.timeout(1800)
class TestEveryPlace(TestCnpg):
    """The same tests at more failure points."""

    stride = sweeps.stride(3)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestRepairsAtLength(HealConformance):
    """Repairs with many acts, which have thousands of points at which to fail or be killed."""

    engine = plugin
    repairs = MappingProxyType(
        dict.fromkeys(("stuck", "stuck, no room", "stray", "stray that cannot be rewound", "empty"), UNSAVED)
    )
    world = TestCnpg.world
    stride = sweeps.stride(60)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestStopsAtLength(StopConformance):
    """A hung server makes fencing wait for a minute, so there are many calls."""

    engine = plugin
    hangs = ("hanging",)
    world = TestCnpg.world
    stride = sweeps.stride(20)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestTwoMembersAtLength(HealConformance):
    """Two repairs in one run, which has more failure points than all other cases together."""

    engine = plugin
    repairs = MappingProxyType(dict.fromkeys(("two", "both down"), UNSAVED))
    world = TestCnpg.world
    stride = sweeps.stride(70)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestCapturesAtLength(HealConformance):
    """A discarded branch is saved and proven, wherever the run fails or is killed."""

    engine = WithADump()
    repairs = MappingProxyType({"diverged": RepairRequest(instance=3, force=True)})
    world = TestCnpg.world
    stride = sweeps.stride(40)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestNewVolumesAtLength(HealConformance):
    """A replica that the operator has fenced as diverged loses its claims, with or without a capture."""

    engine = WithADump()
    repairs = MappingProxyType(
        {
            "stray, fenced by the operator": UNSAVED,
            "diverged, fenced by the operator": RepairRequest(instance=3, force=True),
        }
    )
    world = TestCnpg.world
    stride = sweeps.stride(40)


#: The sweep below tests every n-th point; `TestTwoMembersAtLength` covers the rest.
STRIDE = 9


def test_two_members_in_one_run_are_ended_by_one_command_wherever_it_is_killed() -> None:
    """The operator recreates the first pod only after the second is repaired; the journal records
    the wait.
    """
    engine = TestCnpg().addressed()
    before = heal_kit.make("both down")[1].content()
    points = waited = 0
    for nth in itertools.count(1, STRIDE):
        world = heal_kit.make("both down")[1]
        world.on_call = fault = KillNth(nth)
        with contextlib.suppress(Killed):
            world.repair(engine, UNSAVED)
        if not fault.struck:
            break
        points += 1
        world.next_run()
        waited += any(record.postponed for record in _records(world))
        world.repair(engine, UNSAVED)
        assert world.triage(engine).healthy, fault.struck
        left = (world.unfinished, world.helpers, world.residue())
        assert (left, world.content()) == ((False, [], {}), before), fault.struck
    print(f"{points} points, {waited} of them with something put off")
    assert waited > 1


@pytest.mark.long
def test_two_members_in_one_run_are_not_changed_in_silence_wherever_a_call_fails() -> None:
    """The operator creates no pod while another member is down; the run names the member and the command."""
    engine = TestCnpg().addressed()
    before = _essence(heal_kit.make("two")[1])
    for nth in itertools.count(1, STRIDE):
        world = heal_kit.make("two")[1]
        world.on_call = fault = FailNth(nth)
        with contextlib.suppress(HastewardError):
            world.repair(engine, UNSAVED)
        if not fault.struck:
            break
        world.next_run()
        # If the WAL could not be read, a restart is tried first and reported as ineffective.
        if {"undo.pod_waits", "heal.not_streaming"} & set(world.reporter.warnings()):
            world.repair(engine, UNSAVED)
            assert world.triage(engine).healthy, fault.struck
        else:
            assert world.unfinished or world.triage(engine).healthy or _essence(world) == before, fault.struck
    assert nth > STRIDE  # at least one fault was injected


def test_a_pod_that_is_not_made_again_after_all_was_taken_back_is_named_with_the_command() -> None:
    """Only pg-2 is repaired, and the operator waits for pg-3."""
    truth, world = heal_kit.make("two")
    world.on_call = FailNth(4, match="create pods")  # after the reader pod, the dry run and the trial

    with pytest.raises(HastewardError):
        world.repair(TestCnpg().addressed(), replace(UNSAVED, instance=2))

    assert truth.serves(world.kubernetes, "pg-2") is False
    (told,) = [one for one in world.reporter.events if getattr(one, "code", "") == "undo.pod_waits"]
    assert isinstance(told, Warned)
    assert told.text == (
        "the operator does not create pod pg-2 until the other members run:"
        " hasteward repair -e cnpg -c pg -n db"
    )


def _essence(world: testing.World) -> testing.Picture:
    return world.picture(lease=False, versions=False, helpers=False)


def _records(world: testing.World) -> tuple[Record, ...]:
    journal = load_journal(world.context(), world.cluster)
    return () if journal is None else journal.records


def test_a_branch_that_is_given_up_is_captured_after_its_last_commit_and_before_it_is_overwritten() -> None:
    truth, world = heal_kit.make("diverged")
    late = replace(heal_kit.DIVERGED, commits=heal_kit.DIVERGED.commits | {(3, 0x4890000)})
    truth.on_stop = lambda t: t.volumes["pg-3"].update(pgdata=late)
    engine = TestCapturesAtLength().addressed()

    world.repair(engine, RepairRequest(instance=3, force=True))

    store = world.repository
    (saved,) = [one for one in store.listed if one.path == "db/pg/3-pgdata.tar"]
    assert repr(sorted(late.commits)).encode() in store.files[saved.id]
    assert truth.ran.index("tar") < truth.ran.index("rewind")
    assert saved.id in {entry.snapshot.id for entry in world.proven()}


def test_a_capture_that_fails_gives_nothing_up() -> None:
    truth, world = heal_kit.make("diverged")
    world.kubernetes.faults.append(StreamFault(Loss.CUT, 9, match="exec tar"))
    engine = TestCapturesAtLength().addressed()

    with pytest.raises(HastewardError):
        world.repair(engine, RepairRequest(instance=3, force=True))

    assert "rewind" not in truth.ran
    assert truth.volumes["pg-3"] == {"pgdata": heal_kit.DIVERGED}
    assert (world.unfinished, world.helpers, world.reporter.warnings()[-1]) == (True, [], "undo.held")
