"""Remember that a database's own archive was found broken, until a later test of it succeeds.

Such a test has no snapshot to store its verdict with. In Kubernetes the verdict is in an annotation of the
cluster's object, so that everybody sees it; otherwise it is in this machine's state.
"""

from __future__ import annotations

import json
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.app.clusters import Search
from hasteward.app.document import stamp
from hasteward.app.state import StateFile
from hasteward.domain.capability import Capability
from hasteward.domain.container import LABEL_PREFIX
from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.domain.gaps import clipped
from hasteward.domain.reading import Known, Unread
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


def remember(run: Execution, request: ClusterRequest, error: HastewardError | None) -> None:
    """Store the verdict; `error` is None if the archive is sound. Only warns if that is not possible."""
    failure = {}
    if error:
        message = clipped(run.recorder.clean(error.message), _MAX_MESSAGE)
        failure = {"time": stamp(run.clock.now()), "code": error.code, "message": message}
    try:
        if declared := _object_of(run, request):
            if failure or LABEL_PREFIX + FAILURE in declared.annotations:
                annotations = {LABEL_PREFIX + FAILURE: json.dumps(failure) if failure else None}
                change = {"metadata": {"annotations": annotations}}
                run.kubernetes(request.access).patch(
                    declared.resource, declared.namespace, declared.name, change
                )
        elif failure or _file(request.cluster).read():
            _file(request.cluster).write(failure)
    except HastewardError as unstored:
        run.warn("verify.not_stored", f"`get status` will not know of this result: {unstored.message}")


def failure_on_object(found: FoundCluster) -> tuple[FailedRun, ...]:
    """The failure in the annotation of a cluster, unless the operator's own test has succeeded since."""
    try:
        document = json.loads(found.annotation(FAILURE))
    except (ValueError, RecursionError):
        return ()
    return _facts(document, found.cluster.flags, annotated_time(found, "last-native-verify"))


def failure_on_machine(cluster: ClusterRef, flags: str) -> tuple[FailedRun, ...]:
    """The failure that this machine remembers. `flags` name the cluster in a command."""
    return _facts(_file(cluster).read(), flags, None)


def _facts(document: Any, flags: str, succeeded: datetime | None) -> tuple[FailedRun, ...]:
    try:
        time = datetime.fromisoformat(document["time"])
        code, message = str(document["code"]), str(document["message"])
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


def _file(cluster: ClusterRef) -> StateFile:
    return StateFile("archives", str(cluster))


def _object_of(run: Execution, request: ClusterRequest) -> ClusterObject | None:
    cluster = request.cluster
    engine = run.plugins.engine(cluster.engine)
    if request.via is not None or not engine.supports(Capability.DISCOVER):
        return None
    listed = Search(request.access, cluster.namespace, {}).clusters(run, engine)
    if isinstance(listed, Unread):
        raise DependencyError(listed.reason)
    for found in listed.value if isinstance(listed, Known) else ():
        if found.cluster == cluster:
            return found.declared_by
    return None
