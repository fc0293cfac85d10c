"""What holds a member of a MariaDB up is named, and scaling raises no alert."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hasteward import PODS, Authority, Json, TriageReport
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import state_and_reason
from hasteward_galera.plugin import plugin
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_kubernetes.quota import QUOTAS

from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, Stage, found, grastate, ids
from tests.engines.galera.support.galera_replication import staged
from tests.support.workloads import ago, quota, unschedulable, waiting


def without_third() -> Stage:
    stage = Stage()
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2")
    return stage


def triage(stage: Stage, *quotas: Json, age: float = 900, status: Json | None = None) -> TriageReport:
    """Triage with db-2's pod `age` seconds old, and Pending if it has a `status`."""
    context = stage.context()
    spec = stage.api.objects[STATEFUL_SETS.title, "db", "db"]["spec"]
    spec |= {"podManagementPolicy": "Parallel", "template": {"spec": {"containers": []}}}
    for body in quotas:
        stage.api.add(QUOTAS, body)
    if pod := stage.api.objects.get((PODS.title, "db", "db-2")):
        pod["metadata"]["creationTimestamp"] = ago(age)
        if status is not None:
            pod["status"] = {"phase": "Pending", **status}
    return plugin.triage(context, CLUSTER)


def state(report: TriageReport) -> tuple[str, str]:
    return state_and_reason(triage_data(report))


MODES = pytest.mark.parametrize(("make", "prefix"), [(without_third, "galera"), (staged, "replication")])


@MODES
def test_a_quota_is_named_in_place_of_is_down(make: Callable[[], Stage], prefix: str) -> None:
    stage = make()
    stage.world.stop("db-2", pod=False)

    report = triage(stage, quota("pods", 2))

    assert state(report) == (
        "unhealthy",
        "db-2 is missing: ResourceQuota pods is too small (pods: 1 needed, 2 of 2 used)",
    )
    assert found(report, f"{prefix}-member-missing").remedy.startswith("kubectl patch resourcequota pods")
    assert f"{prefix}-member-down" not in ids(report)


@MODES
def test_a_new_pod_is_no_alert_until_its_image_fails(make: Callable[[], Stage], prefix: str) -> None:
    stage = make()
    stage.world.stop("db-2")

    starting = triage(stage, age=5, status=waiting("ContainerCreating", "", name="mariadb"))
    failing = triage(stage, age=5, status=waiting("ErrImagePull", "not found", name="mariadb"))

    assert (state(starting), f"{prefix}-member-starting" in ids(starting)) == (
        ("changing", "pod db-2 is starting"),
        True,
    )
    assert state(failing) == ("unhealthy", "db-2 is missing: the image of pod db-2 cannot be pulled")


def test_a_pod_without_a_node_has_one_finding_with_the_schedulers_reason() -> None:
    report = triage(without_third(), status=unschedulable("3 Insufficient memory"))

    about = [(finding.id, finding.evidence) for finding in report.diagnoses if finding.member == "db-2"]
    assert about == [("galera-unscheduled", ("3 Insufficient memory",))]


def test_without_the_list_of_stateful_sets_the_member_is_still_down() -> None:
    stage = without_third()
    context = stage.context()
    stage.api.denied.add(("list", STATEFUL_SETS.plural))

    assert "galera-member-down" in ids(plugin.triage(context, CLUSTER))


def test_the_first_state_transfer_of_a_pod_may_take_hours() -> None:
    stage = Stage()
    stage.world.servers["db-1"].state = "Donor/Desynced"
    joiner = stage.world.servers["db-2"]
    joiner.state, joiner.ready = "Joining", False

    assert state(triage(stage, age=9000)) == (
        "changing",
        "db-1 sends a state transfer; db-2 receives a state transfer",
    )
    joiner.restarts = 1
    assert state(triage(stage, age=9000))[0] == "unhealthy"


def test_a_replica_that_the_operator_is_adding_is_no_alert_but_a_rebuild_is() -> None:
    for condition, expected in (("ScaledOut", "changing"), ("ReplicaRecovered", "unhealthy")):
        stage = staged()
        stage.world.stop("db-2")
        stage.world.conditions[condition] = ("False", "Working")
        stage.world.latched = stage.context().clock.now()

        assert state(triage(stage))[0] == expected


@pytest.mark.parametrize(
    ("make", "summary"),
    [
        (Stage, "db-3 is missing: mariadb-operator does not create it while the MariaDB is suspended"),
        (without_third, "db-3 is down"),  # a resumed operator would also act on db-2
    ],
)
def test_a_suspension_holds_a_scale_up_back(make: Callable[[], Stage], summary: str) -> None:
    stage = make()
    context = stage.context()
    stage.api.objects[MARIADBS.title, "db", "db"]["spec"] |= {"suspend": True, "replicas": 4}

    (finding,) = (
        finding for finding in plugin.triage(context, CLUSTER).diagnoses if finding.member == "db-3"
    )

    assert finding.summary == summary
    assert finding.remedy.endswith("""'{"spec":{"suspend":false}}'""") == (make is Stage)


def scaled_down() -> Stage:
    stage = without_third()
    stage.world.replicas = 2
    stage.world.servers["db-2"].pod = False
    return stage


@pytest.mark.parametrize("deep", [False, True])
def test_a_pvc_that_a_scale_down_has_left_is_no_member(deep: bool) -> None:
    report = scaled_down().triage(deep=deep)

    assert (report.healthy, len(report.assessments), ids(report)) == (True, 2, ["galera-pvc-retained"])


def test_such_a_pvc_counts_if_it_has_diverged_or_the_cluster_is_down() -> None:
    stage = scaled_down()
    stage.world.stop("db-2", grastate=grastate(OTHER, 7), recovered=(OTHER, 7))
    assert stage.triage(deep=True).authority is Authority.DIVERGED

    stage = scaled_down()
    stage.world.stop("db-0")
    stage.world.stop("db-1")
    assert len(stage.triage().assessments) == 3
