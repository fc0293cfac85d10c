"""ResourceQuota admission for pods and PVCs. Scopes are not emulated, and only lists have a status."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

from hasteward_kubernetes.domain.quota import parse_quantity, pod_usage, side_and_resource
from hasteward_lab.api.errors import ApiError

Object = dict[str, Any]

#: If a quota limits one of these resources, every container must state how much of it it needs.
_MUST_BE_STATED = ("cpu", "memory")
_PVC_KEYS = {"persistentvolumeclaims", "requests.storage"}


def admit(plural: str, item: Object, quotas: list[Object], others: list[Object]) -> None:
    """Raise 403 if a new pod or PVC violates a quota, as the admission plugin does.

    `others` are the existing objects of the same kind in its namespace.
    """
    counted = _counted(others)
    for quota in quotas:
        name = quota["metadata"]["name"]
        limits = quota["spec"].get("hard") or {}
        if plural == "pods":
            keys = sorted(key for key in limits if key not in _PVC_KEYS)
        else:
            keys = sorted(key for key in limits if key in _PVC_KEYS)
        unstated = {key: _containers_lacking(item["spec"], key) for key in keys}
        lacking = [f"{key} for: {containers}" for key, containers in unstated.items() if containers]
        if lacking:
            raise _forbidden(plural, item, f"failed quota: {name}: must specify {'; '.join(lacking)}")
        wanted = {key: _usage(item, key) for key in keys}
        used = {key: _total_usage(counted, key) for key in keys}
        exceeded = [
            key for key in keys if wanted[key] and used[key] + wanted[key] > parse_quantity(limits[key])
        ]
        if exceeded:
            hard = {key: parse_quantity(limits[key]) for key in exceeded}
            text = (
                f"exceeded quota: {name}, requested: {_format_amounts(wanted, exceeded)}, "
                f"used: {_format_amounts(used, exceeded)}, limited: {_format_amounts(hard, exceeded)}"
            )
            raise _forbidden(plural, item, text)


def with_status(quota: Object, pods: list[Object], claims: list[Object]) -> Object:
    """Return the quota with a status that shows how much the given pods and PVCs use."""
    hard = quota["spec"].get("hard") or {}
    used = {}
    for key in hard:
        items = claims if key in _PVC_KEYS else _counted(pods)
        used[key] = _format_quantity(_total_usage(items, key))
    return quota | {"status": {"hard": hard, "used": used}}


def _counted(items: list[Object]) -> list[Object]:
    """Return the objects that count against a quota; pods that have terminated do not."""
    return [item for item in items if item.get("status", {}).get("phase") not in {"Succeeded", "Failed"}]


def _total_usage(items: list[Object], key: str) -> Decimal:
    return sum((_usage(item, key) for item in items), Decimal())


def _usage(item: Object, key: str) -> Decimal:
    """Return how much a pod or PVC uses of a quota key, such as `requests.storage`."""
    if key not in _PVC_KEYS:
        return pod_usage(item["spec"], key)
    return parse_quantity(
        item["spec"]["resources"]["requests"]["storage"] if key == "requests.storage" else 1
    )


def _containers_lacking(spec: Object, key: str) -> str:
    """Return the comma-separated containers that lack the request or limit that a quota key requires."""
    side, resource = side_and_resource(key)
    if resource not in _MUST_BE_STATED:
        return ""
    containers = [*spec["containers"], *spec.get("initContainers", [])]
    stated = {container["name"]: container.get("resources") or {} for container in containers}
    lacking = []
    for name, resources in stated.items():
        # A limit also serves as the default for the request.
        if resource not in {*resources.get(side, ()), *resources.get("limits", ())}:
            lacking.append(name)
    return ",".join(lacking)


def _format_amounts(amounts: dict[str, Decimal], keys: list[str]) -> str:
    return ",".join(f"{key}={_format_quantity(amounts[key])}" for key in keys)


def _format_quantity(value: Decimal) -> str:
    """Format a Kubernetes quantity in the largest unit that divides it evenly, such as `512Mi`."""
    for unit in ("Gi", "Mi", "Ki", "", "m"):
        if value and not value % parse_quantity(f"1{unit}"):
            return f"{int(value / parse_quantity(f'1{unit}'))}{unit}"
    return "0"


def _forbidden(plural: str, item: Object, why: str) -> ApiError:
    name = item["metadata"]["name"]
    return ApiError(403, f'{plural} "{name}" is forbidden: {why}', details={"name": name, "kind": plural})
