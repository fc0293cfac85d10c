"""A primary that crashed on a full volume gets free space without data loss; on an in-memory cluster."""

from __future__ import annotations

from types import MappingProxyType
from typing import Any

import pytest
import sweeps
from made_engines import made_engine

from hasteward import testing
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Remediation
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.cnpg.support import space_kit
from tests.engines.cnpg.support.space_kit import FullTruth, make

ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "plan", "heal"}))
UNSAVED = RepairRequest(escrow=False)


def annotations(world: testing.World) -> dict[str, str]:
    found: dict[str, str] = world.kubernetes.objects[CLUSTERS.title, "db", "pg"]["metadata"]["annotations"]
    return found


def test_the_primary_gets_space_from_wal_that_nobody_needs_and_serves_again() -> None:
    truth, world = make()
    pod = world.kubernetes.objects[PODS.title, "db", "pg-1"]["metadata"]["uid"]

    result = world.repair(ENGINE, UNSAVED)

    assert [(one.member, one.remediation) for one in result.treated] == [("pg-1", Remediation.RELIEF)]
    assert [name for name in truth.ran if name in {"move_out", "recover", "move_back"}] == [
        "move_out",
        "recover",
        "move_back",
    ]
    assert truth.segments == [5]
    assert world.triage(ENGINE).healthy
    assert annotations(world) == {FENCED_INSTANCES: '["pg-9"]'}
    claims = [key[2] for key in world.kubernetes.objects if key[0] == PERSISTENT_VOLUME_CLAIMS.title]
    assert claims == ["pg-1", "pg-2", "pg-3"]
    # a new pod would have meant a failover
    assert world.kubernetes.objects[PODS.title, "db", "pg-1"]["metadata"]["uid"] == pod


LEFT: dict[str, tuple[dict[str, Any], str]] = {
    "a consumer that is away needs it": (
        {"slots": {"_cnpg_pg_2": 1, "_cnpg_pg_3": 1, "dbz": 1}, "logical": frozenset({"dbz"})},
        "replication slot dbz retains",
    ),
    "nothing is old": ({"segments": [5], "size": 1}, "a checkpoint frees too little of its 16 MiB of WAL"),
}


def _archived(world: testing.World) -> None:
    body = world.kubernetes.objects[CLUSTERS.title, "db", "pg"]
    archive = {"barmanObjectStore": {"destinationPath": "s3://backups"}}
    world.kubernetes.add(CLUSTERS, body | {"spec": body["spec"] | {"backup": archive}})


@pytest.mark.parametrize("name", LEFT)
def test_needed_wal_stays_and_the_refusal_names_its_consumer_and_a_larger_volume(name: str) -> None:
    state, reason = LEFT[name]
    truth, world = make(FullTruth(**state))
    before = world.essence()

    with pytest.raises(Refused) as caught:
        world.repair(ENGINE, UNSAVED)

    assert caught.value.code == "plan.no_primary"
    assert "its volume is full: enlarge spec.storage.size of the Cluster" in caught.value.message
    assert reason in caught.value.message
    claim, declared = caught.value.hint.splitlines()
    assert claim.startswith("kubectl patch pvc pg-1 -n db ")
    assert declared == (
        "kubectl patch clusters.postgresql.cnpg.io pg -n db --type merge"
        """ -p '{"spec":{"storage":{"size":"160Mi"}}}'"""
    )
    assert world.essence() == before
    assert "move_out" not in truth.ran


@pytest.mark.parametrize(
    ("restart", "helps", "held"),
    [
        (1, ": enlarge spec.storage.size of the Cluster", 64),
        (3, ", and its next checkpoint frees 32 MiB of WAL that is no longer needed", 32),
    ],
)
def test_triage_names_the_slot_that_retains_the_wal_of_a_stopped_primary(
    restart: int, helps: str, held: int
) -> None:
    slots = {"_cnpg_pg_2": 1, "_cnpg_pg_3": 1, "dbz": restart}
    _, world = make(FullTruth(slots=slots, logical=frozenset({"dbz"})))

    first = world.triage(ENGINE, Depth.DEEP).diagnoses[0]

    reason = f"its volume is full{helps}; replication slot dbz retains {held} MiB of WAL"
    assert (first.id, first.evidence[1:]) == ("cnpg-disk-full", (reason,))


