"""Remember that a database's own archive was found broken, until a later test of it succeeds.

In Kubernetes the verdict is in an annotation of the cluster's object, so that everybody sees it; otherwise it
is in this machine's state. For saved logs, a success is remembered too.
"""

from __future__ import annotations

import json
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.app.clusters import Search
from hasteward.app.output.document import stamp
from hasteward.app.state import StateFile
from hasteward.domain.capability import Capability
from hasteward.domain.errors import DependencyError, HastewardError, Refused
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.reading import Known, Unread
from hasteward.domain.snapshots.gaps import truncate_text
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.discovery import ClusterObject, FoundCluster, annotated_time
from hasteward_monitoring.scheduling.evidence import FailedRun, ReplayTest
from hasteward_monitoring.scheduling.promise import TaskKind
from hasteward_monitoring.scheduling.replay_tests import REPLAY_FAILED

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.request import ClusterRequest

#: the annotation with the failure, as JSON
FAILURE = "native-verify-failure"
#: the annotation with the time at which the saved logs have last replayed
REPLAYED = "last-log-replay"
_MAX_MESSAGE = 600


def store_verdict(
    run: Execution,
    request: ClusterRequest,
    error: HastewardError | None,
    *,
    has_replayed: bool = False,
    is_superseded: bool = False,
) -> None:
    """Store the failure of an archive's restore test, or clear it if `error` is None.

    `has_replayed` means that the test has passed with saved logs, and `is_superseded` that a backup has
    already followed the logs that failed. If the verdict cannot be stored, that is only a warning.
    """
    now = stamp(run.clock.now())
    failure: dict[str, str | bool] = {}
    if error:
        message = truncate_text(run.recorder.clean(cause_of(error)), _MAX_MESSAGE)
        failure = {"time": now, "code": error.code, "message": message}
        if is_superseded:
            failure["superseded"] = True
    try:
        if declared := _cluster_object(run, request):
            annotations: dict[str, str | None] = {LABEL_PREFIX + REPLAYED: now} if has_replayed else {}
            if failure or LABEL_PREFIX + FAILURE in declared.annotations:
                annotations[LABEL_PREFIX + FAILURE] = json.dumps(failure) if failure else None
            if annotations:
                change = {"metadata": {"annotations": annotations}}
                run.kubernetes(request.access).patch(
                    declared.resource, declared.namespace, declared.name, change
                )
        elif failure or has_replayed or _state_file(request.cluster).read():
            _state_file(request.cluster).write({"replayed": now} if has_replayed else failure)
    except HastewardError as unstored:
        run.warn("verify.not_stored", f"`get status` will not know of this result: {unstored.message}")


def cause_of(error: HastewardError) -> str:
    """Return the engine's own words for a failed test. What is at stake changes with the next backup."""
    cause = error.__cause__
    return cause.message if error.code == REPLAY_FAILED and isinstance(cause, Refused) else error.message


def verdict_on_object(discovered: FoundCluster) -> tuple[FailedRun | ReplayTest, ...]:
    """Return what the cluster's annotations record about the last test of its archive.

    A failure is left out if the operator's own test has succeeded since.
    """
    flags = discovered.cluster.flags
    try:
        document = json.loads(discovered.annotation(FAILURE))
    except ValueError, RecursionError:
        document = None
    if failure := _parse_failure(document, flags, annotated_time(discovered, "last-native-verify")):
        return failure
    replayed = annotated_time(discovered, REPLAYED)
    return (ReplayTest(replayed, flags),) if replayed else ()


def verdict_on_machine(cluster: ClusterRef, flags: str) -> tuple[FailedRun | ReplayTest, ...]:
    """Return the archive test that this machine has stored. `flags` name the cluster in a command."""
    document = _state_file(cluster).read()
    try:
        return (ReplayTest(datetime.fromisoformat(document["replayed"]), flags),)
    except KeyError, TypeError, ValueError:
        return _parse_failure(document, flags, None)


def _parse_failure(
    document: Any, flags: str, succeeded: datetime | None
) -> tuple[FailedRun | ReplayTest, ...]:
    """Convert a stored failure, ``{"time": ..., "code": ..., "message": ...}``, to a fact.

    Returns an empty tuple if the document is invalid, or older than the last success at `succeeded`.
    """
    try:
        time = datetime.fromisoformat(document["time"])
        code = str(document["code"])
        message = str(document["message"])
    except KeyError, TypeError, ValueError:
        return ()
    if time.tzinfo is None or (succeeded and succeeded > time):
        return ()
    if code == REPLAY_FAILED:
        return (ReplayTest(time, flags, message, is_superseded=bool(document.get("superseded"))),)
    failure = FailedRun(
        command=TaskKind.NATIVE_VERIFY.value,
        repository="",
        code=code,
        cause=message,
        next=Suggestion("verify", flags, method="native"),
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
