"""The discovery endpoints."""

from __future__ import annotations

import platform
from typing import Any, NamedTuple

from hasteward_lab.api.catalog import Catalog
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import Resource

VERSION = {
    "major": "1",
    "minor": "36",
    "emulationMajor": "1",
    "emulationMinor": "36",
    "minCompatibilityMajor": "1",
    "minCompatibilityMinor": "35",
    "gitVersion": "v1.36.2",
    "gitCommit": "0" * 40,
    "gitTreeState": "clean",
    "buildDate": "2026-06-10T12:00:00Z",
    "goVersion": "go1.26.4",
    "compiler": "gc",
    "platform": f"linux/{'arm64' if platform.machine() == 'aarch64' else 'amd64'}",
}


class _Subresource(NamedTuple):
    """How discovery describes a subresource. Group and version are empty if they are the parent's."""

    kind: str
    verbs: list[str]
    group: str = ""
    version: str = ""


_SUBRESOURCES = {
    "exec": _Subresource("PodExecOptions", ["create", "get"]),
    "portforward": _Subresource("PodPortForwardOptions", ["create", "get"]),
    "proxy": _Subresource("PodProxyOptions", ["create", "delete", "get", "patch", "update"]),
    "eviction": _Subresource("Eviction", ["create"], group="policy", version="v1"),
    "token": _Subresource("TokenRequest", ["create"], group="authentication.k8s.io", version="v1"),
    "scale": _Subresource("Scale", ["get", "patch", "update"], group="autoscaling", version="v1"),
}


def core_versions() -> dict[str, Any]:
    """Return the document at `/api`: the versions of the core group."""
    addresses = [{"clientCIDR": "0.0.0.0/0", "serverAddress": "10.88.0.1:443"}]
    return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": addresses}


def groups(catalog: Catalog) -> dict[str, Any]:
    """Return the document at `/apis`: all named API groups."""
    names = dict.fromkeys(name for name, _ in catalog.group_versions() if name)
    rows = [group(catalog, name) for name in names]
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": rows}


def group(catalog: Catalog, name: str) -> dict[str, Any]:
    """Return the document at `/apis/GROUP` without kind and apiVersion; raise 404 for an unknown group."""
    versions = [
        {"groupVersion": f"{name}/{version}", "version": version}
        for group_name, version in catalog.group_versions()
        if group_name == name
    ]
    if not versions:
        raise ApiError(404, "the server could not find the requested resource", details={})
    # Stable versions first, as the server prefers them.
    versions.sort(key=lambda row: ("alpha" in row["version"], "beta" in row["version"], row["version"]))
    return {"name": name, "versions": versions, "preferredVersion": versions[0]}


def resources(catalog: Catalog, name: str, version: str) -> dict[str, Any]:
    """Return the document at `/api/v1` or `/apis/GROUP/VERSION`: the resources of that version."""
    rows: list[dict[str, Any]] = []
    for resource in catalog.resources():
        if (resource.group, resource.version) == (name, version):
            rows += _resource_entries(resource)
    group_version = f"{name}/{version}" if name else version
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": rows}


def _resource_entries(resource: Resource) -> list[dict[str, Any]]:
    """Return the discovery entries of a resource and its subresources."""
    main: dict[str, Any] = {
        "name": resource.plural,
        "singularName": resource.singular,
        "namespaced": resource.namespaced,
        "kind": resource.kind,
        "verbs": list(resource.verbs),
    }
    if resource.short_names:
        main["shortNames"] = list(resource.short_names)
    if resource.categories:
        main["categories"] = list(resource.categories)
    entries = [main]
    if resource.has_status:
        entries.append(
            _subresource_entry(resource, "status", _Subresource(resource.kind, ["get", "patch", "update"]))
        )
    read_only = _Subresource(resource.kind, ["get"])
    for name in resource.subresources:
        entries.append(_subresource_entry(resource, name, _SUBRESOURCES.get(name, read_only)))
    return entries


def _subresource_entry(resource: Resource, name: str, subresource: _Subresource) -> dict[str, Any]:
    """Return the discovery entry of a subresource."""
    entry: dict[str, Any] = {
        "name": f"{resource.plural}/{name}",
        "singularName": "",
        "namespaced": resource.namespaced,
        "kind": subresource.kind,
        "verbs": subresource.verbs,
    }
    if subresource.group:
        entry |= {"group": subresource.group, "version": subresource.version}
    return entry