def test_wal_that_the_archive_lacks_is_saved_first_and_the_gap_is_named() -> None:
    """An archive that fails is the usual reason for a volume full of WAL."""
    truth, world = make(FullTruth(unarchived=frozenset({1, 2, 3, 4})))
    _archived(world)
    report = world.triage(ENGINE, Depth.DEEP)

    result = world.repair(ENGINE, RepairRequest())

    still_needed = "64 MiB of WAL, of which the archive still needs 64 MiB"
    assert report.diagnoses[0].evidence[1] == (
        f"its volume is full, and a repair can remove {still_needed}: it saves that in the repository first,"
        " but the archive gets a gap"
    )
    assert any(step.text.endswith(still_needed) for step in world.approval.plans[-1].steps)
    assert [one.member for one in result.treated] == ["pg-1"]
    assert truth.ran.index("save") < truth.ran.index("recover")
    assert "db/pg/1-wal.tar" in {snapshot.path for snapshot in world.repository.listed}
    (gap,) = world.approval.plans[-1].gives_up
    assert gap.startswith("the unbroken WAL archive from 000000020000000000000001 on (")
    assert "hasteward backup -e cnpg -c pg -n db --method native" in gap
    assert truth.segments == [5]
    assert world.triage(ENGINE).healthy


def test_archived_wal_goes_first_and_then_the_archive_gets_no_gap() -> None:
    truth, world = make(FullTruth(unarchived=frozenset({4})))
    _archived(world)

    world.repair(ENGINE, UNSAVED)

    assert truth.segments == [4, 5]
    assert world.approval.plans[-1].gives_up == ()


def test_a_primary_that_still_runs_gets_space_without_an_interruption() -> None:
    """Its archive has failed for days: the segments are saved, then marked as archived."""
    truth, world = make(FullTruth(running=True, keep="16\n", unarchived=frozenset({1, 2, 3, 4})))
    _archived(world)
    pods = {
        key: body["metadata"]["uid"] for key, body in world.kubernetes.objects.items() if key[0] == PODS.title
    }

    result = world.repair(ENGINE, RepairRequest())

    assert [(one.member, one.remediation) for one in result.treated] == [("pg-1", Remediation.RELIEF)]
    done = [name for name in truth.ran if name in {"save", "mark", "checkpoint", "move_out", "recover"}]
    assert done == ["save", "mark", "checkpoint"]
    assert truth.segments == [4, 5]
    (gap,) = world.approval.plans[-1].gives_up
    assert gap.startswith("the unbroken WAL archive from 000000020000000000000001 on (")
    assert world.triage(ENGINE).healthy
    for key in filter(lambda key: key[0] == PODS.title, pods):
        assert world.kubernetes.objects[key]["metadata"]["uid"] == pods[key]


def test_no_gap_is_made_for_wal_that_the_server_keeps_anyway() -> None:
    """wal_keep_size retains it, so saving and marking it would free nothing."""
    truth, world = make(FullTruth(running=True, keep="512\n", unarchived=frozenset({1, 2, 3, 4})))
    _archived(world)
    before = world.essence()

    result = world.repair(ENGINE, RepairRequest())

    assert (result.treated, truth.segments) == ((), [1, 2, 3, 4, 5])
    assert "its volume is full: enlarge spec.storage.size" in " ".join(result.skipped)
    assert world.essence() == before


def test_without_a_repository_no_gap_is_made_and_the_cluster_is_as_before() -> None:
    truth, world = make(FullTruth(unarchived=frozenset({1, 2, 3, 4})))
    _archived(world)
    before = world.essence()

    with pytest.raises(HastewardError) as caught:
        repair(ENGINE, world.context(), world.cluster, None, UNSAVED)

    assert "omit --no-escrow" in caught.value.hint
    assert (truth.segments, world.essence()) == ([1, 2, 3, 4, 5], before)


