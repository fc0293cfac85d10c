"""Fit the pods of hasteward to a namespace's quotas, and learn beforehand whether they are admitted."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from hasteward.domain.errors import HastewardError, InvalidInput, Refused
from hasteward.domain.kubernetes_objects import claims_in_use, claims_of
from hasteward.domain.suggestion import Hint, kubectl
from hasteward.pipelines.common.helper_failures import note_failure, recent_failures
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    ApiConflict,
    ApiForbidden,
    Json,
    Resource,
)
from hasteward_kubernetes.domain.quota import parse_quantity, parse_shortages, side_and_resource

#: An annotation for a `MANIFEST`: the member keeps a pod, perhaps a gated one, and so its part of a quota.
BESIDE_MEMBER = "hasteward.prplanit.com/beside-member"
#: the highest requests of a pod that runs beside a member: a node seldom has room for two members
_MODEST_REQUESTS = {"cpu": "100m", "memory": "256Mi", "ephemeral-storage": "64Mi"}
#: limits for a quota that demands them although the member has none
_DEFAULT_LIMITS = {"cpu": "1", "memory": "1Gi"}
#: with less than this, a pod could not do its work
_MIN_RESOURCES = {"cpu": "10m", "memory": "64Mi"}
_OUT_OF_RANGE = re.compile(r"(?:maximum|minimum) \S+ usage per|limit to request ratio")
_NO_CONSTRAINT = "unable to validate against any security context constraint"
#: a quota counts a deleted pod for a moment longer
_QUOTA_SECONDS = 15.0
_MAX_ATTEMPTS = 4
_KINDS = {"Pod": PODS, "PersistentVolumeClaim": PERSISTENT_VOLUME_CLAIMS}


@dataclass(frozen=True, slots=True)
class Provisions:
    """The resources and extensions of a member's container, which a helper pod needs too.

    `requests` and `limits` are the container's resources. `images` are the images that are mounted as volumes
    (extensions), each as a pair of volume source and mount. `library_path` is where the server finds their
    libraries.
    """

    requests: Mapping[str, str] = field(default_factory=dict)
    limits: Mapping[str, str] = field(default_factory=dict)
    images: tuple[tuple[Mapping[str, Any], Mapping[str, Any]], ...] = ()
    library_path: str = ""

    @classmethod
    def of(cls, spec: Mapping[str, Any], container: str) -> Self:
        """Read the resources and image volumes of `container` from the spec of a pod or a pod template."""
        container_spec = find_container(spec.get("containers") or (), container)
        requests = _quantities(container_spec, "requests")
        limits = _quantities(container_spec, "limits")
        volumes = spec.get("volumes") or ()
        image_sources = {volume["name"]: volume["image"] for volume in volumes if volume.get("image")}
        mounts = container_spec.get("volumeMounts") or ()
        images = tuple(
            (image_sources[mount["name"]], mount) for mount in mounts if mount["name"] in image_sources
        )
        environment = {
            variable["name"]: variable.get("value") for variable in container_spec.get("env") or ()
        }
        library_path = str(environment.get("LD_LIBRARY_PATH") or "")
        return cls(
            requests=limits | requests,  # a request that is left out equals the limit
            limits=limits,
            images=images,
            library_path=library_path if images else "",
        )

    def resources(self, *, beside: bool) -> Json:
        """Return the ``resources`` of a helper pod's container.

        A pod that takes the member's place gets the member's resources. A pod that runs `beside` the member
        requests only a little, because a node seldom has room for two members.
        """
        requests = dict(self.requests)
        limits = dict(self.limits)
        if beside:
            requested = {
                name: value for name, value in (limits | requests).items() if name in _MODEST_REQUESTS
            }
            requests = {
                name: min(value, _MODEST_REQUESTS[name], key=parse_quantity)
                for name, value in requested.items()
            }
            limits = {name: value for name, value in limits.items() if name in _MODEST_REQUESTS}
        resources = {"requests": requests, "limits": limits}
        return {side: quantities for side, quantities in resources.items() if quantities}


def find_container(containers: Iterable[Mapping[str, Any]], name: str) -> Mapping[str, Any]:
    """Return the entry with this name from a pod's ``containers`` or ``containerStatuses``, or {}."""
    for container in containers:
        if container.get("name") == name:
            return container
    return {}


def _quantities(container: Mapping[str, Any], side: str) -> dict[str, str]:
    """Return a container's resource quantities as text. `side` is ``requests`` or ``limits``."""
    resources = container.get("resources") or {}
    return {name: str(value) for name, value in (resources.get(side) or {}).items()}


def create_pod(context: EngineContext, namespace: str, body: Json) -> None:
    """Create a helper pod, adjusted to the namespace's rules. Raises Refused if it is not admitted.

    An exceeded quota is retried for a few seconds, because a quota counts a deleted pod for a moment longer.
    """
    wait = Wait(context, "helper", "room in the quota for a helper pod")
    seconds = 0.0 if recent_failures(context) else _QUOTA_SECONDS
    while True:
        refusal = _create_with_adjustments(context.kubernetes.create, PODS, namespace, body)
        if refusal is None:
            return
        if not parse_shortages(refusal.message) or wait.waited >= seconds:
            raise _not_admitted_error(context, namespace, body, refusal)
        wait.sleep(1)


def create_pod_if_room(context: EngineContext, namespace: str, body: Json) -> bool:
    """Create a helper pod without adjusting it. Return False if a quota or a policy does not admit it now."""
    try:
        context.kubernetes.create(PODS, namespace, body)
    except ApiForbidden, InvalidInput:
        return False
    return True


