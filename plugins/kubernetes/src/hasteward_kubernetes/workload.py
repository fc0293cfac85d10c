"""Read the objects that show why a member does not start."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward.domain.reading import Known
from hasteward.domain.report import Health, TriageReport
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, STATEFUL_SETS, Json, PodRef, Resource
from hasteward.ports.reading import attempt
from hasteward_kubernetes.domain.holdups import Holdup, HoldupKind, Workload
from hasteward_kubernetes.domain.stateful_sets import FindingIds, quota_holdup, with_stateful_set
from hasteward_kubernetes.quota import QUOTAS


def read_workload(context: EngineContext, namespace: str, *, labels: str = "") -> Workload | None:
    """List the pods with these `labels`, and the namespace's PVCs and quotas.

    Returns None if the pods or the PVCs cannot be listed, because an object would then seem to be missing.
    """

    def by_name(resource: Resource, selector: str = "") -> dict[str, Json]:
        bodies = context.kubernetes.list(resource, namespace, labels=selector)
        return {body["metadata"]["name"]: body for body in bodies}

    # The quotas come first, so that an object that is created meanwhile is not counted twice.
    quotas = attempt("the list of quotas", lambda: tuple(by_name(QUOTAS).values()))
    pods = attempt("the list of pods", lambda: by_name(PODS, labels))
    claims = attempt("the list of PVCs", lambda: by_name(PERSISTENT_VOLUME_CLAIMS))
    if not isinstance(pods, Known) or not isinstance(claims, Known):
        return None
    known_quotas = quotas.value if isinstance(quotas, Known) else None
    return Workload(namespace, pods.value, claims.value, known_quotas, context.clock.now())


def _read_stateful_set(context: EngineContext, namespace: str, name: str) -> Json | None:
    sets = attempt("the list of StatefulSets", lambda: context.kubernetes.list(STATEFUL_SETS, namespace))
    bodies = sets.value if isinstance(sets, Known) else []
    return next((body for body in bodies if body["metadata"]["name"] == name), None)


def lasting_holdup(context: EngineContext, pod: PodRef) -> Holdup | None:
    """Return the known cause that keeps a pod from being created or started. None also if a read fails."""
    workload = read_workload(context, pod.namespace)
    if workload is None:
        return None
    if pod.name in workload.pods:
        holdup = workload.pod_holdup(pod.name)
        # An old pod that is Pending without a reason may just have been released by a repair.
        is_unexplained = holdup is not None and holdup.kind is HoldupKind.OTHER and not holdup.evidence
        return None if is_unexplained else holdup
    if not workload.quotas:
        return None
    stateful_set = _read_stateful_set(context, pod.namespace, pod.name.rpartition("-")[0])
    return quota_holdup(stateful_set, workload, pod.name) if stateful_set else None


def explain_members(
    context: EngineContext,
    report: TriageReport,
    stateful_set: str,
    ids: FindingIds,
    changes: Mapping[str, str] | None = None,
) -> TriageReport:
    """Add to a report what holds up the pods of a StatefulSet, and mark those that are only being replaced.

    `changes` describes members of which the engine knows that they are being made. The report stays as it is
    if all members are healthy, if the database's operator is ending an outage, or if a read fails.
    """
    if report.recovering or all(member.health is Health.HEALTHY for member in report.assessments):
        return report
    namespace = report.cluster.namespace
    body = _read_stateful_set(context, namespace, stateful_set)
    workload = None if body is None else read_workload(context, namespace)
    if body is None or workload is None:
        return report
    return with_stateful_set(report, body, workload, ids, changes or {})