def test_the_wal_stays_on_its_temporary_volume_until_it_fits_again() -> None:
    """The volume filled up while the WAL was moved away; the run says how to continue, and nothing
    is lost.
    """
    truth, world = make()
    recover = truth._recover

    def recover_and_fill(words: list[str]) -> Any:
        answer = recover(words)
        truth.size = 0
        return answer

    truth._recover = recover_and_fill  # type: ignore[method-assign]
    with pytest.raises(HastewardError) as caught:
        world.repair(ENGINE, UNSAVED)

    assert "pg-1" in caught.value.message
    assert (truth.moved, truth.segments, world.unfinished) == (True, [5], True)
    truth.size = 5
    world.next_run()
    world.repair(ENGINE, UNSAVED)
    assert world.triage(ENGINE).healthy


def killed_with_less_room(truth: FullTruth, request: RepairRequest) -> testing.World:
    """A run was killed after it moved the WAL, which no longer fits on its volume."""
    _, world = make(truth)
    _archived(world)

    def die(name: str) -> None:
        if truth.moved:
            raise testing.Killed(name)

    world.on_call = die
    with pytest.raises(testing.Killed):
        world.repair(ENGINE, request)
    world.next_run()
    truth.size = 4
    return world


def test_wal_that_does_not_fit_back_after_a_kill_is_made_smaller_first() -> None:
    truth = FullTruth()
    world = killed_with_less_room(truth, UNSAVED)

    undo(ENGINE, world.context(), world.cluster)

    assert (truth.moved, truth.segments, world.unfinished) == (False, [5], False)


def test_it_is_never_made_smaller_by_wal_that_is_neither_archived_nor_saved() -> None:
    truth = FullTruth(unarchived=frozenset(range(1, 6)))
    world = killed_with_less_room(truth, RepairRequest())

    with pytest.raises(HastewardError, match="no repository was given") as caught:
        undo(ENGINE, world.context(), world.cluster)
    assert caught.value.hint.startswith("kubectl edit pvc pg-1 -n db\n")
    assert (truth.segments, world.unfinished) == ([1, 2, 3, 4, 5], True)

    world.next_run()
    assert world.repair(ENGINE, RepairRequest()).well
    assert truth.ran.index("save") < truth.ran.index("recover")


def test_without_the_right_to_a_temporary_volume_nothing_is_changed() -> None:
    """The roles of earlier versions do not have it, and are enough for every other repair."""
    _, world = make()
    world.kubernetes.denied = {("create", PERSISTENT_VOLUME_CLAIMS.plural)}
    before = world.essence()

    with pytest.raises(HastewardError) as caught:
        world.repair(ENGINE, UNSAVED)

    assert caught.value.code == "permission.missing"
    assert world.essence() == before


def test_nobody_gets_space_by_a_primary_that_was_fenced_or_replaced_meanwhile() -> None:
    _, world = make()
    world.kubernetes.add(
        CLUSTERS,
        (body := world.kubernetes.objects[CLUSTERS.title, "db", "pg"])
        | {"metadata": body["metadata"] | {"annotations": {FENCED_INSTANCES: '["pg-1"]'}}},
    )
    before = world.essence()

    with pytest.raises(Refused) as caught:
        world.repair(ENGINE, UNSAVED)

    assert caught.value.code == "plan.fenced"
    assert world.essence() == before


#: the states of the tests below
FULL = {
    testing.HEALTHY: lambda: FullTruth(segments=[5]),
    "stopped": FullTruth,
    "running": lambda: FullTruth(running=True, keep="16\n"),
    "its archive fails": lambda: FullTruth(running=True, keep="16\n", unarchived=frozenset({1, 2, 3, 4})),
}


@pytest.mark.timeout(600)
class TestInterrupted(HealConformance):
    """Killed or failing at every n-th call."""

    engine = plugin
    repairs = MappingProxyType({"stopped": UNSAVED, "running": UNSAVED, "its archive fails": RepairRequest()})
    stride = 97

    def world(self, state: str = testing.HEALTHY) -> testing.World:
        world = space_kit.make(FULL[state]())[1]
        if "archive" in state:
            _archived(world)
        return world


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestInterruptedAnywhere(TestInterrupted):
    """The same tests at more failure points."""

    stride = sweeps.stride(40)
