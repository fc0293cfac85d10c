"""The objects of an OpenBao cluster, named and labelled as the Helm chart does it."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any

Object = dict[str, Any]

PORT = 8200
DATA = "/openbao/data"
_TLS = "/openbao/userconfig/tls"
_CONFIG = "/openbao/config"


def labels(cluster: str) -> dict[str, str]:
    """Return the labels that select the pods of one Helm release."""
    return {
        "app.kubernetes.io/name": "openbao",
        "app.kubernetes.io/instance": cluster,
        "component": "server",
    }


def configuration(cluster: str, namespace: str, joined: int) -> str:
    """Return the server's HCL configuration: TLS, Raft storage, and a `retry_join` for `joined` members."""
    joins = "".join(
        f"""
  retry_join {{
    leader_api_addr = "https://{host(cluster, namespace, number)}:{PORT}"
    leader_ca_cert_file = "{_TLS}/ca.crt"
  }}"""
        for number in range(joined)
    )
    return f"""disable_mlock = true
ui = false
listener "tcp" {{
  address = "0.0.0.0:{PORT}"
  cluster_address = "0.0.0.0:{PORT + 1}"
  tls_cert_file = "{_TLS}/tls.crt"
  tls_key_file = "{_TLS}/tls.key"
}}
storage "raft" {{
  path = "{DATA}"
  performance_multiplier = 1{joins}
}}
"""


def host(cluster: str, namespace: str, number: int) -> str:
    """Return the DNS name at which the other members reach a member."""
    return f"{cluster}-{number}.{cluster}-internal.{namespace}.svc"


def names(cluster: str, namespace: str) -> tuple[str, ...]:
    """Return the subject alternative names of the server certificate."""
    inner = f"{cluster}-internal.{namespace}.svc"
    return ("127.0.0.1", "localhost", cluster, f"{cluster}.{namespace}.svc", inner, f"*.{inner}")


def config_map(cluster: str, namespace: str, joined: int) -> Object:
    """Return the ConfigMap that holds the server's configuration."""
    text = configuration(cluster, namespace, joined)
    meta = {"name": f"{cluster}-config", "namespace": namespace, "labels": labels(cluster)}
    return {"metadata": meta, "data": {"extraconfig-from-values.hcl": text}}


def secret(name: str, namespace: str, fields: Mapping[str, bytes | str]) -> Object:
    """Return an Opaque Secret with the base64-encoded `fields`."""
    data = {
        key: base64.b64encode(value.encode() if isinstance(value, str) else value).decode()
        for key, value in fields.items()
    }
    return {"metadata": {"name": name, "namespace": namespace}, "type": "Opaque", "data": data}


def services(cluster: str, namespace: str) -> list[Object]:
    """Return the headless Service and the Service that selects the active server."""
    ports = [{"name": "https", "port": PORT}, {"name": "https-internal", "port": PORT + 1}]
    headless = {
        "metadata": {"name": f"{cluster}-internal", "namespace": namespace, "labels": labels(cluster)},
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": True,
            "selector": labels(cluster),
            "ports": ports,
        },
    }
    active = {
        "metadata": {"name": f"{cluster}-active", "namespace": namespace, "labels": labels(cluster)},
        "spec": {"selector": {**labels(cluster), "openbao-active": "true"}, "ports": ports},
    }
    return [headless, active]


def _container(cluster: str, namespace: str, image: str, *, sets_node_id: bool) -> Object:
    """Return the spec of the server's container."""
    start = (
        f"export BAO_API_ADDR=https://$POD_IP:{PORT}"
        f" BAO_CLUSTER_ADDR=https://$HOSTNAME.{cluster}-internal.{namespace}.svc:{PORT + 1};"
        f" exec bao server -config={_CONFIG}/extraconfig-from-values.hcl"
    )
    node_id = {"name": "BAO_RAFT_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    return {
        "name": "openbao",
        "image": image,
        "command": ["/bin/sh", "-ec"],
        "args": [start],
        "env": [
            {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            *([node_id] if sets_node_id else []),
            {"name": "BAO_ADDR", "value": f"https://127.0.0.1:{PORT}"},
            {"name": "BAO_CACERT", "value": f"{_TLS}/ca.crt"},
            {"name": "HOME", "value": "/home/openbao"},
        ],
        "ports": [{"containerPort": PORT, "name": "https"}],
        "volumeMounts": [
            {"name": "data", "mountPath": DATA},
            {"name": "config", "mountPath": _CONFIG, "readOnly": True},
            {"name": "userconfig-tls", "mountPath": _TLS, "readOnly": True},
        ],
        "readinessProbe": {
            "httpGet": {
                "path": "/v1/sys/health?standbyok=true",
                "port": PORT,
                "scheme": "HTTPS",
            },
            "periodSeconds": 5,
            "failureThreshold": 2,
        },
    }


def stateful_set(
    cluster: str, namespace: str, members: int, image: str, size: str, *, sets_node_id: bool
) -> Object:
    """Return the StatefulSet of the servers, with a PVC of `size` for each."""
    template = {
        "metadata": {"labels": labels(cluster)},
        "spec": {
            "terminationGracePeriodSeconds": 10,
            "securityContext": {"runAsNonRoot": True, "runAsUser": 100},
            "containers": [_container(cluster, namespace, image, sets_node_id=sets_node_id)],
            "volumes": [
                {"name": "config", "configMap": {"name": f"{cluster}-config"}},
                {"name": "userconfig-tls", "secret": {"secretName": f"{cluster}-tls"}},
            ],
        },
    }
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}},
    }
    return {
        "metadata": {"name": cluster, "namespace": namespace, "labels": labels(cluster)},
        "spec": {
            "serviceName": f"{cluster}-internal",
            "podManagementPolicy": "OrderedReady",
            "replicas": members,
            "updateStrategy": {"type": "OnDelete"},
            "selector": {"matchLabels": labels(cluster)},
            "template": template,
            "volumeClaimTemplates": [claim],
        },
    }
