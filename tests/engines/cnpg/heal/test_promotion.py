"""A promotion makes one member's data the cluster's, without losing any member's commits.

Runs on the in-memory cluster of `promote_kit`, whose operator rewinds and fails over like the real one.
"""

from __future__ import annotations

import contextlib
import itertools
from dataclasses import replace
from types import MappingProxyType

import pytest
import sweeps

from hasteward import testing
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import Warned
from hasteward.domain.reading import Known
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.journal_finding import with_unfinished_repair
from hasteward.plugins import Engine
from hasteward.testing import HEALTHY
from hasteward_cnpg.analyse.promotion import highest_timeline
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.faults import FailNth, Killed, KillNth
from hasteward_testing.reporter import Approval

from tests.engines.cnpg.support import promote_kit
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at
from tests.engines.cnpg.support.heal_kit import PRIMARY, WithADump
from tests.engines.cnpg.support.promote_kit import STALE

PROMOTE = RepairRequest(promote=3)


@pytest.mark.timeout(900)
class TestPromotion(HealConformance):
    """The repair conformance tests, at a sample of the failure points."""

    engine = WithADump()
    repairs = MappingProxyType({"ahead": PROMOTE})
    stride = 97

    def world(self, state: str = HEALTHY) -> testing.World:
        return promote_kit.make(state)[1]


@pytest.mark.long
@pytest.mark.timeout(7200)
class TestPromotionAtLength(TestPromotion):
    """The same at more points. A former primary stays fenced after an undo, so it has its own test."""

    stride = max(7, sweeps.stride(40))


@pytest.fixture
def engine() -> Engine:
    return TestPromotion().addressed()


@pytest.mark.parametrize("state", ["ahead", "stopped", "cut off", "diverged"])
def test_the_members_follow_whose_data_was_chosen_and_no_commit_is_lost(state: str, engine: Engine) -> None:
    truth, world = promote_kit.make(state)
    content = truth.content()

    world.repair(engine, replace(PROMOTE, force=state == "diverged"))

    data = truth.volumes["pg-3"]["pgdata"]
    assert truth.named() == "pg-3"
    assert all(truth.streams(world.kubernetes, name) for name in ("pg-1", "pg-2"))
    assert truth.content() == content
    # No member knows a timeline above 3, but the archive has a timeline 4.
    assert data.timeline == 5
    assert truth.ran.index("tar") < truth.ran.index("branch") < truth.ran.index("rewind")


def test_a_primary_that_accepts_writes_is_not_stopped_to_be_promoted(engine: Engine) -> None:
    world = promote_kit.make("diverged")[1]

    with pytest.raises(Refused, match="pg-1 is the primary and accepts writes"):
        world.repair(engine, RepairRequest(promote=1, force=True))

    assert world.approval.plans == []


def test_whoever_is_given_up_is_captured_with_what_was_written_until_its_server_stopped(
    engine: Engine,
) -> None:
    truth, world = promote_kit.make("diverged")
    late = replace(PRIMARY, commits=PRIMARY.commits | {(2, 0x4FF0000)})
    truth.on_stop = lambda t: t.volumes["pg-1"].update(pgdata=late) if not truth.ran.count("tar") else None

    world.repair(engine, replace(PROMOTE, force=True))

    assert (2, 0x4FF0000) in truth.content()
    assert (2, 0x4FF0000) not in truth.volumes["pg-3"]["pgdata"].commits


def test_a_primary_that_writes_until_it_is_stopped_is_left_as_it_was(engine: Engine) -> None:
    """Without --force, the user has not agreed to discard these commits."""
    truth, world = promote_kit.make("ahead")
    before = world.picture(lease=False, versions=False, helpers=False)
    stale = truth.volumes["pg-1"]["pgdata"]
    late = replace(stale, end=stale.end + 0x1000, commits=stale.commits | {(3, stale.end + 0x500)})
    truth.on_stop = lambda t: t.volumes["pg-1"].update(pgdata=late) if truth.named() == "pg-1" else None

    with pytest.raises(Refused, match="pg-1 has commits that would be lost"):
        world.repair(engine, PROMOTE)

    truth.on_stop = lambda _truth: None
    assert truth.volumes["pg-1"]["pgdata"] == late
    assert (truth.named(), world.unfinished, world.helpers) == ("pg-1", False, [])
    after = world.picture(lease=False, versions=False, helpers=False)
    assert replace(after, content=before.content) == before


def killed(engine: Engine, state: str, after: str) -> testing.World:
    """A world in which a forced promotion was killed after a script."""
    truth, world = promote_kit.make(state)
    if state == "stopped":
        truth.volumes["pg-1"]["pgdata"] = replace(STALE, commits=STALE.commits | {(3, 0x4880000)})

    def kill(_call: str) -> None:
        if after in truth.ran:
            raise Killed

    world.on_call = kill
    with pytest.raises(Killed):
        world.repair(engine, replace(PROMOTE, force=True))
    world.next_run()
    return world


