"""All resources served now: the built-in ones, and those of the CustomResourceDefinitions."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.resources import DEFINITIONS, NAMED, TABLE, Resource
from hasteward_lab.api.store import Event, Store

Object = dict[str, Any]


class Catalog:
    """The served resources, kept in step with the CustomResourceDefinitions in the store."""

    def __init__(self, store: Store) -> None:
        #: Each CRD and the resources that it defines, by the name of the CRD.
        self._defined: dict[str, tuple[Object, tuple[Resource, ...]]] = {}
        for item in store.listing(DEFINITIONS):
            self._register(item)
        store.on_change(self._on_change)

    def resources(self) -> tuple[Resource, ...]:
        """Return the built-in resources, followed by the custom resources."""
        served = list(TABLE)
        for _, custom_resources in self._defined.values():
            served.extend(custom_resources)
        return tuple(served)

    def find(self, group: str, version: str, plural: str) -> Resource | None:
        """Look up a served resource by group, version and plural."""
        wanted = Resource(group, version, plural, "")
        return next((resource for resource in self.resources() if resource == wanted), None)

    def by_kind(self, api_version: str, kind: str) -> Resource | None:
        """Look up a served resource by apiVersion and kind."""
        for resource in self.resources():
            if resource.api_version == api_version and resource.kind == kind:
                return resource
        return None

    def group_versions(self) -> list[tuple[str, str]]:
        """Return every (group, version) that is served, the core group first."""
        return sorted({(resource.group, resource.version) for resource in self.resources()})

    def version_of(self, resource: Resource) -> Object | None:
        """Return the entry in a CRD's `spec.versions` that defines a resource; None if it is built in."""
        for crd, resources in self._defined.values():
            if resource in resources:
                versions: list[Object] = crd["spec"]["versions"]
                return next(version for version in versions if version["name"] == resource.version)
        return None

    def _on_change(self, event: Event) -> None:
        """Update the catalog when a CRD is created, changed or deleted."""
        if event.resource != DEFINITIONS:
            return
        if event.after is not None:
            self._register(event.after)
        elif event.before is not None:
            self._defined.pop(event.before["metadata"]["name"], None)

    def _register(self, crd: Object) -> None:
        """Register a resource for each served version of a CRD."""
        spec = crd["spec"]
        resources = [_custom_resource(spec, version) for version in spec["versions"] if version.get("served")]
        self._defined[crd["metadata"]["name"]] = (crd, tuple(resources))


def _custom_resource(spec: Object, version: Object) -> Resource:
    """Build the resource for one version in a CRD's spec."""
    names = spec["names"]
    subresources = version.get("subresources") or {}
    resource = Resource(
        spec["group"],
        version["name"],
        names["plural"],
        names["kind"],
        namespaced=spec.get("scope") == "Namespaced",
        short_names=tuple(names.get("shortNames") or ()),
        has_status="status" in subresources,
        subresources=("scale",) if "scale" in subresources else (),
        categories=tuple(names.get("categories") or ()),
    )
    # Reuse the lab's constant for this resource, because store events are matched by identity.
    return next((known for known in NAMED if known == resource), resource)
