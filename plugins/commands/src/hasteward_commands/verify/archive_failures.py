"""Remember that a database's own archive was found broken, until a later test of it succeeds.

Such a test has no snapshot to store its verdict with. In Kubernetes the verdict is in an annotation of the
cluster's object, so that everybody sees it; otherwise it is in this machine's state.
"""

from __future__ import annotations

import json
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.app.clusters import Search
from hasteward.app.output.document import stamp
from hasteward.app.state import StateFile
from hasteward.domain.capability import Capability
from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.reading import Known, Unread
from hasteward.domain.snapshots.gaps import truncate_text
from hasteward.ports.discovery import ClusterObject, FoundCluster, annotated_time
from hasteward.scheduling.evidence import FailedRun
from hasteward.scheduling.promise import TaskKind

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.request import ClusterRequest

#: the annotation with the failure, as JSON
FAILURE = "native-verify-failure"
_MAX_MESSAGE = 600


def store_verdict(run: Execution, request: ClusterRequest, error: HastewardError | None) -> None:
    """Store the failure of an archive's restore test, or clear it if `error` is None.

    It goes into an annotation of the cluster's object, or else into this machine's state. If it cannot be
    stored, that is only a warning.
    """
    failure = {}
    if error:
        message = truncate_text(run.recorder.clean(error.message), _MAX_MESSAGE)
        failure = {"time": stamp(run.clock.now()), "code": error.code, "message": message}
    try:
        if declared := _cluster_object(run, request):
            if failure or LABEL_PREFIX + FAILURE in declared.annotations:
                annotations = {LABEL_PREFIX + FAILURE: json.dumps(failure) if failure else None}
                change = {"metadata": {"annotations": annotations}}
                run.kubernetes(request.access).patch(
                    declared.resource, declared.namespace, declared.name, change
                )
        elif failure or _state_file(request.cluster).read():
            _state_file(request.cluster).write(failure)
    except HastewardError as unstored:
        run.warn("verify.not_stored", f"`get status` will not know of this result: {unstored.message}")


def failure_on_object(discovered: FoundCluster) -> tuple[FailedRun, ...]:
    """Return the failed ``verify --method native`` that the cluster's annotation records.

    The tuple is empty if there is none, or if the operator's own test has succeeded since.
    """
    try:
        document = json.loads(discovered.annotation(FAILURE))
    except (ValueError, RecursionError):
        return ()
    return _parse_failure(
        document, discovered.cluster.flags, annotated_time(discovered, "last-native-verify")
    )


def failure_on_machine(cluster: ClusterRef, flags: str) -> tuple[FailedRun, ...]:
    """Return the failed archive test that this machine has stored. `flags` name the cluster in a command."""
    return _parse_failure(_state_file(cluster).read(), flags, None)


def _parse_failure(document: Any, flags: str, succeeded: datetime | None) -> tuple[FailedRun, ...]:
    """Convert a stored failure, ``{"time": ..., "code": ..., "message": ...}``, to a `FailedRun`.

    Returns an empty tuple if the document is invalid, or older than the last success at `succeeded`.
    """
    try:
        time = datetime.fromisoformat(document["time"])
        code = str(document["code"])
        message = str(document["message"])
    except (KeyError, TypeError, ValueError):
        return ()
    if time.tzinfo is None or (succeeded and succeeded > time):
        return ()
    failure = FailedRun(
        command=TaskKind.NATIVE_VERIFY.value,
        repository="",
        code=code,
        cause=message,
        next=f"hasteward verify {flags} --method native",
        since=time,
        succeeded=succeeded,
    )
    return (failure,)


def _state_file(cluster: ClusterRef) -> StateFile:
    """Return the file in which this machine stores a failed test of the cluster's archive."""
    return StateFile("archives", str(cluster))


def _cluster_object(run: Execution, request: ClusterRequest) -> ClusterObject | None:
    """Return the Kubernetes object that declares the cluster, or None if there is no such object."""
    cluster = request.cluster
    engine = run.plugins.engine(cluster.engine)
    if request.via is not None or not engine.supports(Capability.DISCOVER):
        return None
    listed = Search(request.access, cluster.namespace, {}).clusters(run, engine)
    if isinstance(listed, Unread):
        raise DependencyError(listed.reason)
    if not isinstance(listed, Known):
        return None
    for discovered in listed.value:
        if discovered.cluster == cluster:
            return discovered.declared_by
    return None
