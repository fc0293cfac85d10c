"""Find what keeps a member's pod from starting, and tell that from a pod that is only new. Pure.

Kubernetes retries for ever and sets no condition that says "stuck". So a cause that cannot pass counts at
once, and a cause that is normal for a new pod counts when it has lasted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from typing import Any

from hasteward.domain.kubernetes_objects import claims_of, find_condition, seconds_since
from hasteward.domain.report import Diagnosis, Health, Severity, TriageReport
from hasteward.domain.suggestion import Hint, kubectl
from hasteward_kubernetes.domain.quota import quotas_without_room

_Object = dict[str, Any]

#: a controller creates a pod and its PVCs one right after the other
_CLAIM_SECONDS = 10.0
#: how long a pod may be Unschedulable: its volume may still be provisioned, or a node may get free capacity
SCHEDULING_SECONDS = 60.0
#: how long a pod may take to stop, or to get its image and volumes and become ready
_REPLACE_SECONDS = 300.0
_IMAGE_ERRORS = frozenset({"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"})
_CONTAINER_ERRORS = frozenset({"CreateContainerConfigError", "CreateContainerError"})


class HoldupKind(StrEnum):
    """What holds a member up."""

    QUOTA = "quota"
    CLAIM = "claim"
    SCHEDULING = "scheduling"
    IMAGE = "image"
    JOB = "job"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class Holdup:
    """Why a member does not start, whatever its data is like.

    `text` is a clause that names the object at fault. `remedy` has the commands that help, one on each line.
    """

    kind: HoldupKind
    text: str
    remedy: str
    evidence: tuple[str, ...] = ()

    def finding(self, finding_id: str, member: str) -> Diagnosis:
        """Return the critical finding that `member` is missing for this reason."""
        summary = f"{member} is missing: {self.text}"
        return Diagnosis(finding_id, Severity.CRITICAL, summary, self.evidence, self.remedy, member)


@dataclass(frozen=True, slots=True)
class Workload:
    """The pods and PVCs of a cluster by name, and the ResourceQuotas of its namespace, at the time `now`.

    `quotas` is None if they could not be listed, which the roles of earlier releases do not allow.
    """

    namespace: str
    pods: Mapping[str, _Object]
    claims: Mapping[str, _Object]
    quotas: tuple[_Object, ...] | None
    now: datetime

    def pod_holdup(self, name: str) -> Holdup | None:
        """Return what keeps the pod `name` from starting; None if it has started, or may start soon."""
        pod = self.pods[name]
        status = pod.get("status") or {}
        if status.get("phase", "Pending") != "Pending" or "deletionTimestamp" in pod["metadata"]:
            return None
        describe = kubectl(f"describe pod {name} -n {self.namespace}")
        if error := _waiting_error(status, _IMAGE_ERRORS):
            return Holdup(HoldupKind.IMAGE, f"the image of pod {name} cannot be pulled", describe, (error,))
        if error := _waiting_error(status, _CONTAINER_ERRORS):
            text = f"a container of pod {name} cannot be created"
            return Holdup(HoldupKind.OTHER, text, describe, (error,))
        age = self.seconds_since(pod["metadata"].get("creationTimestamp"))
        if holdup := self._claim_holdup(name, age):
            return holdup
        if age >= SCHEDULING_SECONDS and (reason := unschedulable_reason(status)):
            return Holdup(HoldupKind.SCHEDULING, f"pod {name} cannot be scheduled", describe, (reason,))
        if age >= _REPLACE_SECONDS and not _is_gated(pod) and not _has_started_a_container(status):
            return Holdup(HoldupKind.OTHER, f"pod {name} stays Pending", describe)
        return None

    def _claim_holdup(self, pod: str, age: float) -> Holdup | None:
        """Return the holdup if a PVC of a pod that is `age` seconds old is missing or not bound."""
        if not unschedulable_reason(self.pods[pod].get("status") or {}):
            return None
        for name in claims_of(self.pods[pod]):
            claim = self.claims.get(name)
            if claim is None and age >= _CLAIM_SECONDS:
                text = f"pod {pod} waits for PVC {name}, which does not exist"
                return Holdup(HoldupKind.CLAIM, text, kubectl(f"describe pod {pod} -n {self.namespace}"))
            if claim is not None and age >= SCHEDULING_SECONDS and (problem := _claim_problem(claim)):
                return Holdup(
                    HoldupKind.CLAIM,
                    f"pod {pod} waits for PVC {name}, which {problem}",
                    kubectl(f"describe pvc {name} -n {self.namespace}"),
                    # a PVC that waits for its first consumer is unbound because the pod finds no node
                    (unschedulable_reason(self.pods[pod]["status"]),),
                )
        return None

    def quota_holdup(self, *, pod: _Object | None, claims: Mapping[str, _Object]) -> Holdup | None:
        """Return the holdup if a quota has no room for a `pod` and those of the `claims` that do not exist.

        Both are specs; `claims` is by name. `pod` is None if the pod exists.
        """
        if not self.quotas:
            return None
        needed = [spec for name, spec in claims.items() if name not in self.claims]
        too_small = quotas_without_room(self.quotas, pod=pod, claims=needed, counts={})
        if not too_small:
            return None
        text = ", and ".join(quota.text for quota in too_small)
        return Holdup(HoldupKind.QUOTA, text, Hint.of_lines(quota.command for quota in too_small))

    def with_quota_note(self, holdup: Holdup) -> Holdup:
        """Add to a holdup that a quota may be its cause, if the quotas could not be listed."""
        if self.quotas is not None:
            return holdup
        note = "a ResourceQuota may be the cause; they could not be listed (privilege: list resourcequotas)"
        remedy = Hint(kubectl(f"describe resourcequota -n {self.namespace}"), "\n", holdup.remedy)
        return replace(holdup, evidence=(*holdup.evidence, note), remedy=remedy)

    def replacement(self, name: str) -> str:
        """Describe the pod `name` if it has just been created or deleted without a fault; otherwise "".

        Scaling and rollouts look like this. A container that has been restarted is a fault, and so is a pod
        that was unready for long before its deletion, as on a dead node.
        """
        pod = self.pods[name]
        metadata = pod["metadata"]
        status = pod.get("status") or {}
        ready = find_condition(status, "Ready")
        if "deletionTimestamp" in metadata:
            # the timestamp is the end of the grace period
            grace = metadata.get("deletionGracePeriodSeconds") or 0
            ages = [self.seconds_since(metadata["deletionTimestamp"]) + grace]
            if ready.get("status") == "False":
                ages.append(self.seconds_since(ready.get("lastTransitionTime")))
            return f"pod {name} is being deleted" if max(ages) < _REPLACE_SECONDS else ""
        is_new = self.seconds_since(metadata.get("creationTimestamp")) < _REPLACE_SECONDS
        has_crashed = any(_has_crashed(container) for container in _containers(status))
        is_starting = is_new and not has_crashed and not _is_gated(pod) and ready.get("status") != "True"
        return f"pod {name} is starting" if is_starting else ""

    def is_ready(self, name: str) -> bool:
        """Return whether the pod `name` exists, is ready and is not being deleted."""
        pod = self.pods.get(name)
        if pod is None or "deletionTimestamp" in pod["metadata"]:
            return False
        return find_condition(pod.get("status"), "Ready").get("status") == "True"

    def seconds_since(self, timestamp: object) -> float:
        """Return the age of an RFC 3339 timestamp. Without one it is infinite: grace needs proof of youth."""
        age = seconds_since(timestamp, self.now)
        return float("inf") if age is None else age


def unschedulable_reason(status: Mapping[str, Any]) -> str:
    """Return the scheduler's reason why no node takes a pod with this status; "" if it gives none."""
    scheduled = find_condition(status, "PodScheduled")
    if scheduled.get("status") == "True" or scheduled.get("reason") != "Unschedulable":
        return ""
    return str(scheduled.get("message") or "it is unschedulable")


