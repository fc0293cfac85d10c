"""What holds a pod up, and how long a new pod may take."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import (
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    Health,
    Holdup,
    HoldupKind,
    Json,
    Severity,
    TriageReport,
    Workload,
    with_changes,
    with_findings,
)
from hasteward_kubernetes.domain.holdups import container_error

from tests.support.workloads import NOW, ago, claim, pending, quota, unschedulable, waiting

DESCRIBE = "kubectl describe pod db-2 -n db"
NO_NODE = unschedulable("0/3 nodes are available")


def workload(pod: Json, *claims: Json, quotas: tuple[Json, ...] | None = ()) -> Workload:
    by_name = {body["metadata"]["name"]: body for body in claims}
    return Workload("db", {"db-2": pod}, by_name, quotas, NOW)


def holdup(age: float, status: Json, *claims: Json) -> Holdup | None:
    return workload(pending("db-2", age, status, claim="data"), *claims).pod_holdup("db-2")


@pytest.mark.parametrize(
    "reason", ["ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"]
)
@pytest.mark.parametrize("kind", ["containerStatuses", "initContainerStatuses"])
def test_an_image_that_cannot_be_pulled_counts_at_once(reason: str, kind: str) -> None:
    status = waiting(reason, "not found", kind=kind)

    assert holdup(0, status) == Holdup(
        HoldupKind.IMAGE, "the image of pod db-2 cannot be pulled", DESCRIBE, (f"{reason}: not found",)
    )
    assert container_error(status) == f"{reason}: not found"


def test_a_container_that_cannot_be_created_counts_at_once() -> None:
    assert holdup(0, waiting("CreateContainerConfigError", "")) == Holdup(
        HoldupKind.OTHER,
        "a container of pod db-2 cannot be created",
        DESCRIBE,
        ("CreateContainerConfigError: no message",),
    )


def test_a_pod_has_a_minute_to_find_a_node() -> None:
    assert holdup(59, NO_NODE, claim("data")) is None
    assert holdup(60, NO_NODE, claim("data")) == Holdup(
        HoldupKind.SCHEDULING, "pod db-2 cannot be scheduled", DESCRIBE, ("0/3 nodes are available",)
    )


def test_a_claim_has_ten_seconds_to_be_created() -> None:
    assert holdup(9, NO_NODE) is None
    assert holdup(10, NO_NODE) == Holdup(
        HoldupKind.CLAIM, "pod db-2 waits for PVC data, which does not exist", DESCRIBE
    )


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        (claim("data", "Pending"), "is not bound to a volume"),
        (claim("data", "Lost"), "has lost its volume"),
        ({"metadata": {"name": "data", "deletionTimestamp": ago(0)}}, "is being deleted"),
    ],
)
def test_a_claim_has_a_minute_to_become_usable(body: Json, problem: str) -> None:
    assert holdup(59, NO_NODE, body) is None
    assert holdup(60, NO_NODE, body) == Holdup(
        HoldupKind.CLAIM,
        f"pod db-2 waits for PVC data, which {problem}",
        "kubectl describe pvc data -n db",
        ("0/3 nodes are available",),
    )


def test_a_pod_that_stays_pending_without_a_reason_counts_after_five_minutes() -> None:
    creating = waiting("ContainerCreating", "")

    assert holdup(299, creating) is None
    assert holdup(300, creating) == Holdup(HoldupKind.OTHER, "pod db-2 stays Pending", DESCRIBE)


@pytest.mark.parametrize(
    "container",
    [{"state": {"running": {}}}, {"state": {"terminated": {}}}, {"lastState": {"terminated": {}}}],
)
def test_an_init_container_may_work_for_hours(container: Json) -> None:
    assert holdup(9000, {"initContainerStatuses": [container]}) is None


def test_nothing_holds_up_a_pod_that_runs_is_deleted_or_is_gated() -> None:
    deleted, gated = pending("db-2", 900, NO_NODE), pending("db-2", 900, {})
    deleted["metadata"]["deletionTimestamp"] = ago(0)
    gated["spec"]["schedulingGates"] = [{"name": "fence"}]

    for pod in (pending("db-2", 900, {"phase": "Running"}), deleted, gated):
        assert workload(pod).pod_holdup("db-2") is None


def test_a_quota_counts_only_what_does_not_exist_yet() -> None:
    tight = workload({}, claim("data"), quotas=(quota("persistentvolumeclaims", 2), quota("pods", 2)))
    spec = claim("data")["spec"]

    assert tight.quota_holdup(pod=None, claims={"data": spec}) is None
    assert tight.quota_holdup(pod=None, claims={"data": spec, "wal": spec}) == Holdup(
        HoldupKind.QUOTA,
        "ResourceQuota persistentvolumeclaims is too small (persistentvolumeclaims: 1 needed, 2 of 2 used)",
        "kubectl patch resourcequota persistentvolumeclaims -n db --type merge"
        """ -p '{"spec":{"hard":{"persistentvolumeclaims":"3"}}}'""",
    )
    of_pod = tight.quota_holdup(pod={"containers": []}, claims={})
    assert of_pod is not None
    assert of_pod.text == "ResourceQuota pods is too small (pods: 1 needed, 2 of 2 used)"


def test_quotas_that_cannot_be_listed_are_named_as_a_possible_cause() -> None:
    unknown = Holdup(HoldupKind.OTHER, "it is not created", "look")
    blind = workload({}, quotas=None)

    assert workload({}).with_quota_note(unknown) == unknown
    assert blind.quota_holdup(pod={"containers": []}, claims={}) is None
    assert blind.with_quota_note(unknown).remedy == "kubectl describe resourcequota -n db\nlook"


@pytest.mark.parametrize(
    ("age", "status", "expected"),
    [
        (299, {}, "pod db-2 is starting"),
        (300, {}, ""),
        (5, {"conditions": [{"type": "Ready", "status": "True"}]}, ""),
        (5, {"containerStatuses": [{"restartCount": 1}]}, ""),
        (5, {"initContainerStatuses": [{"state": {"terminated": {"exitCode": 1}}}]}, ""),
        (5, {"initContainerStatuses": [{"state": {"terminated": {"exitCode": 0}}}]}, "pod db-2 is starting"),
    ],
)
def test_a_new_pod_is_starting_until_it_crashes_or_is_old(age: float, status: Json, expected: str) -> None:
    assert workload(pending("db-2", age, status)).replacement("db-2") == expected


def test_a_pod_without_a_timestamp_is_not_new() -> None:
    assert workload({"metadata": {}}).replacement("db-2") == ""


@pytest.mark.parametrize(
    ("deleted", "unready", "expected"),
    [(299, None, True), (300, None, False), (5, 10, True), (5, 300, False)],
)
def test_a_deletion_is_routine_only_if_the_pod_was_ready_and_goes_soon(
    deleted: float, unready: float | None, expected: bool
) -> None:
    ready = {"type": "Ready", "status": str(unready is None), "lastTransitionTime": ago(unready or 9000)}
    pod = pending("db-2", 9000, {"conditions": [ready]})
    pod["metadata"] |= {"deletionTimestamp": ago(deleted - 1800), "deletionGracePeriodSeconds": 1800}

    assert workload(pod).replacement("db-2") == ("pod db-2 is being deleted" if expected else "")


REPORT = TriageReport(ClusterRef("toy", "db", "db"), Authority.PROVABLE, "", (), (), primaries=("db-0",))


def test_a_holdup_stands_after_the_primarys_findings_and_before_those_of_other_members() -> None:
    def finding(name: str, member: str, severity: Severity = Severity.CRITICAL) -> Diagnosis:
        return Diagnosis(name, severity, "", (), "", member)

    before = (
        finding("note", "", Severity.INFO),
        finding("down", "db-1"),
        finding("down", "db-2"),
        finding("down", "db-0"),
        finding("outage", ""),
    )
    missing = Holdup(HoldupKind.JOB, "its Job has failed", "retry", ("exit 1",)).finding("missing", "db-2")

    after = with_findings(replace(REPORT, diagnoses=before), [missing], instead_of=[("down", "db-2")])

    assert after.diagnoses == (before[3], before[4], missing, before[1], before[0])
    assert missing == Diagnosis(
        "missing", Severity.CRITICAL, "db-2 is missing: its Job has failed", ("exit 1",), "retry", "db-2"
    )


def test_only_an_unhealthy_member_is_changing() -> None:
    healths = {"db-0": Health.HEALTHY, "db-1": Health.DOWN, "db-2": Health.DOWN}
    members = tuple(Assessment(name, "", health, ()) for name, health in healths.items())

    marked = with_changes(replace(REPORT, assessments=members), {"db-0": "new", "db-1": "new"})

    assert [member.changing for member in marked.assessments] == ["", "new", ""]
