"""Learn before a member is stopped whether the helper pods on its volumes will start.

A dry run shows quotas and policies. Only a real pod shows whether a node has room and gets the image, so a
trial pod stands in for each helper pod. It mounts nothing, and exits at once.

Only evidence refuses a repair. A trial pod that is not admitted beside the member, or is slow, shows nothing.
"""

from __future__ import annotations

import contextlib
import copy
import json
from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal

from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.kubernetes_objects import claims_of
from hasteward.pipelines.common.helper_failures import note_failure
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, Json
from hasteward_kubernetes.admission import create_pod_if_room, try_creating
from hasteward_kubernetes.domain.holdups import container_error, unschedulable_reason
from hasteward_kubernetes.domain.quota import format_quantity, pod_usage
from hasteward_kubernetes.helper_starts import ENDED, RESOURCES, remove_pod, start_advice

#: ends the name of a trial pod
TRIAL_SUFFIX = "-trial"
#: The scheduler answers at once. This is the time in which a pod that is being deleted makes room.
_TRIAL_SECONDS = 10.0
_POLL_SECONDS = 0.2


@dataclass(frozen=True, slots=True)
class _Trial:
    """The manifests of a `helper` pod and of its trial pod (`body`).

    `replaced` are the pods that will have made way when the helper pod starts.
    """

    helper: Json
    body: Json
    replaced: tuple[Json, ...]

    @property
    def name(self) -> str:
        """The name of the trial pod."""
        return str(self.body["metadata"]["name"])


def require_helpers(context: EngineContext, namespace: str, manifests: Sequence[Json]) -> None:
    """Raise Refused if it can be seen now that a helper pod will not start, or a PVC not be admitted.

    Core does this for the `MANIFEST` arguments of a plan, before its first change. It takes up to ten
    seconds. A plan that begins with an urgent fence has no such arguments, and calls this behind the fence.
    """
    for body in manifests:
        try_creating(context, namespace, body)
    helpers = [body for body in manifests if body["kind"] == "Pod"]
    if not helpers:
        return
    with contextlib.ExitStack() as cleanup:
        open_trials = _create_trials(context, namespace, helpers, cleanup)
        wait = Wait(context, "helper", "a trial of the helper pods", _TRIAL_SECONDS)
        while True:
            is_last_look = wait.is_over
            open_trials = [
                trial for trial in open_trials if not _has_ended(context, namespace, trial, last=is_last_look)
            ]
            if not open_trials or is_last_look:
                return
            wait.sleep(_POLL_SECONDS)


def _create_trials(
    context: EngineContext, namespace: str, helpers: Sequence[Json], cleanup: contextlib.ExitStack
) -> list[_Trial]:
    """Create the trial pods, and return those that exist. `cleanup` deletes them."""
    created = []
    with contextlib.suppress(HastewardError):  # a request that fails says nothing about the helper pods
        for trial in _plan_trials(helpers, context.kubernetes.list(PODS, namespace)):
            cleanup.callback(remove_pod, context, namespace, trial.name)
            if create_pod_if_room(context, namespace, trial.body):
                created.append(trial)
    return created


def _plan_trials(helpers: Sequence[Json], pods: Sequence[Json]) -> list[_Trial]:
    """Return one trial for all helper pods that need the same. `pods` are those of the namespace."""
    claims = {claim for helper in helpers for claim in claims_of(helper)}
    on_volumes = [pod for pod in pods if claims & set(claims_of(pod)) and _takes_room(pod)]
    trials: dict[str, _Trial] = {}
    for helper in helpers:
        own_claims = set(claims_of(helper))
        nodes = {pod["spec"]["nodeName"] for pod in on_volumes if own_claims & set(claims_of(pod))}
        replaced = tuple(pod for pod in on_volumes if pod["spec"]["nodeName"] in nodes)
        body = _trial_manifest(helper, replaced)
        trials.setdefault(json.dumps(body["spec"], sort_keys=True), _Trial(helper, body, replaced))
    return list(trials.values())


