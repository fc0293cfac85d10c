"""Fit the pods of hasteward to a namespace's quotas, and learn beforehand whether they are admitted."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from hasteward.domain.errors import HastewardError, InvalidInput, Refused
from hasteward.domain.quota import amount, shortages, side_and_resource
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    ApiConflict,
    ApiForbidden,
    Json,
    Resource,
)

#: What a pod requests at most while the member's own may still run: a node seldom has room for two members.
_MODEST = {"cpu": "100m", "memory": "256Mi", "ephemeral-storage": "64Mi"}
#: limits for a quota that demands them although the member has none
_USUAL = {"cpu": "1", "memory": "1Gi"}
#: with less than this, a pod could not do its work
_LEAST = {"cpu": "10m", "memory": "64Mi"}
_OUT_OF_RANGE = re.compile(r"(?:maximum|minimum) \S+ usage per|limit to request ratio")
_NO_CONSTRAINT = "unable to validate against any security context constraint"
#: a quota counts a deleted pod for a moment longer
_QUOTA_SECONDS = 15.0
_REFITS = 4
_ENDED = frozenset({"Failed", "Succeeded"})
_KINDS = {"Pod": PODS, "PersistentVolumeClaim": PERSISTENT_VOLUME_CLAIMS}


@dataclass(frozen=True, slots=True)
class Provisions:
    """What a member's container has beside its image, and a pod of ours needs too: `requests` and `limits`,
    and `images` that are mounted as volumes (extensions), each as its volume source and its mount.
    `library_path` is where the server finds their libraries.
    """

    requests: Mapping[str, str] = field(default_factory=dict)
    limits: Mapping[str, str] = field(default_factory=dict)
    images: tuple[tuple[Mapping[str, Any], Mapping[str, Any]], ...] = ()
    library_path: str = ""

    @classmethod
    def of(cls, spec: Mapping[str, Any], container: str) -> Self:
        """Those of `container` in the spec of a pod, or of a template for one."""
        own: Json = next((one for one in spec.get("containers") or () if one.get("name") == container), {})
        stated = own.get("resources") or {}
        requests, limits = (
            {name: str(value) for name, value in (stated.get(side) or {}).items()}
            for side in ("requests", "limits")
        )
        sources = {one["name"]: one["image"] for one in spec.get("volumes") or () if one.get("image")}
        mounts = [one for one in own.get("volumeMounts") or () if one["name"] in sources]
        paths = [one.get("value") for one in own.get("env") or () if one["name"] == "LD_LIBRARY_PATH"]
        images = tuple((sources[one["name"]], one) for one in mounts)
        return cls(limits | requests, limits, images, str(paths[-1] or "") if paths and images else "")

    def resources(self, *, beside: bool) -> Json:
        """For a pod that takes the member's place, or runs `beside` it."""
        requests, limits = dict(self.requests), dict(self.limits)
        if beside:
            asked = {name: value for name, value in (limits | requests).items() if name in _MODEST}
            requests = {name: min(value, _MODEST[name], key=amount) for name, value in asked.items()}
            limits = {name: value for name, value in limits.items() if name in _MODEST}
        return {side: stated for side, stated in (("requests", requests), ("limits", limits)) if stated}


def create_pod(context: EngineContext, namespace: str, body: Json) -> None:
    """Create a pod of ours. Raises Refused if a quota or a policy does not admit it."""
    deadline = context.clock.monotonic() + _QUOTA_SECONDS
    while True:
        refusal = _send(context.kubernetes.create, PODS, namespace, body)
        if refusal is None:
            return
        if not shortages(refusal.message) or context.clock.monotonic() >= deadline:
            raise _refused(namespace, body, refusal)
        context.clock.sleep(1)


def create_pod_if_room(context: EngineContext, namespace: str, body: Json) -> bool:
    """Create a pod of ours as it is. Return False if a quota or a policy does not admit it now."""
    try:
        context.kubernetes.create(PODS, namespace, body)
    except (ApiForbidden, InvalidInput):
        return False
    return True


