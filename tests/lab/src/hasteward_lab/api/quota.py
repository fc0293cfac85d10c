"""ResourceQuota admission for pods and claims. Scopes are not emulated, and only lists have a status."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

from hasteward.domain.quota import parse_quantity, pod_usage, side_and_resource
from hasteward_lab.api.errors import ApiError

Object = dict[str, Any]

_STATED = ("cpu", "memory")
_OF_CLAIMS = {"persistentvolumeclaims", "requests.storage"}


def admit(plural: str, item: Object, quotas: list[Object], others: list[Object]) -> None:
    """Refuse a new pod or claim as the admission plugin does; `others` are those of its namespace."""
    counted = _counted(others)
    for quota in quotas:
        name, limited = quota["metadata"]["name"], quota["spec"].get("hard") or {}
        keys = sorted(key for key in limited if (key in _OF_CLAIMS) != (plural == "pods"))
        lacking = [f"{key} for: {names}" for key in keys if (names := _without(item["spec"], key))]
        if lacking:
            raise _forbidden(plural, item, f"failed quota: {name}: must specify {'; '.join(lacking)}")
        wanted = {key: _usage(item, key) for key in keys}
        used = {key: sum((_usage(one, key) for one in counted), Decimal()) for key in keys}
        over = [key for key in keys if wanted[key] and used[key] + wanted[key] > parse_quantity(limited[key])]
        if over:
            hard = {key: parse_quantity(limited[key]) for key in over}
            said = [",".join(f"{key}={_written(row[key])}" for key in over) for row in (wanted, used, hard)]
            text = "exceeded quota: {}, requested: {}, used: {}, limited: {}".format(name, *said)
            raise _forbidden(plural, item, text)


def with_status(quota: Object, pods: list[Object], claims: list[Object]) -> Object:
    """The quota with what the pods and claims of its namespace use."""
    hard, used = quota["spec"].get("hard") or {}, {}
    for key in hard:
        items = claims if key in _OF_CLAIMS else _counted(pods)
        used[key] = _written(sum((_usage(item, key) for item in items), Decimal()))
    return quota | {"status": {"hard": hard, "used": used}}


def _counted(items: list[Object]) -> list[Object]:
    return [item for item in items if item.get("status", {}).get("phase") not in {"Succeeded", "Failed"}]


def _usage(item: Object, key: str) -> Decimal:
    if key not in _OF_CLAIMS:
        return pod_usage(item["spec"], key)
    return parse_quantity(
        item["spec"]["resources"]["requests"]["storage"] if key == "requests.storage" else 1
    )


def _without(spec: Object, key: str) -> str:
    """The containers that lack a request or limit that the quota requires."""
    side, resource = side_and_resource(key)
    if resource not in _STATED:
        return ""
    rows = [*spec["containers"], *spec.get("initContainers", [])]
    stated = {row["name"]: row.get("resources") or {} for row in rows}
    return ",".join(
        name for name, own in stated.items() if resource not in {*own.get(side, ()), *own.get("limits", ())}
    )


def _written(value: Decimal) -> str:
    for unit in ("Gi", "Mi", "Ki", "", "m"):
        if value and not value % parse_quantity(f"1{unit}"):
            return f"{int(value / parse_quantity(f'1{unit}'))}{unit}"
    return "0"


def _forbidden(plural: str, item: Object, why: str) -> ApiError:
    name = item["metadata"]["name"]
    return ApiError(403, f'{plural} "{name}" is forbidden: {why}', details={"name": name, "kind": plural})