def _takes_room(pod: Json) -> bool:
    return bool(pod["spec"].get("nodeName")) and (pod.get("status") or {}).get("phase") not in ENDED


def _trial_manifest(helper: Json, replaced: Sequence[Json]) -> Json:
    """Return the manifest of a pod that fits beside the `replaced` pods if the helper fits in their place."""
    body = copy.deepcopy(helper)
    body["metadata"]["name"] += TRIAL_SUFFIX
    spec = body["spec"]
    spec["volumes"] = []
    container = spec["containers"][0]
    container["command"] = ["true"]
    container["volumeMounts"] = []
    limits = (container.get("resources") or {}).get("limits") or {}
    container["resources"] = {
        # A request of 0 is stated too, or a LimitRange would put in its default.
        "requests": {name: format_quantity(_extra_request(helper, replaced, name)) for name in RESOURCES},
        "limits": {name: limits[name] for name in RESOURCES if name in limits},
    }
    if replaced and "affinity" not in spec:
        # The helper may run on any node that gets the volume, but the member's node is the likeliest.
        nodes = sorted({pod["spec"]["nodeName"] for pod in replaced})
        preference = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": nodes[:1]}]}
        terms = [{"weight": 100, "preference": preference}]
        spec["affinity"] = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    return body


def _extra_request(helper: Json, replaced: Sequence[Json], resource: str) -> Decimal:
    """Return how much more of a resource the helper pod requests than the `replaced` pods set free."""
    freed = sum((pod_usage(pod["spec"], resource) for pod in replaced), Decimal())
    return max(pod_usage(helper["spec"], resource) - freed, Decimal())


def _has_ended(context: EngineContext, namespace: str, trial: _Trial, *, last: bool) -> bool:
    """Look at a trial pod, and return whether it has nothing more to show. Raise Refused if it has failed.

    An unschedulable pod fails only at the `last` look. A pod that has passed is deleted, to make room for
    the others.
    """
    try:
        pod = context.kubernetes.get(PODS, namespace, trial.name)
    except HastewardError:
        return True
    status = pod.get("status") or {}
    reason = unschedulable_reason(status)
    if _has_passed(trial, pod) or _lacks_only_a_slot(trial, reason):
        remove_pod(context, namespace, trial.name)
        return True
    cause = container_error(status) or (reason if last else "")
    if not cause:
        return False
    text = f"the helper pod {trial.helper['metadata']['name']} would not start: {cause}"
    error = Refused(text, hint=start_advice(pod, trial.helper), code="helper.would_not_start")
    raise note_failure(context, trial.name, error)


def _has_passed(trial: _Trial, pod: Json) -> bool:
    """Return whether the trial pod has a node, and need not show that the node gets the image.

    It need not on a node where the helper pod may never run, or where a member runs from that image.
    """
    if (pod.get("status") or {}).get("phase", "Pending") != "Pending":
        return True
    node = pod["spec"].get("nodeName")
    if not node:
        return False
    neighbours = [member for member in trial.replaced if member["spec"]["nodeName"] == node]
    if not neighbours:
        return True
    container = pod["spec"]["containers"][0]
    is_cached = any(_has_pulled(member, container["image"]) for member in neighbours)
    return is_cached and container.get("imagePullPolicy") != "Always"


def _has_pulled(pod: Json, image: str) -> bool:
    """Return whether a container of the pod was made from this image."""
    containers = pod["spec"].get("containers") or ()
    names = {container["name"] for container in containers if container.get("image") == image}
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    return any(status["name"] in names and status.get("imageID") for status in statuses)


def _lacks_only_a_slot(trial: _Trial, reason: str) -> bool:
    """Return whether a node is only at its limit of pods. The helper pod will get the member's slot."""
    return bool(trial.replaced) and "Too many pods" in reason and "Insufficient" not in reason
