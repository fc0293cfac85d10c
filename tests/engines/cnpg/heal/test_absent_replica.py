"""The WAL that is kept for an absent replica has stopped the primary; on an in-memory cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

import pytest
import sweeps
from made_engines import made_engine

from hasteward import testing
from hasteward.cli.render.hints import hint_lines
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.reading import Known, Unread
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Remediation
from hasteward.pipelines.repair.rollback import undo
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PodRef
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Evidence, Slot, Trouble
from hasteward_cnpg.evidence.directory import NeedsDeepTriage
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.facts.relocation import FREE_BLOCKS
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES, STORAGE_CLASSES
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support import space_kit
from tests.engines.cnpg.support.evidence_kit import UP
from tests.engines.cnpg.support.heal_kit import CLUSTER, DIVERGED, REPLICA
from tests.engines.cnpg.support.space_kit import SEGMENT, FullTruth

ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "plan", "heal"}))
PLAIN, CHOSEN = RepairRequest(escrow=False), RepairRequest(3, force=True, escrow=False)
COMMAND = "hasteward repair -e cnpg -c pg -n db -i 3 --force"
LOST = "the WAL that pg-1 keeps for pg-3, which must be cloned afterwards"
LEFT_AT = replace(REPLICA, timeline=1, ancestors=(), end=0x1100000, commits=frozenset())


@dataclass
class Absence(FullTruth):
    """pg-3 went down in the first segment. `copies` are the slots on pg-2."""

    copies: set[str] = field(default_factory=lambda: {"_cnpg_pg_3", "mine"})

    def __post_init__(self) -> None:
        super().__post_init__()
        self.volumes["pg-3"]["pgdata"] = LEFT_AT
        self.crashing.add("pg-3")

    def run(self, api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        if pod.name == "pg-2" and "pg_drop_replication_slot" in argv[-1]:
            self.copies.discard(argv[-1].split("'")[1])
            return Result()
        if pod.name == "pg-2" and {FREE_BLOCKS, "CHECKPOINT"} & set(argv):
            return Result(b"999999\n")
        return super().run(api, pod, argv)

    def _recover(self, words: list[str]) -> Result:
        done = super()._recover(words)
        self.volumes["pg-3"]["pgdata"] = replace(LEFT_AT, whole=1 in self.segments)
        return done


def make(*, grows: bool = False, **state: Any) -> tuple[Absence, testing.World]:
    truth = Absence(**state)
    world = space_kit.make(truth)[1]
    api = world.kubernetes
    api.add(STORAGE_CLASSES, {"metadata": {"name": "local", "namespace": ""}, "allowVolumeExpansion": grows})
    for name in truth.volumes:
        api.objects[PERSISTENT_VOLUME_CLAIMS.title, "db", name]["spec"] = {"storageClassName": "local"}
    return truth, world


def kill_when(world: testing.World, now: Callable[[], bool]) -> None:
    def die(name: str) -> None:
        if now():
            raise testing.Killed(name)

    world.on_call = die
    with pytest.raises(testing.Killed):
        world.repair(ENGINE, CHOSEN)
    world.next_run()


def changed(evidence: Evidence, name: str, **facts: Any) -> Evidence:
    members = tuple(replace(one, **facts) if one.name == name else one for one in evidence.members)
    return replace(evidence, members=members)


@pytest.mark.parametrize(
    ("slots", "cause"),
    [
        ({"_cnpg_pg_3": 1}, "replication slot _cnpg_pg_3 retains 63 MiB of WAL"),
        ({}, "64 MiB of WAL is kept for pg-3"),
    ],
    ids=["by its slot", "its slot is gone"],
)
def test_the_choice_is_named_and_leads_to_a_healthy_cluster(slots: dict[str, int], cause: str) -> None:
    truth, world = make(slots={"_cnpg_pg_2": 1, "mine": 4} | slots)
    with pytest.raises(Refused) as caught:
        world.repair(ENGINE, replace(PLAIN, force=True))
    assert caught.value.message == (
        f"pg-1 cannot start, because its volume is full, and its storage class cannot enlarge it; {cause}"
    )
    assert hint_lines(caught.value.hint) == [("hint", f"give up {LOST}"), ("next", COMMAND)]
    assert world.triage(ENGINE, Depth.DEEP).diagnoses[0].remedy == caught.value.hint

    after = world.repair(ENGINE, CHOSEN).after

    assert world.approval.plans[-1].gives_up == (LOST,)
    assert (truth.segments, truth.slots, truth.copies) == ([4, 5], {"_cnpg_pg_2": 5, "mine": 4}, {"mine"})
    assert after is not None
    assert after.diagnoses[0].remedy == "hasteward repair -e cnpg -c pg -n db"
    cloned = world.repair(ENGINE, PLAIN)
    assert [(one.member, one.remediation) for one in cloned.treated] == [("pg-3", Remediation.RESEED)]
    assert cloned.well


def test_a_volume_that_may_grow_is_the_first_choice() -> None:
    lines = hint_lines(make(grows=True)[1].triage(ENGINE, Depth.DEEP).diagnoses[0].remedy)

    assert [(kind, text.split()[:3]) for kind, text in lines] == [
        ("hint", ["either", "enlarge", "the"]),
        ("next", ["kubectl", "patch", "pvc"]),
        ("hint", ["or", "give", "up"]),
        ("next", ["hasteward", "repair", "-e"]),
    ]


def test_a_slot_that_points_to_removed_wal_retains_no_more_than_there_is() -> None:
    primary = make(segments=[3, 4, 5], size=3)[1].triage(ENGINE, Depth.DEEP).assessments[0]

    assert primary.reason.endswith("; replication slot _cnpg_pg_3 retains 48 MiB of WAL")


def test_no_replica_is_given_up_if_the_slot_of_a_user_retains_the_same_wal() -> None:
    truth, world = make(slots={"_cnpg_pg_2": 1, "_cnpg_pg_3": 1, "mine": 1})

    for request in (CHOSEN, PLAIN):
        with pytest.raises(Refused) as caught:
            world.repair(ENGINE, request)
        assert "kubectl patch" not in caught.value.hint
    assert "move_out" not in truth.ran


def test_the_slot_of_a_former_member_needs_no_choice() -> None:
    truth, world = space_kit.make(FullTruth(slots={"_cnpg_pg_2": 1, "_cnpg_pg_3": 1, "_cnpg_pg_14": 1}))

    assert world.repair(ENGINE, PLAIN).well
    assert truth.segments == [5]


@pytest.mark.parametrize(("waiting", "left"), [({4}, [4, 5]), ({1, 2, 3, 4}, [5])])
def test_wal_that_is_not_archived_stays_or_is_saved_first(waiting: set[int], left: list[int]) -> None:
    truth, world = make(unarchived=frozenset(waiting))
    archive = {"barmanObjectStore": {"destinationPath": "s3://backups"}}
    world.kubernetes.objects[CLUSTERS.title, "db", "pg"]["spec"]["backup"] = archive

    world.repair(ENGINE, replace(CHOSEN, escrow=True))

    gap = not waiting <= set(left)
    assert (truth.segments, "save" in truth.ran[: truth.ran.index("recover")]) == (left, gap)
    assert len(world.approval.plans[-1].gives_up) == 1 + gap


def test_a_replica_that_cannot_be_read_is_given_up_only_if_nothing_else_is_in_doubt() -> None:
    evidence = make()[1].triage(ENGINE, Depth.DEEP).evidence_as(Evidence)
    away = changed(evidence, "pg-3", files=Unread("its node is gone"), comparisons=())
    standby = away.members[1].server
    assert isinstance(away.cluster, Known)
    assert isinstance(standby, Known)
    doubts = [
        changed(away, "pg-1", full=("tablespaces fast",)),
        changed(away, "pg-1", files=Unread("a time-out")),
        changed(away, "pg-3", files=NeedsDeepTriage("--deep reads its files through a helper pod")),
        changed(away, "pg-3", pod=Known(UP, "pods")),
        changed(away, "pg-2", server=Unread("a time-out")),
        changed(away, "pg-2", comparisons=()),
        changed(away, "pg-2", server=Known(replace(standby.value, in_recovery=False), "psql")),
        replace(away, cluster=Known(replace(away.cluster.value, target_primary="pg-3"), "the Cluster")),
        replace(away, inventory=Unread("a time-out")),
    ]

    forced = report(CLUSTER, away).forced_relief
    assert forced is not None
    assert forced.replicas == ("pg-3",)
    assert [report(CLUSTER, one).forced_relief for one in doubts] == [None] * len(doubts)


def test_a_replica_with_commits_of_its_own_is_not_given_up_for_space() -> None:
    truth, world = make()
    truth.volumes["pg-3"]["pgdata"] = DIVERGED

    assert world.triage(ENGINE, Depth.DEEP).forced_relief is None


def test_a_primary_that_does_not_start_afterwards_leaves_no_paused_operator() -> None:
    truth, world = make(hanging={"pg-1"})

    assert not world.repair(ENGINE, CHOSEN).well

    assert (truth.annotations(world.kubernetes), world.unfinished) == ({FENCED_INSTANCES: '["pg-9"]'}, False)


def test_triage_leads_a_standby_out_that_has_kept_its_copy() -> None:
    _, world = make()
    world.repair(ENGINE, CHOSEN)
    evidence = world.triage(ENGINE, Depth.DEEP).evidence_as(Evidence)
    standby = evidence.members[1].server
    assert isinstance(standby, Known)
    copy = Slot("_cnpg_pg_3", "physical", active=False, restart=Lsn(SEGMENT), database="", wal_status="")
    stuck = changed(
        evidence,
        "pg-2",
        server=Known(replace(standby.value, slots=(copy,)), "psql"),
        volumes=(VolumeFacts("storage", 5 * SEGMENT, 0),),
    )
    full = {"full": ("storage",), "fixed": frozenset({"storage"}), "troubles": frozenset({Trouble.DISK_FULL})}

    remedies = {one.id: one.remedy for one in report(CLUSTER, changed(stuck, "pg-3", **full)).diagnoses}

    assert remedies["cnpg-slot-fills-volume"] == (
        "kubectl exec -n db pg-2 -c postgres -- psql -U postgres"
        " -c \"SELECT pg_drop_replication_slot('_cnpg_pg_3')\""
    )
    assert remedies["cnpg-disk-full"].endswith(": hasteward repair -e cnpg -c pg -n db -i 3")


def test_undo_keeps_the_slot_and_is_refused_once_that_is_dropped() -> None:
    truth, world = make()
    kill_when(world, lambda: truth.moved)
    undo(ENGINE, world.context(), world.cluster)
    assert (truth.segments, truth.slots["_cnpg_pg_3"]) == ([1, 2, 3, 4, 5], 1)

    world.next_run()
    kill_when(world, lambda: "recover" in truth.ran)
    with pytest.raises(Refused, match="cannot undo any more"):
        undo(ENGINE, world.context(), world.cluster)
    assert world.repair(ENGINE, PLAIN).well
    assert truth.copies == {"mine"}


@pytest.mark.parametrize("answers", [True, False])
def test_a_primary_that_a_person_has_started_meanwhile_is_not_fenced_again(answers: bool) -> None:
    truth, world = make()
    api = world.kubernetes
    kill_when(world, lambda: truth.moved)
    truth.moved, truth.size, truth.hanging = False, 10, set() if answers else {"pg-1"}
    truth.annotations(api)[FENCED_INSTANCES] = "[]"
    truth.tick(api)
    fences: set[str] = set()
    world.on_call = lambda _name: fences.add(truth.annotations(api)[FENCED_INSTANCES])

    with contextlib.nullcontext() if answers else pytest.raises(HastewardError, match="may be serving"):
        undo(ENGINE, world.context(), world.cluster)

    assert (fences, world.unfinished) == ({"[]"}, not answers)


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_killed_anywhere_the_same_command_goes_on() -> None:
    calls: list[str] = []
    _, world = make()
    world.on_call = calls.append
    world.repair(ENGINE, CHOSEN)
    for at in range(0, len(calls), sweeps.stride(7)):
        truth, world = make()
        kill_when(world, (number >= at for number in range(10**6)).__next__)
        world.repair(ENGINE, CHOSEN)
        assert world.repair(ENGINE, PLAIN).well, at
        assert (truth.segments, truth.copies, truth.moved) == ([5], {"mine"}, False), at
        assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: '["pg-9"]'}, at
