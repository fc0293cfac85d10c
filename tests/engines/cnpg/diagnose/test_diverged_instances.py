"""From 1.31 on, CloudNativePG keeps a diverged replica fenced until its PVC is replaced."""

from __future__ import annotations

import pytest

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    HastewardError,
    PermissionDenied,
    Refused,
    RepairRequest,
    testing,
)
from hasteward.pipelines.repair.advice import with_advice
from hasteward.pipelines.repair.unpause import unpause
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES, RECONCILIATION, VOLUME_STATUS
from hasteward_testing.faults import Killed
from hasteward_testing.streams import Loss, StreamFault

from tests.engines.cnpg.support import promote_kit
from tests.engines.cnpg.support.heal_kit import PAST_THE_FORK_WITH_COMMITS, make
from tests.engines.cnpg.support.repair_kit import ENGINE, REPAIR, repair, touched

WITHOUT_COMMITS = "stray, fenced by the operator"
WITH_COMMITS = "diverged, fenced by the operator"
FORCED = RepairRequest(instance=3, force=True)
DELETE_CLAIM = "delete persistentvolumeclaims"


def deleted_claims(world: testing.World) -> list[str]:
    return [write.split()[-1] for write in world.kubernetes.writes if write.startswith(DELETE_CLAIM)]


def test_triage_names_the_operators_fence_and_a_plain_repair_replaces_a_replica_without_commits() -> None:
    truth, world = make(WITHOUT_COMMITS)
    report = world.triage(ENGINE)
    assert [(finding.id, finding.remedy) for finding in report.diagnoses] == [
        ("cnpg-replica-diverged", REPAIR)
    ]
    assert not report.maintenance

    assert repair(world).well

    assert deleted_claims(world) == ["pg-3"]
    assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: '["pg-9"]'}


@pytest.mark.parametrize("escrow", [True, False])
def test_a_replica_without_commits_is_captured_as_part_of_the_escrow(*, escrow: bool) -> None:
    _, world = make(WITHOUT_COMMITS)

    assert world.repair(ENGINE, RepairRequest(escrow=escrow)).well

    assert any(snapshot.path.endswith("3-pgdata.tar") for snapshot in world.repository.listed) is escrow


def test_the_escrow_does_not_give_up_commits_that_turn_up_after_the_plan() -> None:
    truth, world = make(WITHOUT_COMMITS)

    def commit(_call: str) -> None:
        if RECONCILIATION in truth.annotations(world.kubernetes):
            truth.volumes["pg-3"]["pgdata"] = PAST_THE_FORK_WITH_COMMITS

    world.on_call = commit
    with pytest.raises(Refused) as caught:
        world.repair(ENGINE, RepairRequest())

    assert (caught.value.code, deleted_claims(world)) == ("heal.holds_more", [])


def test_the_pause_can_be_ended_once_the_claims_are_deleted() -> None:
    truth, world = make(WITHOUT_COMMITS)
    calls_while_dead: list[str] = []

    def kill(call: str) -> None:
        if calls_while_dead or (call == "delete pods" and deleted_claims(world)):
            calls_while_dead.append(call)
            raise Killed

    world.on_call = kill
    with pytest.raises(Killed):
        repair(world)
    world.next_run()

    assert unpause(ENGINE, world.context(), world.cluster).unpaused
    assert RECONCILIATION not in truth.annotations(world.kubernetes)
    world.next_run()
    assert (repair(world).well, deleted_claims(world)) == (True, ["pg-3"])


def test_commits_of_its_own_need_a_decision_and_are_captured() -> None:
    truth, world = promote_kit.make(WITH_COMMITS)
    findings = with_advice(ENGINE, world.context(), world.triage(ENGINE)).diagnoses
    (advice,) = [finding.remedy for finding in findings if finding.remedy]
    assert f"{REPAIR} -i 3 --force" in advice
    with pytest.raises(Refused, match="diverged"):
        repair(world)

    assert world.repair(ENGINE, FORCED).well

    assert (truth.saved(), deleted_claims(world)) == (PAST_THE_FORK_WITH_COMMITS.commits, ["pg-3"])


def test_a_failed_capture_leaves_the_claim_and_the_fence_but_no_pause() -> None:
    truth, world = make(WITH_COMMITS)
    world.kubernetes.faults.append(StreamFault(Loss.CUT, 9, match="exec tar"))

    with pytest.raises(HastewardError):
        world.repair(ENGINE, FORCED)

    assert (deleted_claims(world), world.unfinished) == ([], False)
    assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: '["pg-3", "pg-9"]'}


def test_without_the_right_to_delete_claims_nothing_is_touched() -> None:
    _, world = make(WITHOUT_COMMITS)
    world.kubernetes.denied.add(("delete", "persistentvolumeclaims"))

    with pytest.raises(PermissionDenied, match=DELETE_CLAIM):
        repair(world)

    assert touched(world) == []


def killed_before_deletion(nth: int) -> testing.World:
    """A cluster with WAL volumes, whose repair was killed before it deleted the nth claim."""
    _, world = make(WITHOUT_COMMITS)
    world.kubernetes.patch(CLUSTERS, "db", "pg", {"spec": {"walStorage": {"size": "1Gi"}}})
    world.kubernetes.add(PERSISTENT_VOLUME_CLAIMS, {"metadata": {"name": "pg-3-wal", "namespace": "db"}})
    attempts = []

    def kill(call: str) -> None:
        if call == DELETE_CLAIM:
            attempts.append(call)
        if len(attempts) >= nth:
            raise Killed

    world.on_call = kill
    with pytest.raises(Killed):
        repair(world)
    world.next_run()
    return world


@pytest.mark.parametrize("nth", [1, 2])
def test_the_next_repair_deletes_the_claims_that_a_killed_run_left(nth: int) -> None:
    world = killed_before_deletion(nth)

    assert repair(world).well
    assert deleted_claims(world) == ["pg-3", "pg-3-wal"]


@pytest.mark.parametrize("change", [{"uid": "new"}, {"annotations": {VOLUME_STATUS: "detached"}}], ids=str)
def test_a_claim_that_was_replaced_or_detached_since_the_kill_stays(change: dict[str, object]) -> None:
    world = killed_before_deletion(1)
    world.kubernetes.objects[PERSISTENT_VOLUME_CLAIMS.title, "db", "pg-3"]["metadata"].update(change)
    world.kubernetes.objects[CLUSTERS.title, "db", "pg"]["status"].pop("divergedInstances")

    repair(world)

    assert "heal.overtaken" in world.reporter.warnings()
    assert (deleted_claims(world), world.unfinished) == ([], False)


def test_a_fenced_replica_with_the_latest_data_is_promoted_and_another_one_gets_new_claims() -> None:
    truth, world = promote_kit.make("ahead")
    truth.volumes["pg-2"]["pgdata"] = promote_kit.AHEAD
    truth.diverging |= {"pg-2", "pg-3"}
    truth.tick(world.kubernetes)
    content, findings = truth.content(), world.triage(ENGINE).diagnoses
    assert {finding.remedy for finding in findings} - {""} == {f"{REPAIR} --promote 2"}
    assert "rewinds" not in str(findings)

    assert world.repair(ENGINE, RepairRequest(promote=2)).well

    assert (truth.named(), truth.content(), deleted_claims(world)) == ("pg-2", content, ["pg-3"])
