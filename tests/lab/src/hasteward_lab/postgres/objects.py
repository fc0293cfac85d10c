"""The objects of a PostgreSQL cluster, as the operator makes them from the Cluster."""

from __future__ import annotations

import base64
import hashlib
import json
import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hasteward_lab.postgres import sidecar

Object = dict[str, Any]

API_VERSION = "postgresql.cnpg.io/v1"
PGDATA = "/var/lib/postgresql/data/pgdata"
MANAGER = "/controller/manager"
#: The init container that fills a new instance's volumes, from 1.31 on.
BOOTSTRAP_CONTAINER = "bootstrap-instance"
#: The time of the last requested restart; on a pod, the last request that it has honoured.
RESTARTED = "kubectl.kubernetes.io/restartedAt"
OPERATOR_HASH = hashlib.sha256(b"hasteward-lab").hexdigest()
_PROBE = {"periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 3, "successThreshold": 1}


@dataclass(frozen=True)
class Maker:
    """What all objects of one cluster have in common."""

    cluster: Object
    image: str
    major: int
    version: str

    @property
    def name(self) -> str:
        """The cluster's name."""
        return str(self.cluster["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """The cluster's namespace."""
        return str(self.cluster["metadata"]["namespace"])

    def owner(self, *, block: bool) -> list[Object]:
        """Return `ownerReferences` that point to the Cluster. `block` sets blockOwnerDeletion."""
        reference = {
            "apiVersion": API_VERSION,
            "kind": "Cluster",
            "name": self.name,
            "uid": self.cluster["metadata"]["uid"],
            "controller": True,
        }
        return [{**reference, "blockOwnerDeletion": True} if block else reference]

    def labels(self, instance: str) -> dict[str, str]:
        """Return the labels that an instance's pod, PVCs and Job share."""
        return {
            **self.cluster["spec"].get("inheritedMetadata", {}).get("labels", {}),
            "cnpg.io/cluster": self.name,
            "cnpg.io/instanceName": instance,
            "app.kubernetes.io/name": "postgresql",
            "app.kubernetes.io/instance": self.name,
            "app.kubernetes.io/version": str(self.major),
            "app.kubernetes.io/component": "database",
            "app.kubernetes.io/managed-by": "cloudnative-pg",
        }

    def annotations(self, instance: str, **more: str) -> dict[str, str]:
        """Return the annotations that an instance's pod and PVCs share, plus `more`."""
        own = {"cnpg.io/nodeSerial": str(serial_of(instance)), "cnpg.io/operatorVersion": self.version}
        return {**own, **more}


def serial_of(instance: str) -> int:
    """Return the number at the end of an instance's name, or 0 if there is none."""
    tail = instance.rsplit("-", 1)[-1]
    return int(tail) if tail.isdigit() else 0


def cluster(name: str, namespace: str, spec: Object) -> Object:
    """Build a Cluster object."""
    return {
        "apiVersion": API_VERSION,
        "kind": "Cluster",
        "metadata": {"name": name, "namespace": namespace, "annotations": {}},
        "spec": spec,
    }


def default_spec(members: int, image: str, volume_size: str) -> Object:
    """Return the default spec of the lab's Cluster."""
    return {
        "instances": members,
        "imageName": image,
        "storage": {"size": volume_size, "resizeInUseVolumes": True},
        "bootstrap": {"initdb": {"database": "app", "owner": "app", "encoding": "UTF8"}},
        "enableSuperuserAccess": True,
        "postgresql": {"parameters": {"max_connections": "100", "shared_buffers": "64MB"}},
        "replicationSlots": {
            "highAvailability": {"enabled": True, "slotPrefix": "_cnpg_"},
            "updateInterval": 30,
        },
        "startDelay": 3600,
        "stopDelay": 1800,
        "smartShutdownTimeout": 180,
        "switchoverDelay": 3600,
        "failoverDelay": 0,
    }


def merge(base: Object, wish: Mapping[str, Any]) -> Object:
    """Merge `wish` into `base`: objects merge, None deletes, anything else replaces."""
    merged = dict(base)
    for key, value in wish.items():
        if value is None:
            merged.pop(key, None)
        elif isinstance(value, Mapping) and isinstance(merged.get(key), dict):
            merged[key] = merge(merged[key], value)
        else:
            merged[key] = value
    return merged


def claim_names(cluster: Object, instance: str) -> list[str]:
    """Return the names of an instance's PVCs: data, plus WAL and tablespaces if configured."""
    spec = cluster["spec"]
    names = [instance]
    if spec.get("walStorage"):
        names.append(f"{instance}-wal")
    return names + [f"{instance}-tbs-{in_names(row['name'])}" for row in spec.get("tablespaces") or []]


def in_names(tablespace: str) -> str:
    """Normalize a tablespace's name for use in the names of PVCs and volumes."""
    first = "1" if tablespace.startswith("_") else tablespace[:1]
    return (first + tablespace[1:]).translate({ord("$"): "-", ord("_"): "-"}).lower()


def claims(maker: Maker, instance: str) -> list[Object]:
    """Build an instance's PVCs: data, plus WAL and tablespaces if configured."""
    spec = maker.cluster["spec"]
    pvcs = [_claim(maker, instance, instance, "PG_DATA", spec["storage"])]
    if spec.get("walStorage"):
        pvcs.append(_claim(maker, instance, f"{instance}-wal", "PG_WAL", spec["walStorage"]))
    for tablespace in spec.get("tablespaces") or []:
        name = f"{instance}-tbs-{in_names(tablespace['name'])}"
        pvc = _claim(maker, instance, name, "PG_TABLESPACE", tablespace["storage"])
        pvc["metadata"]["labels"]["cnpg.io/tablespaceName"] = tablespace["name"]
        pvcs.append(pvc)
    return pvcs


def _claim(maker: Maker, instance: str, name: str, role: str, storage: Object) -> Object:
    status = "initializing" if role == "PG_DATA" else "ready"
    template = storage.get("pvcTemplate", {})
    size = storage.get("size") or template["resources"]["requests"]["storage"]
    return {
        "metadata": {
            "name": name,
            "namespace": maker.namespace,
            "labels": {**maker.labels(instance), "cnpg.io/pvcRole": role},
            "annotations": maker.annotations(instance, **{"cnpg.io/pvcStatus": status}),
            "ownerReferences": maker.owner(block=False),
            "finalizers": ["kubernetes.io/pvc-protection"],
        },
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": size}},
            "storageClassName": storage.get("storageClass", template.get("storageClassName", "lab")),
            "volumeMode": "Filesystem",
        },
    }


def pod(maker: Maker, instance: str) -> Object:
    """Build an instance's pod. The operator adds the role labels later."""
    command = [MANAGER, "instance", "run", "--status-port-tls", "--log-level=info"]
    container = _container(maker, instance, "postgres", command)
    spec = maker.cluster["spec"]
    for kind, path in (("startup", "/startupz"), ("readiness", "/readyz"), ("liveness", "/healthz")):
        request = {"path": path, "port": 8000, "scheme": "HTTPS"}
        container[f"{kind}Probe"] = {"httpGet": request, **_probe_timings(spec, kind)}
    pod_spec = {
        **_pod_spec(maker, instance, container),
        "hostname": instance,
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": int(spec.get("stopDelay", 1800)),
    }
    if sidecars := sidecar.containers(maker.cluster):
        pod_spec["initContainers"] = sidecars
    annotations = {"cnpg.io/podSpec": json.dumps(pod_spec, separators=(",", ":"))}
    restart_requested_at = (maker.cluster["metadata"].get("annotations") or {}).get(RESTARTED)
    if restart_requested_at:
        annotations[RESTARTED] = restart_requested_at
    return {
        "metadata": {
            "name": instance,
            "namespace": maker.namespace,
            "labels": {**maker.labels(instance), "cnpg.io/podRole": "instance"},
            "annotations": maker.annotations(instance, **annotations),
            "ownerReferences": maker.owner(block=True),
        },
        "spec": pod_spec,
    }


def _probe_timings(spec: Object, kind: str) -> Object:
    """Return a probe's timings: the operator's defaults, overridden by `spec.probes`.

    By default, the startup probe may fail for `startDelay` seconds.
    """
    overrides = (spec.get("probes") or {}).get(kind) or {}
    timings = {**_PROBE, **{key: value for key, value in overrides.items() if key in _PROBE}}
    if kind == "startup" and "failureThreshold" not in overrides:
        start_delay = int(spec.get("startDelay", 3600))
        timings["failureThreshold"] = max(math.ceil(start_delay / timings["periodSeconds"]), 1)
    return timings


def bootstrapping_pod(maker: Maker, instance: str, role: str) -> Object:
    """Build the pod of a new instance, whose last init container fills the volumes."""
    body = pod(maker, instance)
    container = _container(maker, instance, BOOTSTRAP_CONTAINER, _bootstrap_command(maker, role))
    del container["ports"]
    body["spec"].setdefault("initContainers", []).append(container)
    return body


def _bootstrap_command(maker: Maker, role: str) -> list[str]:
    command = [MANAGER, "instance", {"initdb": "init", "full-recovery": "restore"}.get(role, role)]
    if role == "join":
        command += ["--parent-node", f"{maker.name}-rw"]
    return command


def job(maker: Maker, instance: str, role: str) -> Object:
    """Build the Job that fills an instance's volumes. `role` is initdb, join or full-recovery.

    The Job's pods share labels with the instance's pod.
    """
    command = _bootstrap_command(maker, role)
    labels = {**maker.labels(instance), "cnpg.io/jobRole": role}
    pod_spec = {
        **_pod_spec(maker, instance, _container(maker, instance, role, command)),
        "restartPolicy": "Never",
    }
    return {
        "metadata": {
            "name": f"{instance}-{role}",
            "namespace": maker.namespace,
            "labels": labels,
            "ownerReferences": maker.owner(block=True),
        },
        "spec": {
            "backoffLimit": 6,
            "completions": 1,
            "parallelism": 1,
            "template": {"metadata": {"labels": labels}, "spec": pod_spec},
        },
    }


def _pod_spec(maker: Maker, instance: str, container: Object) -> Object:
    volumes: list[Object] = [
        {"name": name, "persistentVolumeClaim": {"claimName": claim}}
        for name, claim, _ in _pvc_volumes(maker.cluster, instance)
    ]
    volumes += [
        {"name": "scratch-data", "emptyDir": {}},
        {"name": "shm", "emptyDir": {"medium": "Memory"}},
    ]
    return {
        "serviceAccountName": maker.name,
        "securityContext": {"runAsUser": 26, "runAsGroup": 26, "fsGroup": 26, "runAsNonRoot": True},
        "containers": [container],
        "volumes": volumes,
    }


def _pvc_volumes(cluster: Object, instance: str) -> list[tuple[str, str, str]]:
    """Return the volume name, PVC name and mount path of each of an instance's PVCs."""
    spec = cluster["spec"]
    volumes = [("pgdata", instance, "/var/lib/postgresql/data")]
    if spec.get("walStorage"):
        volumes.append(("pg-wal", f"{instance}-wal", "/var/lib/postgresql/wal"))
    for tablespace in spec.get("tablespaces") or []:
        name = in_names(tablespace["name"])
        mount_path = f"/var/lib/postgresql/tablespaces/{tablespace['name']}"
        volumes.append((f"tbs-{name}", f"{instance}-tbs-{name}", mount_path))
    return volumes


def _container(maker: Maker, instance: str, name: str, command: list[str]) -> Object:
    env = {
        "PGDATA": PGDATA,
        "POD_NAME": instance,
        "NAMESPACE": maker.namespace,
        "CLUSTER_NAME": maker.name,
        "PSQL_HISTORY": "/controller/tmp/.psql_history",
        "PGPORT": "5432",
        "PGHOST": "/controller/run",
        "TMPDIR": "/controller/tmp",
    }
    mounts = [{"name": name, "mountPath": path} for name, _, path in _pvc_volumes(maker.cluster, instance)]
    return {
        "name": name,
        "image": maker.image,
        "command": command,
        "env": [{"name": key, "value": value} for key, value in env.items()],
        "ports": [
            {"name": "postgresql", "containerPort": 5432, "protocol": "TCP"},
            {"name": "metrics", "containerPort": 9187, "protocol": "TCP"},
            {"name": "status", "containerPort": 8000, "protocol": "TCP"},
        ],
        "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "1Gi"}},
        "securityContext": {"readOnlyRootFilesystem": True, "allowPrivilegeEscalation": False},
        "volumeMounts": [
            *mounts,
            {"name": "scratch-data", "mountPath": "/run", "subPath": "run"},
            {"name": "scratch-data", "mountPath": "/controller", "subPath": "controller"},
            {"name": "shm", "mountPath": "/dev/shm"},
        ],
    }


def user_secret(maker: Maker, kind: str, user: str, password: str) -> Object:
    """Build the Secret with a database user's credentials. `kind` is `app` or `superuser`."""
    host = f"{maker.name}-rw"
    database = "*" if kind == "superuser" else "app"
    address = f"{user}:{password}@{host}"
    domain = f".{maker.namespace}.svc.cluster.local"
    query = f"5432/{database}?user={user}&password={password}"
    fields = {
        "username": user,
        "user": user,
        "password": password,
        "dbname": database,
        "host": host,
        "port": "5432",
        "pgpass": f"{host}:5432:{database}:{user}:{password}\n",
        "uri": f"postgresql://{address}.{maker.namespace}:5432/{database}",
        "jdbc-uri": f"jdbc:postgresql://{host}.{maker.namespace}:{query}",
        "fqdn-uri": f"postgresql://{address}{domain}:5432/{database}",
        "fqdn-jdbc-uri": f"jdbc:postgresql://{host}{domain}:{query}",
    }
    labels = {"cnpg.io/cluster": maker.name, "cnpg.io/userType": kind, "cnpg.io/reload": "true"}
    secret = _secret(maker, f"{maker.name}-{kind}", fields, "kubernetes.io/basic-auth")
    secret["metadata"]["labels"] = labels
    return secret


def tls_secret(maker: Maker, name: str, fields: dict[str, str]) -> Object:
    """Build a Secret that holds a certificate and its key."""
    return _secret(maker, name, fields, "kubernetes.io/tls" if "tls.crt" in fields else "Opaque")


def _secret(maker: Maker, name: str, fields: dict[str, str], kind: str) -> Object:
    labels = {"cnpg.io/cluster": maker.name}
    meta: Object = {"name": name, "namespace": maker.namespace, "labels": labels}
    meta |= {"ownerReferences": maker.owner(block=False)}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in fields.items()}
    return {"metadata": meta, "data": data, "type": kind}
