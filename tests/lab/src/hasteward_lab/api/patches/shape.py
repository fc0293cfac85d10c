"""Merge strategies of the lists and maps in the core types: by key, as a set, or atomic."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

Object = dict[str, Any]


@dataclass(frozen=True)
class ListShape:
    """How a list is merged: by these keys, as a set of values, or whole (neither)."""

    keys: tuple[str, ...] = ()
    is_set: bool = False
    # The one key of a strategic merge patch, where it differs from the first of the keys.
    patch_key: str = ""


ATOMIC = ListShape()

_LISTS = {
    "containers": ListShape(("name",)),
    "initContainers": ListShape(("name",)),
    "ephemeralContainers": ListShape(("name",)),
    "env": ListShape(("name",)),
    "volumes": ListShape(("name",)),
    "volumeMounts": ListShape(("mountPath",)),
    "volumeDevices": ListShape(("devicePath",)),
    "imagePullSecrets": ListShape(("name",)),
    "hostAliases": ListShape(("ip",)),
    "topologySpreadConstraints": ListShape(("topologyKey", "whenUnsatisfiable")),
    "conditions": ListShape(("type",)),
    "podIPs": ListShape(("ip",)),
    "hostIPs": ListShape(("ip",)),
    "ownerReferences": ListShape(("uid",)),
    "finalizers": ListShape(is_set=True),
    "secrets": ListShape(("name",)),
    "addresses": ListShape(("type",)),
}
_CONTAINER_PORTS = ListShape(("containerPort", "protocol"))
_SERVICE_PORTS = ListShape(("port", "protocol"))
_ATOMIC_MAPS = {
    "selector",
    "labelSelector",
    "nodeSelector",
    "secretKeyRef",
    "configMapKeyRef",
    "fieldRef",
    "resourceFieldRef",
    "roleRef",
    "claimRef",
}
# Defaults for list keys that an item omits.
DEFAULTS = {"protocol": "TCP"}


class Shapes:
    """The merge strategies of one kind; for a custom resource they come from its schema."""

    def __init__(self, schema: Object | None = None, *, custom: bool = False) -> None:
        self._schema = schema or {}
        self._custom = custom

    def of_list(self, path: tuple[str, ...]) -> ListShape:
        """Return the merge strategy of the list at a path of field names (without list items)."""
        name = path[-1] if path else ""
        if not self._custom or path[:1] == ("metadata",):
            if name == "ports":
                in_container = "containers" in path or "initContainers" in path
                return _CONTAINER_PORTS if in_container else _SERVICE_PORTS
            return _LISTS.get(name, ATOMIC)
        schema = self._schema_at(path)
        kind = schema.get("x-kubernetes-list-type", "atomic")
        if kind == "map":
            return ListShape(tuple(schema.get("x-kubernetes-list-map-keys", ())))
        return ListShape(is_set=True) if kind == "set" else ATOMIC

    def atomic_map(self, path: tuple[str, ...]) -> bool:
        """Return whether the map at a path is owned and replaced as a whole."""
        if not self._custom:
            return bool(path) and path[-1] in _ATOMIC_MAPS
        return self._schema_at(path).get("x-kubernetes-map-type") == "atomic"

    def _schema_at(self, path: tuple[str, ...]) -> Object:
        """Return the schema of the field at a path of field names; empty if the CRD does not define it."""
        node = self._schema
        for name in path:
            if "items" in node:
                node = node["items"]
            child = node.get("properties", {}).get(name) or node.get("additionalProperties") or {}
            node = child if isinstance(child, dict) else {}
        return node
