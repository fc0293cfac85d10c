"""Admission of built-in kinds: defaulting and validation."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from hasteward_lab.api.errors import cause, invalid
from hasteward_lab.api.resources import (
    CLAIMS,
    DEPLOYMENTS,
    JOBS,
    PODS,
    ROLE_BINDINGS,
    SECRETS,
    SERVICES,
    STATEFUL_SETS,
    Resource,
)

Object = dict[str, Any]

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")
_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_SUBDOMAIN_MESSAGE = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must "
    "start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
)
_POD_UPDATE_MESSAGE = (
    "pod updates may not change fields other than `spec.containers[*].image`,"
    "`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to "
    "existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was "
    "previously negative)"
)
_STATEFUL_SET_UPDATE_MESSAGE = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)
_STATEFUL_SET_MUTABLE = {
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
}
_PVC_UPDATE_MESSAGE = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound "
    "claims"
)
PROTECTION = "kubernetes.io/pvc-protection"


def defaulted(resource: Resource, item: Object) -> Object:
    """Apply the API server's defaults for this kind to `item` in place, and return it."""
    set_defaults = _DEFAULTS.get(resource)
    if set_defaults:
        set_defaults(item)
    return item


def _default_pod(item: Object) -> None:
    _default_pod_spec(item.setdefault("spec", {}))


def _default_pod_spec(spec: Object) -> None:
    spec.setdefault("restartPolicy", "Always")
    spec.setdefault("terminationGracePeriodSeconds", 30)
    spec.setdefault("dnsPolicy", "ClusterFirst")
    spec.setdefault("schedulerName", "default-scheduler")
    spec.setdefault("securityContext", {})
    spec.setdefault("serviceAccountName", "default")
    for container in [*spec.get("containers", []), *spec.get("initContainers", [])]:
        container.setdefault("imagePullPolicy", "IfNotPresent")
        container.setdefault("terminationMessagePath", "/dev/termination-log")
        container.setdefault("terminationMessagePolicy", "File")
        container.setdefault("resources", {})
        for port in container.get("ports", []):
            port.setdefault("protocol", "TCP")


def _default_pvc(item: Object) -> None:
    """Default a PVC's spec, and add the finalizer that keeps the PVC while a pod uses it."""
    spec = item.setdefault("spec", {})
    spec.setdefault("storageClassName", "lab")
    spec.setdefault("volumeMode", "Filesystem")
    meta = item["metadata"]
    if PROTECTION not in meta.get("finalizers", []):
        meta["finalizers"] = [*meta.get("finalizers", []), PROTECTION]


def _default_service(item: Object) -> None:
    spec = item.setdefault("spec", {})
    spec.setdefault("type", "ClusterIP")
    spec.setdefault("sessionAffinity", "None")
    for port in spec.get("ports", []):
        port.setdefault("protocol", "TCP")
        port.setdefault("targetPort", port.get("port"))


def _default_job(item: Object) -> None:
    spec = item.setdefault("spec", {})
    for name, value in (("parallelism", 1), ("completions", 1), ("backoffLimit", 6), ("suspend", False)):
        spec.setdefault(name, value)
    spec.setdefault("completionMode", "NonIndexed")
    _default_pod_spec(spec.setdefault("template", {}).setdefault("spec", {}))


def _default_stateful_set(item: Object) -> None:
    spec = item.setdefault("spec", {})
    spec.setdefault("replicas", 1)
    spec.setdefault("podManagementPolicy", "OrderedReady")
    spec.setdefault("updateStrategy", {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})
    spec.setdefault("revisionHistoryLimit", 10)
    _default_pod_spec(spec.setdefault("template", {}).setdefault("spec", {}))


def _default_deployment(item: Object) -> None:
    spec = item.setdefault("spec", {})
    spec.setdefault("replicas", 1)
    spec.setdefault("revisionHistoryLimit", 10)
    spec.setdefault("progressDeadlineSeconds", 600)
    _default_pod_spec(spec.setdefault("template", {}).setdefault("spec", {}))


def _default_secret(item: Object) -> None:
    item.setdefault("type", "Opaque")


_DEFAULTS: dict[Resource, Callable[[Object], None]] = {
    PODS: _default_pod,
    CLAIMS: _default_pvc,
    SERVICES: _default_service,
    JOBS: _default_job,
    STATEFUL_SETS: _default_stateful_set,
    DEPLOYMENTS: _default_deployment,
    SECRETS: _default_secret,
}


def check(resource: Resource, item: Object, old: Object | None) -> None:
    """Raise 422 with all causes if the object is invalid. `old` is None for a new object."""
    causes = _name_errors(resource, item)
    if old:
        causes += _update_errors(resource, old, item)
    else:
        causes += _creation_errors(resource, item)
    if causes:
        raise invalid(resource.kind, resource.group, item.get("metadata", {}).get("name", ""), causes)


def _name_errors(resource: Resource, item: Object) -> list[Object]:
    name = item["metadata"].get("name", "")
    # RBAC names are path segments; all others here are subdomains.
    if not name or resource.group == "rbac.authorization.k8s.io":
        return []
    if not _SUBDOMAIN.fullmatch(name) or len(name) > 253:
        return [cause("metadata.name", f'Invalid value: "{name}": {_SUBDOMAIN_MESSAGE}')]
    return []


def _missing_field(field: str, text: str = "Required value") -> Object:
    return cause(field, text, "FieldValueRequired")


