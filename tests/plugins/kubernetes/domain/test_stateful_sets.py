"""Why members of a StatefulSet do not run."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    FindingIds,
    Health,
    HoldupKind,
    Json,
    Remediation,
    Severity,
    TriageReport,
    Workload,
)
from hasteward_kubernetes.domain.stateful_sets import with_stateful_set

from tests.support.workloads import NOW, ago, claim, pending, quota, unschedulable

IDS = FindingIds("missing", "starting", "down", {HoldupKind.SCHEDULING: "no-node"})
READY = pending("db-0", 900, {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})
NOT_CREATED = "StatefulSet db has not created its pod"


def report(*, healthy: int = 1, remediation: Remediation = Remediation.NONE) -> TriageReport:
    """Three members, of which the first `healthy` are so."""
    members = [Assessment(f"db-{number}", "", Health.HEALTHY, ()) for number in range(3)]
    members[healthy:] = [
        replace(down, health=Health.DOWN, remediation=remediation) for down in members[healthy:]
    ]
    findings = [
        Diagnosis("down", Severity.CRITICAL, "down", (), "", down.member) for down in members[healthy:]
    ]
    return TriageReport(
        ClusterRef("toy", "db", "db"), Authority.PROVABLE, "", tuple(members), tuple(findings)
    )


def explain(
    before: TriageReport,
    *pods: Json,
    quotas: tuple[Json, ...] = (),
    changes: dict[str, str] | None = None,
    **spec: object,
) -> TriageReport:
    template: Json = {"spec": {"containers": []}}
    spec = {"replicas": 3, "template": template, "volumeClaimTemplates": [claim("data")], **spec}
    by_name = {pod["metadata"]["name"]: pod for pod in pods}
    workload = Workload("db", by_name, {"data-db-1": claim("data-db-1")}, quotas, NOW)
    return with_stateful_set(before, {"metadata": {"name": "db"}, "spec": spec}, workload, IDS, changes or {})


def findings(after: TriageReport) -> set[tuple[str, str]]:
    return {(finding.member, finding.id) for finding in after.diagnoses}


def changing(after: TriageReport) -> list[str]:
    return [member.changing for member in after.assessments]


def test_pods_in_order_wait_for_the_one_that_is_starting() -> None:
    after = explain(report(), READY, pending("db-1", 5, {}))

    assert changing(after) == ["", "pod db-1 is starting", "db-2 will be created after db-1"]
    assert after.diagnoses[0] == Diagnosis(
        "starting",
        Severity.INFO,
        "pod db-1 is starting; no repair is needed",
        (),
        f"hasteward triage {after.cluster.flags}",
        "db-1",
    )
    assert findings(after) == {("db-1", "starting"), ("db-2", "starting")}


def test_a_pod_that_is_being_deleted_holds_up_the_next_although_it_is_ready() -> None:
    leaving = pending("db-1", 900, READY["status"])
    leaving["metadata"]["deletionTimestamp"] = ago(1)

    assert changing(explain(report(), READY, leaving))[2] == "db-2 will be created after db-1"


def test_only_the_first_pod_in_order_is_held_up() -> None:
    after = explain(report(), READY, changes={"db-1": "it is being added"})

    assert (findings(after), changing(after)) == ({("db-1", "missing"), ("db-2", "down")}, ["", "", ""])
    assert (after.diagnoses[0].summary, after.diagnoses[0].remedy) == (
        f"db-1 is missing: {NOT_CREATED}",
        "kubectl describe statefulset db -n db",
    )


def test_a_quota_on_claims_holds_up_only_a_member_without_one() -> None:
    tight = (quota("persistentvolumeclaims", 2),)

    after = explain(report(), READY, quotas=tight, podManagementPolicy="Parallel")

    summaries = {finding.member: finding.summary for finding in after.diagnoses}
    assert summaries["db-1"].endswith(NOT_CREATED)
    assert summaries["db-2"].startswith("db-2 is missing: ResourceQuota persistentvolumeclaims is too small")


def test_a_member_that_the_set_does_not_ask_for_is_left_as_it_is() -> None:
    assert explain(report(healthy=2), READY, replicas=2) == report(healthy=2)
    assert explain(report(healthy=2), READY, ordinals={"start": 3}) == report(healthy=2)


def test_a_member_whose_data_needs_a_repair_stays_down() -> None:
    damaged = report(remediation=Remediation.RESEED)

    after = explain(damaged, READY, pending("db-1", 5, {}), pending("db-2", 90, unschedulable("full")))

    assert findings(after) == {("db-1", "down"), ("db-2", "down"), ("db-2", "no-node")}
    assert changing(after) == ["", "", ""]


def test_new_pods_do_not_excuse_an_outage() -> None:
    after = explain(report(healthy=0), *(pending(f"db-{number}", 5, {}) for number in range(3)))

    assert after.diagnoses == report(healthy=0).diagnoses


def test_a_new_pod_that_waits_for_a_node_is_only_called_starting() -> None:
    before = report(healthy=2)
    no_node = Diagnosis("no-node", Severity.CRITICAL, "it waits for ever", (), "", "db-2")

    after = explain(replace(before, diagnoses=(*before.diagnoses, no_node)), READY, pending("db-2", 1, {}))

    assert findings(after) == {("db-2", "starting")}