@pytest.mark.parametrize("after", ["branch", "rewind"])
def test_triage_names_the_command_for_a_killed_promotion(after: str, engine: Engine) -> None:
    """The advice must be the command that finishes the run, not a manual resume of reconciliation."""
    world = killed(engine, "ahead", after)

    first, *others = with_unfinished_repair(world.context(), world.triage(engine)).diagnoses

    assert (first.id, first.remedy) == ("repair-unfinished", "hasteward repair -e cnpg -c pg -n db")
    assert first.summary == "failover is off: a repair was interrupted"
    assert {one.remedy for one in others} == {""}


def test_triage_needs_no_right_to_read_the_journal(engine: Engine) -> None:
    world = killed(engine, "ahead", "branch")
    world.kubernetes.denied = {("get", "configmaps")}
    report = world.triage(engine)

    assert with_unfinished_repair(world.context(), report) == report


def test_undo_says_what_the_fence_of_a_former_primary_costs_and_names_the_whole_command(
    engine: Engine,
) -> None:
    world = killed(engine, "stopped", "branch")

    world.undo(engine)

    warnings = {one.code: one.text for one in world.reporter.events if isinstance(one, Warned)}
    assert warnings["undo.fenced"] == (
        "pg-3 stays fenced, because its server would follow the primary and lose data; meanwhile the"
        " operator may create no pod for the other replicas; promote it with:"
        " hasteward repair -e cnpg -c pg -n db --promote 3 --force"
    )


#: test every n-th failure point
STRIDE = 23


@pytest.mark.parametrize(
    ("state", "fault"),
    [
        ("stopped", FailNth),
        pytest.param("cut off", KillNth, marks=pytest.mark.long),
        ("named, but down", KillNth),
        *(pytest.param("diverged", fault, marks=pytest.mark.long) for fault in (FailNth, KillNth)),
    ],
)
def test_a_former_primary_keeps_its_commits_wherever_its_promotion_ends(
    state: str, fault: type[KillNth | FailNth], engine: Engine
) -> None:
    """The operator would rewind it as soon as its pod is recreated, so it stays fenced."""
    content = promote_kit.make(state)[0].content()
    number = 1 if state == "named, but down" else 3
    request = RepairRequest(promote=number, force=state not in {"stopped", "cut off"})
    for nth in itertools.count(1, STRIDE):
        truth, world = promote_kit.make(state)
        world.on_call = struck = fault(nth)
        with contextlib.suppress(Killed, HastewardError):
            world.repair(engine, request)
        if not struck.struck:
            break
        world.next_run()
        with contextlib.suppress(Refused):
            world.undo(engine)
        assert truth.content() == content, struck.struck
        world.repair(engine, request)
        assert (truth.named(), truth.content()) == (f"pg-{number}", content), struck.struck
        assert world.triage(engine).healthy, struck.struck
        assert (world.unfinished, world.helpers) == (False, []), struck.struck
    assert nth > 5 * STRIDE


@pytest.mark.parametrize(
    ("command", "down", "told"),
    [
        (
            "restore %f %p",
            (),
            "5; restore_command does not find it in the WAL archive, or cannot reach the archive",
        ),
        ("", (), "4; the WAL archive was not checked for it, because pg-1 has no restore_command"),
        (
            "restore %f %p",
            ("pg-1", "pg-2", "pg-3"),
            "4; the WAL archive was not checked for it, because no server answers",
        ),
    ],
    ids=["asked", "no command", "no server"],
)
def test_the_plan_says_how_far_the_archive_was_checked_for_the_new_timeline(
    engine: Engine, command: str, down: tuple[str, ...], told: str
) -> None:
    truth, world = promote_kit.make("ahead")
    truth.restore_command = command
    truth.crashing.update(down)
    truth.tick(world.kubernetes)
    world.approval = Approval(answer=False)

    world.repair(engine, PROMOTE)

    (step,) = [one.text for one in world.approval.plans[-1].steps if "start timeline" in one.text]
    assert step.partition("start timeline ")[2] == told


def test_the_timeline_of_a_server_that_has_lost_its_history_is_not_started_again() -> None:
    server = replace(primary_at(Lsn(9)), timeline=2, ancestors=None)
    member = MemberEvidence("pg-1", named=True, pod=Known(UP, "pods"), server=Known(server, "psql"))

    assert highest_timeline(Evidence(Known(cluster_of("pg-1"), "api"), Known(1, "api"), (member,))) == 2