def container_error(status: Mapping[str, Any]) -> str:
    """Return why a container of a pod with this status cannot be created; "" if waiting may help."""
    return _waiting_error(status, _IMAGE_ERRORS | _CONTAINER_ERRORS)


def _waiting_error(status: Mapping[str, Any], reasons: Collection[str]) -> str:
    for container in _containers(status):
        waiting = (container.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") in reasons:
            return f"{waiting['reason']}: {waiting.get('message') or 'no message'}"
    return ""


def _containers(status: Mapping[str, Any]) -> list[_Object]:
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def _is_gated(pod: _Object) -> bool:
    """Return whether the pod is kept from starting on purpose, as by the fence of a repair."""
    return bool((pod.get("spec") or {}).get("schedulingGates"))


def _has_crashed(container: _Object) -> bool:
    ended = (container.get("state") or {}).get("terminated") or {}
    return bool(container.get("restartCount") or ended.get("exitCode"))


def _has_started_a_container(status: _Object) -> bool:
    """Return whether a container runs or has run. A pod is Pending for as long as its init containers run."""
    for container in _containers(status):
        state = container.get("state") or {}
        if "running" in state or "terminated" in state or container.get("lastState"):
            return True
    return False


def _claim_problem(claim: _Object) -> str:
    """Return why no pod can use a PVC, as the end of a sentence; "" if it is usable."""
    if "deletionTimestamp" in claim["metadata"]:
        return "is being deleted"
    phase = (claim.get("status") or {}).get("phase")
    if phase == "Lost":
        return "has lost its volume"
    return "" if phase == "Bound" else "is not bound to a volume"


def with_findings(
    report: TriageReport, findings: Iterable[Diagnosis], *, instead_of: Collection[tuple[str, str]] = ()
) -> TriageReport:
    """Add findings about members that do not run, and drop the findings `instead_of` (id and member).

    The new findings come after those of their severity that concern the whole cluster or its primary, which
    are more urgent, and before those about other members, which may be consequences.
    """
    kept = [finding for finding in report.diagnoses if (finding.id, finding.member) not in instead_of]
    urgent = [finding for finding in kept if finding.member in {"", *report.primaries}]
    others = [finding for finding in kept if finding not in urgent]
    worst_first = (Severity.CRITICAL, Severity.WARNING, Severity.INFO)
    merged = sorted((*urgent, *findings, *others), key=lambda finding: worst_first.index(finding.severity))
    return replace(report, diagnoses=tuple(merged))


def with_changes(report: TriageReport, changes: Mapping[str, str]) -> TriageReport:
    """Mark the unhealthy members that are being made or replaced. `changes` describes that by member."""
    assessments = []
    for member in report.assessments:
        change = "" if member.health is Health.HEALTHY else changes.get(member.member, "")
        assessments.append(replace(member, changing=change))
    return replace(report, assessments=tuple(assessments))