def can_be_tried(body: object) -> bool:
    """Return whether `body` is the manifest of a pod or a PVC, the kinds that `try_creating` accepts."""
    return isinstance(body, dict) and body.get("kind") in _KINDS


def try_creating(context: EngineContext, namespace: str, body: Json) -> None:
    """Raise Refused if the API server would not admit a pod or a PVC. Nothing is created.

    Pods that use the same PVCs are deleted before the new pod starts, so their part of a quota counts as
    free, unless the new pod has the annotation `BESIDE_MEMBER`.
    """
    resource = _KINDS[body["kind"]]
    try:
        refusal = _create_with_adjustments(context.kubernetes.try_create, resource, namespace, body)
    except ApiConflict:  # it exists already, so it was admitted
        return
    if refusal is None:
        return
    exceeded = parse_shortages(refusal.message)
    is_beside_member = BESIDE_MEMBER in (body["metadata"].get("annotations") or {})
    if exceeded and resource == PODS and not is_beside_member:
        replaced_specs = [
            pod["spec"]
            for pod in context.kubernetes.list(PODS, namespace)
            if claims_in_use(pod) & set(claims_of(body))
        ]
        if all(shortage.ends_without(replaced_specs) for shortage in exceeded):
            return
    raise _not_admitted_error(context, namespace, body, refusal)


def _create_with_adjustments(
    create: Callable[[Resource, str, Json], object], resource: Resource, namespace: str, body: Json
) -> HastewardError | None:
    """Call `create`; if a quota or a policy refuses a pod, adjust the pod to the refusal and try again.

    Returns None if the object was admitted, otherwise the last refusal.
    """
    refusal = None
    for _ in range(_MAX_ATTEMPTS):
        try:
            create(resource, namespace, body)
        except (ApiForbidden, InvalidInput) as error:
            if error.code not in {"kubernetes.forbidden", "kubernetes.invalid"} or error.hint:
                raise  # not a policy: the hint names a permission that is missing
            refusal = error
        else:
            return None
        refitted = _adjust_to_refusal(body, refusal.message) if resource == PODS else body
        if refitted == body:
            break
        body = refitted
    return refusal


def _adjust_to_refusal(body: Json, message: str) -> Json:
    """Return the pod with its resources or its user adjusted to the API server's refusal `message`.

    A pod that writes to a member's volumes is returned unchanged. It has the member's own resources, so if it
    is refused, the member could not start afterwards either.
    """
    if any(not claim.get("readOnly") for claim in _pvc_volumes(body)):
        return body
    adjusted = copy.deepcopy(body)
    container = adjusted["spec"]["containers"][0]
    if _NO_CONSTRAINT in message and not _pvc_volumes(body):
        # OpenShift gives each namespace its own user ids, and assigns one to a pod that names none.
        adjusted["spec"].get("securityContext", {}).pop("fsGroup", None)
        for name in ("runAsUser", "runAsGroup"):
            container.get("securityContext", {}).pop(name, None)
        return adjusted
    resources = container.setdefault("resources", {})
    resources.setdefault("requests", {})
    resources.setdefault("limits", {})
    original_resources = copy.deepcopy(resources)
    for name in _MIN_RESOURCES:
        _adjust_resource(resources, name, message)
    return body if resources == original_resources else adjusted


def _adjust_resource(resources: Json, name: str, message: str) -> None:
    """Change a container's ``cpu`` or ``memory`` (`name`) in place to what the refusal `message` allows.

    Values that a quota demands are added, and values outside a LimitRange are removed. Values that exceed a
    quota are lowered to what is left of it, unless that is too little to work with.
    """
    requests = resources["requests"]
    limits = resources["limits"]
    if "must specify" in message:
        limits.setdefault(name, _DEFAULT_LIMITS[name])
        requests.setdefault(name, min(limits[name], _MODEST_REQUESTS[name], key=parse_quantity))
    elif _OUT_OF_RANGE.search(message):  # the LimitRange then sets its defaults
        requests.pop(name, None)
        limits.pop(name, None)
    for shortage in parse_shortages(message):
        side, resource = side_and_resource(shortage.key)
        available = shortage.limited - shortage.used
        if resource == name and available >= parse_quantity(_MIN_RESOURCES[name]):
            resources[side][name] = f"{int(available * 1000)}m" if name == "cpu" else str(int(available))
    if name in requests and name in limits:
        requests[name] = min(requests[name], limits[name], key=parse_quantity)


def _pvc_volumes(pod: Json) -> list[Json]:
    volumes = pod["spec"].get("volumes") or ()
    return [volume["persistentVolumeClaim"] for volume in volumes if "persistentVolumeClaim" in volume]


def _not_admitted_error(
    context: EngineContext, namespace: str, body: Json, refusal: HastewardError
) -> HastewardError:
    """Return the error for an object that is not admitted, and remember it as a failure of this run."""
    hint = "let the admission policy allow objects with the label app.kubernetes.io/managed-by=hasteward"
    if "must specify" in refusal.message:
        hint = (
            "give the database's pods the resources that the quota demands, or add a LimitRange with defaults"
        )
    elif "quota" in refusal.message:
        hint = Hint(
            "raise the quota, or free a part of it: ", kubectl(f"describe resourcequota -n {namespace}")
        )
    error = Refused(
        f"a {body['kind']} that is needed is not admitted: {refusal.message}",
        hint=hint,
        code="helper.not_admitted",
    )
    return note_failure(context, str(body["metadata"]["name"]), error)