def can_be_tried(body: object) -> bool:
    """Whether it is the manifest of a pod or a claim."""
    return isinstance(body, dict) and body.get("kind") in _KINDS


def try_creating(context: EngineContext, namespace: str, body: Json) -> None:
    """Raise Refused if the API server would not admit a pod or a claim; nothing is created.

    Pods that use the same claims are deleted before this one starts, so their part of a quota counts as free.
    """
    resource = _KINDS[body["kind"]]
    try:
        refusal = _send(context.kubernetes.try_create, resource, namespace, body)
    except ApiConflict:  # it was admitted before
        return
    if refusal is None:
        return
    short = shortages(refusal.message)
    if short and resource == PODS:
        leaving = [
            pod["spec"]
            for pod in context.kubernetes.list(PODS, namespace)
            if _claims(pod) & _claims(body) and (pod.get("status") or {}).get("phase") not in _ENDED
        ]
        if all(one.ends_without(leaving) for one in short):
            return
    raise _refused(namespace, body, refusal)


def _send(
    create: Callable[[Resource, str, Json], object], resource: Resource, namespace: str, body: Json
) -> HastewardError | None:
    """The last refusal by a quota or a policy, after asking for what they allow; None if it was admitted."""
    refusal = None
    for _ in range(_REFITS):
        try:
            create(resource, namespace, body)
        except (ApiForbidden, InvalidInput) as error:
            if error.code not in {"kubernetes.forbidden", "kubernetes.invalid"} or error.hint:
                raise  # not a policy: the hint names a right that is missing
            refusal = error
        else:
            return None
        refitted = _refitted(body, refusal.message) if resource == PODS else body
        if refitted == body:
            break
        body = refitted
    return refusal


def _refitted(body: Json, message: str) -> Json:
    """The pod with the resources or the user that the refusal allows. One that writes to a member's volumes
    stays as it is: what is not enough for it is not enough for the member afterwards.
    """
    if any(not claim.get("readOnly") for claim in _claim_volumes(body)):
        return body
    refitted = copy.deepcopy(body)
    if _NO_CONSTRAINT in message and not _claim_volumes(body):
        # OpenShift gives each namespace its own user ids, and assigns one to a pod that names none
        refitted["spec"].get("securityContext", {}).pop("fsGroup", None)
        for name in ("runAsUser", "runAsGroup"):
            refitted["spec"]["containers"][0].get("securityContext", {}).pop(name, None)
        return refitted
    stated = refitted["spec"]["containers"][0].setdefault("resources", {})
    requests, limits = stated.setdefault("requests", {}), stated.setdefault("limits", {})
    before = copy.deepcopy(stated)
    for name, least in _LEAST.items():
        if "must specify" in message:
            limits.setdefault(name, _USUAL[name])
            requests.setdefault(name, min(limits[name], _MODEST[name], key=amount))
        elif _OUT_OF_RANGE.search(message):  # the LimitRange then sets them
            requests.pop(name, None)
            limits.pop(name, None)
        for one in shortages(message):
            side, resource = side_and_resource(one.key)
            left = one.limited - one.used
            if resource == name and left >= amount(least):
                stated[side][name] = f"{int(left * 1000)}m" if name == "cpu" else str(int(left))
        if name in requests and name in limits:
            requests[name] = min(requests[name], limits[name], key=amount)
    return body if stated == before else refitted


def _claims(pod: Json) -> set[str]:
    return {claim["claimName"] for claim in _claim_volumes(pod)}


def _claim_volumes(pod: Json) -> list[Json]:
    volumes = pod["spec"].get("volumes") or ()
    return [one["persistentVolumeClaim"] for one in volumes if "persistentVolumeClaim" in one]


def _refused(namespace: str, body: Json, refusal: HastewardError) -> Refused:
    hint = "let the policy admit what has the label app.kubernetes.io/managed-by=hasteward"
    if "quota" in refusal.message:
        hint = f"raise the quota, or free a part of it: kubectl describe resourcequota -n {namespace}"
    return Refused(
        f"a {body['kind']} that is needed is not admitted: {refusal.message}",
        hint=hint,
        code="helper.not_admitted",
    )
