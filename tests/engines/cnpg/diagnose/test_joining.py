"""From 1.31 on, a new replica is cloned by an init container of its own pod."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from hasteward import PERSISTENT_VOLUME_CLAIMS, PODS, Authority, Depth, Json, testing
from hasteward_cnpg.facts.objects import parse_pod
from hasteward_cnpg.resources import BOOTSTRAP_CONTAINER, LABEL_JOB_ROLE, LABEL_POD_ROLE, VOLUME_STATUS

from tests.engines.cnpg.support.heal_kit import make
from tests.engines.cnpg.support.repair_kit import ENGINE, repair

RUNNING: Json = {"running": {}}
FAILED = {"terminated": {"exitCode": 1, "reason": "Error"}}
ERROR = "pg_basebackup: error: could not write to file: No space left on device"


def joining(init: Json, *, claim: str = "initializing") -> testing.World:
    """A cluster in which pg-3's init container has the given status."""
    truth, world = make("empty")
    api = world.kubernetes
    truth.operator = False
    truth.crashing.add("pg-3")
    truth.more_status["pg-3"] = {
        "phase": "Pending",
        "initContainerStatuses": [{"name": BOOTSTRAP_CONTAINER, **init}],
        "containerStatuses": [{"name": "postgres", "state": {"waiting": {"reason": "PodInitializing"}}}],
    }
    mark_as_new(world, claim)
    truth.tick(api)
    return world


def mark_as_new(world: testing.World, claim: str) -> None:
    objects = world.kubernetes.objects
    objects[PODS.title, "db", "pg-3"]["spec"]["initContainers"] = [{"name": BOOTSTRAP_CONTAINER}]
    objects[PERSISTENT_VOLUME_CLAIMS.title, "db", "pg-3"]["metadata"]["annotations"] = {VOLUME_STATUS: claim}


def test_a_running_join_is_waited_for_and_its_volume_is_left_alone() -> None:
    world = joining({"state": RUNNING})

    assert repair(world).waiting == (
        "waiting for pg-3: its operator is seeding it (init container bootstrap-instance)",
    )
    assert world.kubernetes.writes == []


def test_an_init_container_that_runs_again_on_filled_volumes_leaves_their_data_unknown() -> None:
    world = joining({"state": RUNNING}, claim="ready")

    assert world.triage(ENGINE, Depth.DEEP).authority is Authority.UNDETERMINABLE
    assert world.kubernetes.writes == []


def test_the_data_of_a_started_server_counts_although_its_claim_is_still_marked() -> None:
    _, world = make("diverged")
    mark_as_new(world, "initializing")

    assert world.triage(ENGINE).authority is Authority.DIVERGED


@pytest.mark.parametrize(("state", "option"), [({"waiting": {}}, "--tail=200"), (RUNNING, "--previous")])
def test_a_failed_join_is_reported_with_its_log(state: Json, option: str) -> None:
    world = joining({"state": state, "lastState": FAILED})
    world.kubernetes.logs["pg-3", BOOTSTRAP_CONTAINER, state is RUNNING] = json.dumps({"msg": ERROR})

    (finding,) = world.triage(ENGINE).diagnoses

    assert (finding.id, finding.evidence[-1]) == ("cnpg-join-failed", f"its log: {ERROR}")
    assert finding.remedy == f"kubectl logs pg-3 -n db -c bootstrap-instance {option}"


def test_a_failed_job_of_an_older_operator_is_reported_too() -> None:
    world = joining({})
    labels = world.kubernetes.get(PODS, "db", "pg-3")["metadata"]["labels"] | {LABEL_JOB_ROLE: "join"}
    del labels[LABEL_POD_ROLE]
    world.kubernetes.remove(PODS, "db", "pg-3")
    metadata = {"name": "pg-3-join-x", "namespace": "db", "labels": labels}
    status = {"phase": "Failed", "containerStatuses": [{"name": "join", "state": FAILED}]}
    world.kubernetes.add(PODS, {"metadata": metadata, "status": status})

    (finding,) = world.triage(ENGINE).diagnoses

    assert finding.remedy.splitlines() == [
        "kubectl logs pg-3-join-x -n db -c join --tail=200",
        "kubectl delete job pg-3-join -n db",
    ]


def test_a_long_clone_does_not_use_up_the_servers_time_to_start() -> None:
    created, cloned = "2026-03-01T01:00:00Z", {"exitCode": 0, "finishedAt": "2026-03-01T02:59:00Z"}
    status = {
        "startTime": created,
        "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": created}],
        "initContainerStatuses": [{"name": BOOTSTRAP_CONTAINER, "state": {"terminated": cloned}}],
    }

    assert parse_pod({"status": status}, datetime(2026, 3, 1, 3, tzinfo=UTC)).unready == 60
