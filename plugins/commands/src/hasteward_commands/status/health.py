"""Find the health of one cluster for ``get status``, by a triage or from the operator's annotations."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.app.output.results import ClusterData
from hasteward.app.threads import call_with_timeout
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.events import Event, Warned
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.report import Health
from hasteward.plugins import Engine
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import PODS
from hasteward.ports.request import ClusterRequest
from hasteward_commands.status.results import ClusterStatusData
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import TriageState, state_and_reason

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: how long the triage of a named cluster may take
_TRIAGE_SECONDS = 120
_HIBERNATED = "it is hibernated: its servers were stopped on purpose"


def published_health(cluster: FoundCluster) -> ClusterStatusData:
    """Return the result of the operator's last triage, from the annotations on the cluster's object."""
    annotations = {
        name.removeprefix(LABEL_PREFIX): text
        for name, text in cluster.annotations.items()
        if name.startswith(LABEL_PREFIX)
    }
    state = annotations.get("last-triage-result", "")
    reason = annotations.get("last-triage-reason", "")
    if cluster.problem:
        state = TriageState.UNREAD
        reason = cluster.problem
    elif cluster.paused:
        state = TriageState.UNTRIAGED
        reason = _HIBERNATED
    elif state not in set(TriageState):
        state = TriageState.UNTRIAGED
        reason = cluster.untriaged or "no operator has triaged it"
    triaged = annotated_time(cluster, "last-triage")
    return ClusterStatusData(
        ClusterData.of(cluster.cluster), state, reason, triaged=triaged, annotations=annotations
    )


def check_health_with_timeout(
    run: Execution, request: ClusterRequest, cluster: FoundCluster
) -> ClusterStatusData:
    """Triage a cluster, and report it as unread if that takes too long.

    An API server that never answers takes minutes for each read, and would hold back all other clusters.
    """
    engine = run.plugins.engine(request.cluster.engine)
    try:
        return call_with_timeout(lambda: check_health(run, request, engine, cluster), _TRIAGE_SECONDS)
    except TimeoutError:
        reason = f"no answer within {_TRIAGE_SECONDS} s"
        return ClusterStatusData(ClusterData.of(cluster.cluster), TriageState.UNREAD, reason)


def check_health(
    run: Execution, request: ClusterRequest, engine: Engine, cluster: FoundCluster
) -> ClusterStatusData:
    """Triage a cluster, and return its row for ``get status``.

    If the triage needs ``pods/exec`` and this role lacks that privilege, the cluster is shown as untriaged
    rather than as a problem.
    """
    status = _triage(run, request, engine, cluster)
    if cluster.untriaged_without_exec and status.state in {TriageState.UNKNOWN, TriageState.UNREAD}:
        with suppress(HastewardError):
            if not run.kubernetes(request.access).may("create", PODS, cluster.cluster.namespace, "exec"):
                reason = "this role may not query its servers; --published shows the operator's triage"
                return ClusterStatusData(status.cluster, TriageState.UNTRIAGED, reason)
    return status


def _triage(
    run: Execution, request: ClusterRequest, engine: Engine, cluster: FoundCluster
) -> ClusterStatusData:
    """Run the engine's triage, if the cluster can be triaged. A failure is returned as the state "unread"."""
    cluster_data = ClusterData.of(cluster.cluster)
    if cluster.problem:
        return ClusterStatusData(cluster_data, TriageState.UNREAD, cluster.problem)
    if cluster.paused:
        return ClusterStatusData(cluster_data, TriageState.UNTRIAGED, _HIBERNATED)
    if cluster.untriaged:
        return ClusterStatusData(cluster_data, TriageState.UNTRIAGED, cluster.untriaged)
    try:
        spec = engine.require(Capability.TRIAGE)
    except InvalidInput as error:
        return ClusterStatusData(cluster_data, TriageState.UNTRIAGED, error.message)
    context = replace(run.context(request), reporter=_WarningForwarder(run, cluster.cluster))
    try:
        report = spec.triage(context=context, cluster=cluster.cluster)
    except Exception as failure:  # noqa: BLE001  it must not stop the triage of other clusters
        return ClusterStatusData(cluster_data, TriageState.UNREAD, as_hasteward_error(failure).message)
    state, reason = state_and_reason(triage_data(report))
    return ClusterStatusData(
        cluster=cluster_data,
        state=state,
        reason=reason,
        members=len(report.assessments),
        healthy=sum(member.health is Health.HEALTHY for member in report.assessments),
        primaries=report.primaries,
        failover_off=report.failover_off,
    )


@dataclass(frozen=True, slots=True)
class _WarningForwarder:
    """A reporter that forwards only warnings, with the cluster's name, as many are triaged at once."""

    run: Execution
    cluster: ClusterRef

    def emit(self, event: Event) -> None:
        """Forward a warning with the cluster's name in front, and drop all other events."""
        if isinstance(event, Warned):
            self.run.warn(event.code, f"{self.cluster}: {event.text}")
