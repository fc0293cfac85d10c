"""A Cluster is healthy only with all members of its spec, and a missing member's finding says why."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import PERSISTENT_VOLUME_CLAIMS, PODS, Depth, InvalidInput, Json, Refused, Severity, testing
from hasteward_cnpg.resources import CLUSTERS, HIBERNATION, RECONCILIATION, VOLUME_STATUS
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import state_and_reason
from hasteward_kubernetes.quota import QUOTAS
from hasteward_operator.health.triage_history import Observation

from tests.engines.cnpg.support.heal_kit import BEHIND, Truth, make
from tests.engines.cnpg.support.repair_kit import ENGINE, annotate, repair
from tests.support.workloads import NOW, ago, claim, pending, quota, unschedulable, waiting

DELETE_JOB = "kubectl delete job pg-4-join -n db"
EVENTS = "kubectl get events -n db --field-selector type=Warning"
NO_CLAIM = unschedulable('persistentvolumeclaim "pg-4" not found')
STUCK = "the operator creates no pod while Job pg-4-join is stuck"


def cluster(world: testing.World) -> Json:
    return world.kubernetes.objects[CLUSTERS.title, "db", "pg"]


def scaled_up(instances: int = 4, state: str = testing.HEALTHY) -> tuple[Truth, testing.World]:
    """Three members, and a spec that asks for more."""
    truth, world = make(state)
    cluster(world)["spec"] |= {"instances": instances, "storage": {"size": "1Gi"}}
    return truth, world


def add_job(world: testing.World, age: float, status: Json, role: str = "join") -> None:
    labels = {"cnpg.io/cluster": "pg", "cnpg.io/instanceName": "pg-4", "cnpg.io/jobRole": role}
    labels["job-name"] = f"pg-4-{role}"
    world.kubernetes.add(PODS, pending("pg-4-join-x", age, status, claim="pg-4", labels=labels))


def add_claim(world: testing.World, age: float = 900, phase: str = "Bound") -> None:
    body = claim("pg-4", phase)
    body["metadata"] |= {
        "creationTimestamp": ago(age),
        "annotations": {VOLUME_STATUS: "initializing"},
        "labels": {"cnpg.io/cluster": "pg", "cnpg.io/instanceName": "pg-4", "cnpg.io/pvcRole": "PG_DATA"},
    }
    world.kubernetes.add(PERSISTENT_VOLUME_CLAIMS, body)


def state(world: testing.World) -> tuple[str, str]:
    return state_and_reason(triage_data(world.triage(ENGINE)))


def first_finding(world: testing.World, member: str = "pg-4") -> tuple[str, list[str]]:
    """The summary and the commands of the first finding about a member, which must be critical."""
    finding = next(finding for finding in world.triage(ENGINE).diagnoses if finding.member == member)
    assert finding.severity is Severity.CRITICAL
    return finding.summary.removeprefix(f"{member} is missing: "), finding.remedy.splitlines()


def test_a_quota_that_has_refused_the_claim_is_named_with_the_job_that_it_has_left() -> None:
    _, world = scaled_up()
    add_job(world, 1, NO_CLAIM)
    world.kubernetes.add(QUOTAS, quota("requests.storage", "3Gi"))

    summary, commands = first_finding(world)

    assert summary == (
        "ResourceQuota requests.storage is too small (requests.storage: 1Gi needed, 3Gi of 3Gi used),"
        " and Job pg-4-join waits for its PVC"
    )
    assert commands[0].endswith("""'{"spec":{"hard":{"requests.storage":"4Gi"}}}'""")
    assert commands[1:] == [DELETE_JOB]
    assert state(world) == ("unhealthy", f"pg-4 is missing: {summary}")


def test_without_the_privilege_to_list_quotas_the_verdict_is_the_same() -> None:
    _, world = scaled_up()
    add_job(world, 20, NO_CLAIM)
    stuck = "Job pg-4-join waits for PVC pg-4, which does not exist"

    assert first_finding(world) == (stuck, [DELETE_JOB])
    world.kubernetes.denied.add(("list", "resourcequotas"))
    assert first_finding(world) == (stuck, ["kubectl describe resourcequota -n db", DELETE_JOB])


@pytest.mark.parametrize("plural", ["pods", "persistentvolumeclaims"])
def test_a_member_is_missing_also_if_nothing_can_be_listed(plural: str) -> None:
    _, world = scaled_up()
    world.kubernetes.denied.add(("list", plural))

    assert state(world)[0] == "unhealthy"
    assert world.triage(ENGINE).assessments[-1].member == "pg-4"


@pytest.mark.parametrize(
    ("status", "phase", "summary", "command"),
    [
        (unschedulable("no memory"), "Bound", "pod pg-4-join-x cannot be scheduled", "pod pg-4-join-x"),
        (
            waiting("ErrImagePull", ""),
            "Bound",
            "the image of pod pg-4-join-x cannot be pulled",
            "pod pg-4-join-x",
        ),
        (
            NO_CLAIM,
            "Pending",
            "pod pg-4-join-x waits for PVC pg-4, which is not bound to a volume",
            "pvc pg-4",
        ),
    ],
)
def test_a_job_that_does_not_start_is_not_said_to_seed(
    status: Json, phase: str, summary: str, command: str
) -> None:
    _, world = scaled_up()
    add_claim(world, phase=phase)
    add_job(world, 90, status)

    assert first_finding(world) == (summary, [f"kubectl describe {command} -n db"])
    assert "cnpg-member-returning" not in [finding.id for finding in world.triage(ENGINE).diagnoses]


def test_a_failed_job_is_deleted_and_then_the_claim_that_gets_no_second_job() -> None:
    _, world = scaled_up()
    add_claim(world)
    failed = {"name": "join", "state": {"terminated": {"exitCode": 1}}}
    add_job(world, 90, {"phase": "Failed", "containerStatuses": [failed]})

    assert first_finding(world)[1] == ["kubectl logs pg-4-join-x -n db -c join --tail=200", DELETE_JOB]
    world.kubernetes.remove(PODS, "db", "pg-4-join-x")
    assert first_finding(world) == (
        "PVC pg-4 was never filled, and no pod is filling it",
        [EVENTS, f"{DELETE_JOB} --ignore-not-found", "kubectl delete pvc pg-4 -n db"],
    )


@pytest.mark.parametrize("reason", ["seeded", "primary"])
def test_a_claim_that_may_have_data_is_never_to_be_deleted(reason: str) -> None:
    _, world = scaled_up()
    add_claim(world)
    if reason == "seeded":
        add_job(world, 900, {"phase": "Succeeded"})
    else:
        cluster(world)["status"]["targetPrimary"] = "pg-4"

    summary, commands = first_finding(world)

    assert summary == "the operator does not create it"
    assert not [command for command in commands if "delete" in command]


def test_a_job_without_a_pod_is_known_from_the_phase() -> None:
    _, world = scaled_up()
    cluster(world)["status"]["phaseReason"] = "Creating replica pg-7-join"

    assert first_finding(world, "pg-7") == (
        "the operator has begun Job pg-7-join, but neither its pod nor its PVC exists",
        [EVENTS, "kubectl delete job pg-7-join -n db --ignore-not-found"],
    )


def scaled_back() -> testing.World:
    """Three members, and a spec that asked for four while the operator began a Job."""
    _, world = scaled_up(3)
    cluster(world)["status"]["phase"] = "Creating a new replica"
    return world


def test_the_stuck_job_of_a_scale_up_that_was_taken_back_is_to_be_deleted() -> None:
    world = scaled_back()
    left = "Job pg-4-join is left from a scale-up, and the operator creates no pod until it is deleted"
    add_job(world, 900, NO_CLAIM)

    assert (state(world), first_finding(world)) == (("unhealthy", left), (left, [DELETE_JOB]))
    assert len(world.triage(ENGINE).assessments) == 3

    add_claim(world, phase="Pending")
    assert first_finding(world) == (left, [DELETE_JOB, "kubectl delete pvc pg-4 -n db --ignore-not-found"])
    assert [finding.id for finding in world.triage(ENGINE).diagnoses] == ["cnpg-join-abandoned"]


@pytest.mark.parametrize("reason", ["cloning", "filled", "primary", "replacement"])
def test_a_job_is_not_abandoned_if_it_works_or_its_member_may_be_needed(reason: str) -> None:
    world = scaled_back()
    add_claim(world)
    add_job(world, 900, {"phase": "Running"} if reason == "cloning" else unschedulable("no memory"))
    claims = {
        name: world.kubernetes.objects[PERSISTENT_VOLUME_CLAIMS.title, "db", name]["metadata"]
        for name in ("pg-3", "pg-4")
    }
    if reason == "filled":
        claims["pg-4"]["annotations"][VOLUME_STATUS] = "ready"
    elif reason == "primary":
        cluster(world)["status"]["targetPrimary"] = "pg-4"
    elif reason == "replacement":
        claims["pg-3"]["deletionTimestamp"] = ago(1)

    assert "cnpg-join-abandoned" not in [finding.id for finding in world.triage(ENGINE).diagnoses]


def test_a_paused_operator_creates_no_member() -> None:
    _, world = scaled_up()
    annotate(world, RECONCILIATION, "disabled")

    assert first_finding(world)[0] == "the operator does not create it while reconciliation is paused"


def test_a_quota_on_pods_is_named_for_a_new_member_and_for_a_deleted_pod() -> None:
    truth, world = scaled_up()
    world.kubernetes.add(QUOTAS, quota("pods", 2))
    truth.operator = False
    world.kubernetes.remove(PODS, "db", "pg-2")

    for member in ("pg-2", "pg-4"):
        assert (
            first_finding(world, member)[0] == "ResourceQuota pods is too small (pods: 1 needed, 2 of 2 used)"
        )


def test_a_clone_may_take_hours_while_further_members_wait_for_it() -> None:
    _, world = scaled_up(6)
    add_claim(world, 9000)
    add_job(world, 9000, {"phase": "Running"})

    assert state(world) == (
        "changing",
        "pg-4 is being seeded; pg-5 will be created after pg-4; pg-6 will be created after pg-5",
    )
    assert {finding.severity for finding in world.triage(ENGINE).diagnoses} == {Severity.INFO}


def test_a_job_has_time_to_get_its_claim_and_a_node() -> None:
    _, world = scaled_up()
    add_job(world, 1, NO_CLAIM)
    assert state(world) == ("changing", "pg-4 is being seeded")

    add_claim(world, 30, "Pending")
    add_job(world, 30, NO_CLAIM)
    assert state(world) == ("changing", "pg-4 is being seeded")


def test_the_operator_has_some_seconds_to_notice_a_new_spec() -> None:
    _, world = scaled_up()
    world.clock.after(5, lambda: add_job(world, 0, {}))

    assert state(world) == ("changing", "pg-4 is being seeded")


def test_a_cluster_that_is_being_created_is_not_healthy_yet() -> None:
    truth, world = scaled_up(4)
    truth.operator = False
    del truth.volumes["pg-3"], truth.volumes["pg-2"]
    for name in ("pg-2", "pg-3"):
        world.kubernetes.remove(PODS, "db", name)
        world.kubernetes.remove(PERSISTENT_VOLUME_CLAIMS, "db", name)
    cluster(world)["status"]["instanceNames"] = ["pg-1"]
    cluster(world)["spec"]["instances"] = 3
    world.kubernetes.objects[PODS.title, "db", "pg-1"]["metadata"]["creationTimestamp"] = ago(8)
    truth.unready.add("pg-1")
    truth.tick(world.kubernetes)

    assert state(world) == ("changing", "pg-2 will be created after pg-1; pg-3 will be created after pg-2")
    truth.unready.clear()
    truth.tick(world.kubernetes)
    cluster(world)["metadata"]["creationTimestamp"] = ago(20)
    assert state(world) == ("changing", "pg-2 is being created; pg-3 will be created after pg-2")


def test_a_member_that_waits_for_a_broken_one_has_no_grace() -> None:
    truth, world = scaled_up()
    truth.crashing.add("pg-2")
    truth.tick(world.kubernetes)

    (finding,) = (finding for finding in world.triage(ENGINE).diagnoses if finding.member == "pg-4")

    assert finding.summary == "pg-4 is missing: the operator creates it once pg-2 is ready"
    assert state(world)[0] == "unhealthy"


def test_a_rollout_is_a_change_but_a_new_pod_that_crashes_is_not() -> None:
    truth, world = make()
    cluster(world)["status"]["phase"] = "Upgrading cluster"
    truth.crashing.add("pg-2")
    truth.more_status["pg-2"] = waiting("ContainerCreating", "", name="postgres") | {"phase": "Pending"}
    truth.tick(world.kubernetes)
    world.kubernetes.objects[PODS.title, "db", "pg-2"]["metadata"]["creationTimestamp"] = ago(3)

    assert state(world) == ("changing", "pod pg-2 is starting")
    truth.more_status["pg-2"] |= waiting("ImagePullBackOff", "not found", name="postgres")
    truth.tick(world.kubernetes)
    assert state(world) == ("unhealthy", "pg-2 is missing: the image of pod pg-2 cannot be pulled")
    del truth.more_status["pg-2"]
    truth.tick(world.kubernetes)
    assert state(world)[0] == "unhealthy"


def test_scaling_down_and_hibernation_leave_no_member_missing() -> None:
    assert state(scaled_up(2)[1]) == ("healthy", "")
    _, world = scaled_up()
    annotate(world, HIBERNATION, "on")
    assert [finding.id for finding in world.triage(ENGINE).diagnoses] == ["cnpg-hibernated"]


@pytest.mark.parametrize(("instances", "expected"), [(2, "changing"), (3, "unhealthy")])
def test_a_member_that_loses_its_pod_and_claim_is_no_alert_only_in_a_scale_down(
    instances: int, expected: str
) -> None:
    truth, world = scaled_up(instances)
    truth.operator = False
    for resource in (PODS, PERSISTENT_VOLUME_CLAIMS):
        world.kubernetes.objects[resource.title, "db", "pg-3"]["metadata"]["deletionTimestamp"] = ago(1)
    assert state(world)[0] == expected

    for resource in (PODS, PERSISTENT_VOLUME_CLAIMS):
        world.kubernetes.remove(resource, "db", "pg-3")
    assert state(world)[0] == expected


def test_no_repair_treats_a_missing_member_or_ends_healthy() -> None:
    _, world = scaled_up()
    add_job(world, 20, NO_CLAIM)

    result = repair(world)
    observation = Observation.of(triage_data(world.triage(ENGINE)), NOW)

    assert (result.well, result.treated, observation.treated) == (False, (), ())
    with pytest.raises(InvalidInput, match="no member with the number 4"):
        repair(world, instance=4, force=True)


def crashing_replica() -> tuple[Truth, testing.World]:
    truth, world = scaled_up()
    truth.volumes["pg-2"]["pgdata"] = BEHIND
    truth.crashing.add("pg-2")
    truth.operator = False  # it waits for the Job
    truth.tick(world.kubernetes)
    return truth, world


@pytest.mark.parametrize("request_", [{}, {"instance": 3, "force": True}])
def test_no_pod_is_deleted_while_a_job_is_stuck(request_: dict[str, Any]) -> None:
    _, world = crashing_replica()
    add_job(world, 20, NO_CLAIM)
    before = world.essence()

    with pytest.raises(Refused, match=f"nothing would recreate it: {STUCK}") as caught:
        repair(world, **request_)

    assert (caught.value.code, caught.value.hint) == ("plan.not_recreated", DELETE_JOB)
    assert world.essence() == before
    advice = next(row.remedy for row in world.triage(ENGINE, Depth.DEEP).diagnoses if row.member == "pg-2")
    assert advice.splitlines() == [DELETE_JOB, "hasteward repair -e cnpg -c pg -n db"]


def test_a_job_that_gets_stuck_after_the_deletion_is_named() -> None:
    _, world = crashing_replica()

    def start_job(_call: object) -> None:
        if (PODS.title, "db", "pg-2") not in world.kubernetes.objects:
            world.on_call = lambda _call: None
            add_job(world, 20, NO_CLAIM)

    world.on_call = start_job
    started = world.clock.monotonic()

    result = repair(world)

    assert ([target.member for target in result.treated], result.well) == (["pg-2"], False)
    assert any(f"pg-2 gets no pod: {STUCK}" in getattr(event, "text", "") for event in world.reporter.events)
    assert world.clock.monotonic() - started < 120
    summary, commands = first_finding(world, "pg-2")
    assert (summary.startswith(STUCK), commands) == (True, [DELETE_JOB])
    with pytest.raises(Refused, match=f"pg-2 has no pod to restart: {STUCK}"):
        repair(world)


def test_a_plan_says_that_a_pod_comes_back_only_after_a_running_clone() -> None:
    _, world = scaled_up()
    add_claim(world)
    add_job(world, 900, {"phase": "Running"})

    repair(world, instance=2, force=True)

    assert world.approval.plans[-1].notes[-1] == (
        "the operator creates no pod until Job pg-4-join has finished,"
        " so a member whose pod this plan deletes stays down until then"
    )


def test_the_job_of_a_major_upgrade_is_never_to_be_deleted() -> None:
    truth, world = make()
    truth.operator = False
    world.kubernetes.remove(PODS, "db", "pg-2")
    add_job(world, 900, {"phase": "Failed"}, role="major-upgrade")

    assert not [finding for finding in world.triage(ENGINE).diagnoses if "delete" in finding.remedy]
