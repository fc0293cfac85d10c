"""Wait for a helper pod to start, say why it does not, and delete it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.kubernetes_objects import claims_of
from hasteward.domain.suggestion import Hint, kubectl
from hasteward.pipelines.common.helper_failures import note_failure, note_start, recent_failures
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, ApiNotFound, Json
from hasteward_kubernetes.domain.holdups import SCHEDULING_SECONDS, container_error, unschedulable_reason
from hasteward_kubernetes.domain.quota import format_quantity, pod_usage

POLL_SECONDS = 0.5
#: the phases of a pod that does not run any more
ENDED = frozenset({"Failed", "Succeeded"})
#: the resources that a helper pod can need more of than the member
RESOURCES = ("cpu", "memory", "ephemeral-storage")
#: how long a pod on a member's volume may find no node; the member is down meanwhile, or the whole cluster
_ROOM_SECONDS = 30.0
_DELETE_ATTEMPTS = 5


def wait_until_running(context: EngineContext, namespace: str, name: str, *, since: float) -> None:
    """Poll a helper pod until it is running. Raise RunFailed if it cannot start, or takes too long.

    `since` is the time of its creation on the monotonic clock, so that pods which were created together
    share one deadline.
    """
    wait = Wait(context, "helper", f"helper pod {name} to start")
    while True:
        pod = context.kubernetes.get(PODS, namespace, name)
        status = pod.get("status") or {}
        if status.get("phase") == "Running":
            note_start(context, name)
            return
        age = context.clock.monotonic() - since
        reason = _failure_reason(status)
        if not reason and age >= _seconds_to_find_a_node(context, pod):
            reason = unschedulable_reason(status)
        if reason:
            text = f"the helper pod {name} cannot run: {reason}"
            hint = start_advice(pod, pod)
            raise note_failure(context, name, RunFailed(text, hint=hint, code="helper.failed"))
        if age >= context.tuning.delete_seconds:
            text = f"the helper pod {name} was not running after {context.tuning.delete_seconds:.0f} s"
            hint = Hint(start_advice(pod, pod), "\n--delete-timeout gives it more time")
            raise note_failure(context, name, RunFailed(text, hint=hint, code="helper.slow"))
        wait.sleep(POLL_SECONDS, unschedulable_reason(status))


def _seconds_to_find_a_node(context: EngineContext, pod: Json) -> float:
    """Return how long the pod may be unschedulable: a node may get room, or a new volume be provisioned."""
    waits_for_new_volume = "unbound" in unschedulable_reason(pod.get("status") or {})
    if waits_for_new_volume or not claims_of(pod):
        return SCHEDULING_SECONDS
    return 0.0 if recent_failures(context) else _ROOM_SECONDS


def _failure_reason(status: Mapping[str, Any]) -> str:
    """Return why a pod with this status will never start, or "" if it still may."""
    if status.get("phase") in ENDED:
        return str(status.get("message") or status.get("reason") or f"it is {status['phase']}")
    return container_error(status)


def start_advice(pod: Json, helper: Json) -> str:
    """Return what a person can do if `pod` does not start, which is the `helper` pod or its trial pod.

    The pod is deleted by the time the advice is read.
    """
    metadata = pod["metadata"]
    reason = unschedulable_reason(pod.get("status") or {})
    if not reason or "volume" in reason.lower():
        selector = f"--field-selector involvedObject.name={metadata['name']}"
        return kubectl(f"get events -n {metadata['namespace']} {selector}")
    if "Insufficient" not in reason:
        return Hint("let a node take this pod: ", kubectl("describe nodes"))
    amounts = {name: pod_usage(helper["spec"], name) for name in RESOURCES}
    stated = [f"{name} {format_quantity(amount)}" for name, amount in amounts.items() if amount]
    requests = ", ".join(stated) or "the defaults of its namespace"
    return Hint(f"let a node take this pod, which requests {requests}: ", kubectl("describe nodes"))


def remove_pod(context: EngineContext, namespace: str, name: str) -> None:
    """Delete a helper pod, with retries. If all attempts fail, only warn: the pod ends at its deadline."""
    wait = Wait(context, "helper", f"the API server to delete helper pod {name}")
    for attempt in range(1, _DELETE_ATTEMPTS + 1):
        try:
            context.kubernetes.delete(PODS, namespace, name)
        except ApiNotFound:
            return
        except HastewardError as error:
            if attempt == _DELETE_ATTEMPTS:
                text = (
                    f"the helper pod {name} could not be deleted ({error.message}); it ends at its deadline"
                )
                context.reporter.emit(Warned("helper.left", text))
                return
            wait.sleep(POLL_SECONDS * attempt, error.message)
        else:
            return
