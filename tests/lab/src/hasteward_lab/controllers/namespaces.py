"""Namespaces: initializes new ones and empties deleted ones."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.automount import AUTHORITY
from hasteward_lab.api.resources import ACCOUNTS, CONFIG_MAPS, NAMESPACES
from hasteward_lab.controllers.base import Controller

Object = dict[str, Any]


class Namespaces(Controller):
    """The namespace controller."""

    def reconcile(self) -> None:
        """Reconcile every namespace."""
        for item in self.store.listing(NAMESPACES):
            if "deletionTimestamp" in item["metadata"]:
                self._terminate(item["metadata"]["name"])
            elif item.get("status", {}).get("phase") != "Active":
                self._initialize(item["metadata"]["name"])

    def _initialize(self, name: str) -> None:
        """Mark a new namespace as Active, and give it a default service account and the CA certificate."""

        def change(item: Object) -> None:
            item["status"] = {"phase": "Active"}
            item.setdefault("spec", {}).setdefault("finalizers", ["kubernetes"])
            item["metadata"].setdefault("labels", {})["kubernetes.io/metadata.name"] = name

        self.store.modify(NAMESPACES, "", name, change)
        if not self.store.find(ACCOUNTS, name, "default"):
            self.store.create(ACCOUNTS, {"metadata": {"name": "default", "namespace": name}})
        root_ca = self.store.find(CONFIG_MAPS, "kube-system", AUTHORITY)
        if root_ca and not self.store.find(CONFIG_MAPS, name, AUTHORITY):
            meta = {"name": AUTHORITY, "namespace": name}
            self.store.create(CONFIG_MAPS, {"metadata": meta, "data": root_ca["data"]})

    def _terminate(self, name: str) -> None:
        """Delete the objects in a terminating namespace, and remove the namespace once it is empty."""

        def change(item: Object) -> None:
            item.setdefault("status", {})["phase"] = "Terminating"

        self.store.modify(NAMESPACES, "", name, change)
        inside = [
            (resource, item)
            for resource, item in self.store.everything()
            if item["metadata"].get("namespace") == name
        ]
        for resource, item in inside:
            if "deletionTimestamp" not in item["metadata"]:
                self.store.delete(resource, name, item["metadata"]["name"])
        if not inside:
            self.store.finish(NAMESPACES, "", name)
