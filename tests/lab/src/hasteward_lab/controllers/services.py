"""Services: keeps endpoints in step with readiness and resolves service names to a ready pod."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import ENDPOINTS, PODS, SERVICES, SLICES
from hasteward_lab.controllers.base import Controller
from hasteward_lab.kubelet.network import GATEWAY
from hasteward_lab.kubelet.status import is_ready

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet

Object = dict[str, Any]


class Services(Controller):
    """The controller that maintains Endpoints, EndpointSlices and the Service names in `/etc/hosts`."""

    watches = (SERVICES, PODS)

    def __init__(self, store: Store, kubelet: Kubelet) -> None:
        super().__init__(store)
        self._kubelet = kubelet
        self._hosts: dict[str, str] = {}

    def reconcile(self) -> None:
        """Update the endpoints of every Service, and point its DNS names at its first ready pod."""
        hosts: dict[str, str] = {}
        present = set()
        for service in self.store.listing(SERVICES):
            meta, spec = service["metadata"], service["spec"]
            present.add((meta["namespace"], meta["name"]))
            pods = self._selected_pods(service) if spec.get("selector") else []
            ready = [pod for pod in pods if is_ready(pod) or spec.get("publishNotReadyAddresses")]
            if spec.get("selector"):
                self._write_endpoints(service, pods, ready)
            # Only the API listens on the gateway, so a Service without endpoints refuses connections.
            address = ready[0]["status"]["podIP"] if ready else GATEWAY
            if spec.get("clusterIP") != "None" or ready:
                hosts |= dict.fromkeys(names(meta["name"], meta["namespace"]), address)
            for pod in ready:
                pod_host = f"{pod['metadata']['name']}.{meta['name']}"
                hosts |= dict.fromkeys(names(pod_host, meta["namespace"])[1:], pod["status"]["podIP"])
        for resource in (ENDPOINTS, SLICES):
            self._remove_stale(resource, present)
        if hosts != self._hosts:
            self._hosts = hosts
            self._kubelet.set_services(hosts)

    def _selected_pods(self, service: Object) -> list[Object]:
        """Return the pods that a Service selects, if they have an address and are not terminating."""
        meta, selector = service["metadata"], service["spec"]["selector"].items()
        pods = self.store.listing(PODS, meta["namespace"])
        selected = [pod for pod in pods if selector <= (pod["metadata"].get("labels") or {}).items()]
        return [
            pod
            for pod in selected
            if pod.get("status", {}).get("podIP") and "deletionTimestamp" not in pod["metadata"]
        ]

    def _write_endpoints(self, service: Object, pods: list[Object], ready: list[Object]) -> None:
        """Write a Service's Endpoints and EndpointSlice; of its `pods`, only `ready` get traffic."""
        meta, spec = service["metadata"], service["spec"]
        ports = [
            {
                "name": port.get("name", ""),
                "port": _target_port(port),
                "protocol": port.get("protocol", "TCP"),
            }
            for port in spec.get("ports", [])
        ]
        not_ready = [pod for pod in pods if pod not in ready]
        subset: Object = {"ports": ports}
        if ready:
            subset["addresses"] = [_endpoint_address(pod) for pod in ready]
        if not_ready:
            subset["notReadyAddresses"] = [_endpoint_address(pod) for pod in not_ready]
        self._create_or_update(ENDPOINTS, service, meta["name"], {"subsets": [subset] if pods else []})
        endpoints = [
            {
                "addresses": [pod["status"]["podIP"]],
                "conditions": {"ready": pod in ready, "serving": pod in ready, "terminating": False},
                "nodeName": pod["spec"].get("nodeName", ""),
                "targetRef": _endpoint_address(pod)["targetRef"],
            }
            for pod in pods
        ]
        content = {"addressType": "IPv4", "endpoints": endpoints, "ports": ports}
        self._create_or_update(SLICES, service, f"{meta['name']}-lab", content)

    def _create_or_update(self, resource: Resource, service: Object, name: str, content: Object) -> None:
        """Create or update an Endpoints or EndpointSlice object of a Service."""
        meta = service["metadata"]
        if self.store.find(resource, meta["namespace"], name):
            self.store.modify(resource, meta["namespace"], name, lambda item: item.update(content))
            return
        labels = {**meta.get("labels", {}), "kubernetes.io/service-name": meta["name"]}
        fresh = {"name": name, "namespace": meta["namespace"], "labels": labels}
        self.store.create(resource, {"metadata": fresh, **content})

    def _remove_stale(self, resource: Resource, present: set[tuple[str, str]]) -> None:
        """Remove the Endpoints or EndpointSlices whose Service (namespace, name) is not in `present`."""
        for item in self.store.listing(resource):
            meta = item["metadata"]
            service = meta.get("labels", {}).get("kubernetes.io/service-name")
            if service and (meta["namespace"], service) not in present:
                self.store.finish(resource, meta["namespace"], meta["name"])


def names(name: str, namespace: str) -> list[str]:
    """Return all DNS names of a Service, the unqualified name first."""
    return [name, *(f"{name}.{namespace}{end}" for end in ("", ".svc", ".svc.cluster.local"))]


def _target_port(service_port: Object) -> int:
    """Return the target port of a Service port. A named target falls back to the Service's own port."""
    target: Any = service_port.get("targetPort") or service_port["port"]
    return int(target) if str(target).isdigit() else int(service_port["port"])


def _endpoint_address(pod: Object) -> Object:
    meta = pod["metadata"]
    reference = {"kind": "Pod", "namespace": meta["namespace"], "name": meta["name"], "uid": meta["uid"]}
    return {"ip": pod["status"]["podIP"], "nodeName": pod["spec"].get("nodeName", ""), "targetRef": reference}