def _container_errors(spec: Object, path: str, more_volumes: tuple[str, ...] = ()) -> list[Object]:
    """Return the validation errors in the names, images and mounts of a pod spec's containers.

    `path` locates the spec in error messages. `more_volumes` may be mounted although the spec does not list
    them: they are a StatefulSet's volumeClaimTemplates.
    """
    containers = spec.get("containers") or []
    if not containers:
        return [_missing_field(f"{path}.containers")]
    causes = []
    for index, container in enumerate(containers):
        name = container.get("name", "")
        if not name:
            causes.append(_missing_field(f"{path}.containers[{index}].name"))
        elif not _LABEL.fullmatch(name):
            causes.append(
                cause(
                    f"{path}.containers[{index}].name", f'Invalid value: "{name}": a lowercase RFC 1123 label'
                )
            )
        if not container.get("image"):
            causes.append(_missing_field(f"{path}.containers[{index}].image"))
        volume_names = {*more_volumes, *(volume["name"] for volume in spec.get("volumes") or [])}
        for mount_index, mount in enumerate(container.get("volumeMounts", [])):
            if mount.get("name") not in volume_names:
                field = f"{path}.containers[{index}].volumeMounts[{mount_index}].name"
                causes.append(cause(field, f'Not found: "{mount.get("name")}"', "FieldValueNotFound"))
    return causes


def _creation_errors(resource: Resource, item: Object) -> list[Object]:
    """Return the validation errors in the spec of a new pod, workload or PVC. Other kinds are not checked."""
    spec = item.get("spec") or {}
    if resource == PODS:
        return _container_errors(spec, "spec")
    if resource in {JOBS, STATEFUL_SETS, DEPLOYMENTS}:
        return _workload_errors(resource, spec)
    if resource == CLAIMS:
        return _pvc_errors(spec)
    return []


def _workload_errors(resource: Resource, spec: Object) -> list[Object]:
    """Return the validation errors in the spec of a new Job, StatefulSet or Deployment."""
    pod_spec = spec.get("template", {}).get("spec", {})
    templates = spec.get("volumeClaimTemplates") or []
    template_names = tuple(template["metadata"]["name"] for template in templates)
    causes = _container_errors(pod_spec, "spec.template.spec", template_names)
    if resource == JOBS and pod_spec.get("restartPolicy") not in {"Never", "OnFailure"}:
        text = 'Required value: valid values: "OnFailure", "Never"'
        causes.append(_missing_field("spec.template.spec.restartPolicy", text))
    if resource != JOBS and not spec.get("selector"):
        causes.append(_missing_field("spec.selector"))
    return causes


def _pvc_errors(spec: Object) -> list[Object]:
    causes = []
    if not spec.get("accessModes"):
        causes.append(
            _missing_field("spec.accessModes", "Required value: at least 1 access mode is required")
        )
    if not spec.get("resources", {}).get("requests", {}).get("storage"):
        causes.append(_missing_field("spec.resources[storage]"))
    return causes


def _update_errors(resource: Resource, old: Object, new: Object) -> list[Object]:
    """Return a validation error if an update changes an immutable field."""
    before, after = old.get("spec") or {}, new.get("spec") or {}
    if resource == PODS and _immutable_pod_fields(before) != _immutable_pod_fields(after):
        return [cause("spec", f"Forbidden: {_POD_UPDATE_MESSAGE}", "FieldValueForbidden")]
    if resource == STATEFUL_SETS:
        if _without_keys(before, _STATEFUL_SET_MUTABLE) != _without_keys(after, _STATEFUL_SET_MUTABLE):
            return [cause("spec", f"Forbidden: {_STATEFUL_SET_UPDATE_MESSAGE}", "FieldValueForbidden")]
        return []
    if resource == CLAIMS:
        return _pvc_update_errors(old, before, after)
    if resource.plural in {ROLE_BINDINGS.plural, "clusterrolebindings"} and old["roleRef"] != new["roleRef"]:
        return [cause("roleRef", f"Invalid value: {new['roleRef']}: cannot change roleRef")]
    content_changed = any(old.get(key) != new.get(key) for key in ("data", "binaryData", "immutable"))
    if old.get("immutable") and content_changed:
        text = "Forbidden: field is immutable when `immutable` is set"
        return [cause("data", text, "FieldValueForbidden")]
    return []


def _without_keys(item: Object, keys: set[str]) -> Object:
    return {key: value for key, value in item.items() if key not in keys}


def _immutable_pod_fields(spec: Object) -> Object:
    """Return a pod spec without the fields that an update may change."""
    immutable = _without_keys(spec, {"activeDeadlineSeconds", "tolerations", "terminationGracePeriodSeconds"})
    for name in ("containers", "initContainers"):
        immutable[name] = [_without_keys(container, {"image"}) for container in spec.get(name) or []]
    return immutable


def _pvc_update_errors(old: Object, old_spec: Object, new_spec: Object) -> list[Object]:
    """Return a validation error if an update changes a PVC's immutable fields or shrinks its volume."""
    mutable = {"resources", "volumeName"}
    if _without_keys(old_spec, mutable) != _without_keys(new_spec, mutable):
        return [cause("spec", f"Forbidden: {_PVC_UPDATE_MESSAGE}", "FieldValueForbidden")]
    from hasteward_lab.kubelet.volumes import parse_size

    requested = new_spec.get("resources", {}).get("requests", {}).get("storage", "0")
    capacity = old.get("status", {}).get("capacity", {}).get("storage", "0")
    if parse_size(requested) < parse_size(capacity):
        text = "Forbidden: field can not be less than status.capacity"
        return [cause("spec.resources.requests.storage", text, "FieldValueForbidden")]
    return []
