"""The objects around a MariaDB, named, labelled and owned as the operator makes them."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hasteward_lab.controllers.base import reference
from hasteward_lab.mariadb import config, tls, trust
from hasteward_lab.mariadb.names import (
    AGENT_PORT,
    AUTH,
    CONFIG,
    DATA,
    GALERA,
    MARIADB,
    OPERATOR_IMAGE,
    PORT,
    PROBE_PORT,
    PVC_ROLE,
    Names,
)

Object = dict[str, Any]

_SERVER_PORTS = (
    ("mariadb", PORT),
    ("cluster", 4567),
    ("ist", 4568),
    ("sst", 4444),
)
_AGENT_PORTS = (
    ("agent", AGENT_PORT),
    ("agent-probe", PROBE_PORT),
)
#: volumes that Jobs do not mount
_MEMBER_ONLY_VOLUMES = ("agent-auth", "serviceaccount")
_SECURITY = {"runAsNonRoot": True, "runAsUser": 999, "runAsGroup": 999, "fsGroup": 999}


@dataclass(frozen=True)
class Maker:
    """Makes the objects of one MariaDB as its spec is now."""

    mariadb: Object
    level: str

    @property
    def names(self) -> Names:
        """The names of the objects."""
        meta = self.mariadb["metadata"]
        return Names(meta["name"], meta["namespace"])

    @property
    def spec(self) -> Object:
        """The MariaDB's spec."""
        spec: Object = self.mariadb["spec"]
        return spec

    @property
    def reuse(self) -> bool:
        """Whether Galera's configuration is on the storage volume instead of a PVC of its own."""
        return bool(self.spec["galera"].get("config", {}).get("reuseStorageVolume"))

    @property
    def secure(self) -> bool:
        """Whether servers, group communication and agents use TLS."""
        return bool(self.spec.get("tls", {}).get("enabled"))

    @property
    def password(self) -> Object | None:
        """The Secret reference of the agents' password; None if they authenticate by token."""
        auth = self.spec["galera"]["agent"].get("basicAuth", {})
        if not auth.get("enabled"):
            return None
        secret_ref: Object | None = auth.get("passwordSecretKeyRef")
        return secret_ref

    @property
    def operator_image(self) -> str:
        """The image of the init container and the agent."""
        return OPERATOR_IMAGE.format(self.level)

    def meta(self, name: str, *, owned: bool = True, labels: Object | None = None) -> Object:
        """Build an object's metadata. By default it has the cluster's labels and is owned by the MariaDB."""
        metadata: Object = {"name": name, "namespace": self.names.namespace}
        metadata["labels"] = self.names.labels if labels is None else labels
        return {**metadata, "ownerReferences": reference(self.mariadb)} if owned else metadata

    def secret(self, name: str, fields: Mapping[str, str]) -> Object:
        """Build a Secret from plain-text values."""
        data = {key: base64.b64encode(value.encode()).decode() for key, value in fields.items()}
        return {"metadata": self.meta(name), "type": "Opaque", "data": data}

    def config_maps(self) -> list[Object]:
        """Build the ConfigMaps that are mounted at /etc/mysql/conf.d."""
        my_cnf_ref = self.spec["myCnfConfigMapKeyRef"]
        files = [(f"{self.names.cluster}-config-default", "0-default.cnf", config.DEFAULT_CNF)]
        files.append((my_cnf_ref["name"], my_cnf_ref["key"], self.spec.get("myCnf", "")))
        if self.secure:
            required = "ON" if self.spec["tls"].get("required") else "OFF"
            files.append((f"{self.names.cluster}-config-tls", "1-tls.cnf", tls.CNF.format(required)))
        return [{"metadata": self.meta(name), "data": {key: text}} for name, key, text in files]

    def services(self, primary: int) -> list[Object]:
        """Build the Services: for all pods, headless, for the primary, and for secondaries (no selector)."""
        names = self.names
        sql_port: Object = {"name": "mariadb", "port": PORT, "appProtocol": "mysql"}
        all_ports: list[Object] = []
        for name, port in _SERVER_PORTS + _AGENT_PORTS:
            protocol = {"appProtocol": "mysql"} if name == "mariadb" else {}
            all_ports.append({**protocol, "name": name, "port": port})
        primary_label = {"statefulset.kubernetes.io/pod-name": names.pod(primary)}
        specs: list[tuple[str, Object]] = [
            (names.cluster, {"ports": [sql_port], "selector": names.labels}),
            (
                names.internal,
                {
                    "ports": all_ports,
                    "selector": names.labels,
                    "clusterIP": "None",
                    "publishNotReadyAddresses": True,
                },
            ),
            (
                f"{names.cluster}-primary",
                {"ports": [sql_port], "selector": {**names.labels, **primary_label}},
            ),
            (f"{names.cluster}-secondary", {"ports": [sql_port]}),
        ]
        return [{"metadata": self.meta(name), "spec": spec} for name, spec in specs]

    def delegation(self) -> Object:
        """Build the auth-delegator binding that lets the agents create TokenReviews."""
        names = self.names
        meta = self.mariadb["metadata"]
        default_name = f"{names.cluster}-{names.namespace}-{meta['uid'].partition('-')[0]}"
        auth = self.spec["galera"]["agent"].get("kubernetesAuth", {})
        binding_name = f"{auth.get('authDelegatorRoleName') or default_name}:auth-delegator"
        group = "rbac.authorization.k8s.io"
        return {
            "metadata": {"name": binding_name, "labels": names.labels},
            "subjects": [{"kind": "ServiceAccount", "name": names.cluster, "namespace": names.namespace}],
            "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "system:auth-delegator"},
        }

    def budget(self) -> Object:
        """Build the PodDisruptionBudget: half of the pods must stay available."""
        spec = {"minAvailable": "50%", "selector": {"matchLabels": self.names.labels}}
        return {"metadata": self.meta(self.names.cluster), "spec": spec}

    def claim_template(self, kind: str) -> Object:
        """Build the PVC template for `storage` (the data) or `galera` (the configuration)."""
        size = str(self.spec["storage"]["size"]) if kind == "storage" else "100Mi"
        custom_spec = self.spec["galera"].get("config", {}).get("volumeClaimTemplate")
        default_spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
        spec = custom_spec if kind == "galera" and custom_spec else default_spec
        labels = {PVC_ROLE: "storage" if kind == "storage" else "config"}
        return {"metadata": {"name": kind, "labels": {**self.names.labels, **labels}}, "spec": spec}

    @property
    def claim_kinds(self) -> tuple[str, ...]:
        """The name prefixes of each pod's PVCs."""
        return ("storage",) if self.reuse else ("storage", "galera")

    def mounts(self) -> list[Object]:
        """Build the volume mounts shared by the mariadb, agent and init containers."""
        mounts: list[Object] = [{"name": "config", "mountPath": "/etc/mysql/conf.d"}]
        if self.reuse:
            mounts.append({"name": "storage", "subPath": "storage", "mountPath": DATA})
            mounts.append({"name": "storage", "subPath": "galera", "mountPath": CONFIG})
        else:
            mounts.append({"name": "storage", "mountPath": DATA})
            mounts.append({"name": "galera", "mountPath": CONFIG})
        if self.password:
            mounts.append({"name": "agent-auth", "mountPath": AUTH})
        mounts.append(trust.mount())
        if self.secure:
            mounts.append({"name": "pki", "mountPath": tls.FOLDER})
        return mounts

    def volumes(self) -> list[Object]:
        """Build the pod's volumes other than its PVCs."""
        my_cnf_ref = self.spec["myCnfConfigMapKeyRef"]
        config_maps: list[Object] = [
            {"name": f"{self.names.cluster}-config-default"},
            {"name": my_cnf_ref["name"], "items": [{"key": my_cnf_ref["key"], "path": "my.cnf"}]},
        ]
        if self.secure:
            config_maps.append({"name": f"{self.names.cluster}-config-tls"})
        sources = [{"configMap": config_map} for config_map in config_maps]
        volumes: list[Object] = [{"name": "config", "projected": {"sources": sources}}]
        if auth := self.password:
            item = {"key": auth["key"], "path": "password"}
            volumes.append({"name": "agent-auth", "secret": {"secretName": auth["name"], "items": [item]}})
        volumes.append(trust.volume())
        if self.secure:
            volumes.append(tls.volume(self.names.cluster))
        return volumes

    def environment(self) -> list[Object]:
        """Build the environment shared by the mariadb, agent and init containers."""
        root = self.spec["rootPasswordSecretKeyRef"]
        password_source = {"secretKeyRef": {"name": root["name"], "key": root["key"]}}
        fields = {
            "POD_NAME": "metadata.name",
            "POD_NAMESPACE": "metadata.namespace",
            "POD_IP": "status.podIP",
        }
        pod_variables = [
            {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()
        ]
        tls_variables = tls.environment(self.names.cluster) if self.secure else []
        return [
            {"name": "MYSQL_TCP_PORT", "value": str(self.spec.get("port", PORT))},
            {"name": "MARIADB_ROOT_HOST", "value": "%"},
            {"name": "CLUSTER_NAME", "value": "cluster.local"},
            *pod_variables,
            {"name": "MARIADB_NAME", "value": self.names.cluster},
            {"name": "MARIADB_ROOT_PASSWORD", "valueFrom": password_source},
            {"name": "MYSQL_INITDB_SKIP_TZINFO", "value": "1"},
            *tls_variables,
            *self.spec.get("env", []),
        ]

    def probe(self, kind: str) -> Object:
        """Build a probe on the agent's port, with the overrides from the spec."""
        path = "/readiness" if kind == "readinessProbe" else "/liveness"
        defaults = {"initialDelaySeconds": 20, "periodSeconds": 10, "timeoutSeconds": 5}
        return {"httpGet": {"path": path, "port": PROBE_PORT}, **defaults, **self.spec.get(kind, {})}

    def stateful_set(self) -> Object:
        """Build the StatefulSet of the members."""
        names = self.names
        strategy = self.spec["updateStrategy"]["type"]
        kubernetes_strategy = {"ReplicasFirstPrimaryLast": "OnDelete", "Never": ""}.get(strategy, strategy)
        annotations = {MARIADB: names.cluster, GALERA: ""}
        spec: Object = {
            "serviceName": names.internal,
            "podManagementPolicy": "Parallel",
            "replicas": int(self.spec["replicas"]),
            "updateStrategy": {"type": kubernetes_strategy} if kubernetes_strategy else {},
            "selector": {"matchLabels": names.labels},
            "template": self.template(annotations),
            "volumeClaimTemplates": [self.claim_template(kind) for kind in self.claim_kinds],
        }
        retention = self.spec["storage"].get("pvcRetentionPolicy")
        if retention:
            spec["persistentVolumeClaimRetentionPolicy"] = {
                "whenDeleted": retention.get("whenDeleted", "Retain"),
                "whenScaled": retention.get("whenScaled", "Retain"),
            }
        return {"metadata": {**self.meta(names.cluster), "annotations": annotations}, "spec": spec}

    def template(self, marks: Mapping[str, str]) -> Object:
        """Build the pod template, annotated with `marks` and with hashes of the configuration."""
        spec = self.spec
        names = self.names
        common: Object = {"env": self.environment(), "volumeMounts": self.mounts()}
        server: Object = {
            "name": "mariadb",
            "image": spec["image"],
            **common,
            "ports": [{"name": name, "containerPort": port} for name, port in _SERVER_PORTS],
            **{kind: self.probe(kind) for kind in ("startupProbe", "livenessProbe", "readinessProbe")},
        }
        health = {"httpGet": {"path": "/health", "port": PROBE_PORT}}
        agent = {
            "name": "agent",
            "image": self.operator_image,
            "args": [
                "agent",
                "galera",
                f"--addr=:{AGENT_PORT}",
                f"--probe-addr=:{PROBE_PORT}",
                "--basic-auth" if self.password else "--kubernetes-auth",
            ],
            **common,
            "ports": [{"name": name, "containerPort": port} for name, port in _AGENT_PORTS],
            "livenessProbe": health,
            "readinessProbe": health,
        }
        init = {
            "name": "init",
            "image": self.operator_image,
            "args": ["init", "galera", f"--config-dir={CONFIG}", f"--state-dir={DATA}"],
            **common,
        }
        rendered = config.galera_cnf(self.mariadb, names, "", "", "")
        hashes = {
            "k8s.mariadb.com/config": _hash(spec.get("myCnf", "")),
            "k8s.mariadb.com/config-galera": _hash(rendered),
        }
        pod: Object = {
            "restartPolicy": "Always",
            "automountServiceAccountToken": False,
            "serviceAccountName": names.cluster,
            "securityContext": spec.get("podSecurityContext", _SECURITY),
            "initContainers": [init],
            "containers": [server, agent],
            "volumes": self.volumes(),
        }
        return {"metadata": {"labels": names.labels, "annotations": {**marks, **hashes}}, "spec": pod}

    def init_job(self) -> Object:
        """Build the Job `CLUSTER-init`, which initializes the first member's data without Galera."""
        volumes = [self._pvc_volume("storage", 0)]
        if not self.reuse:
            volumes.append(self._pvc_volume("galera", 0))
        volumes += [row for row in self.volumes() if row["name"] not in _MEMBER_ONLY_VOLUMES]
        mounts = [mount for mount in self.mounts() if mount["name"] not in _MEMBER_ONLY_VOLUMES]
        container = {
            "name": "mariadb",
            "image": self.spec["image"],
            "args": ["mariadbd", "--version"],
            "env": self.environment(),
            "volumeMounts": mounts,
        }
        return self._job(f"{self.names.cluster}-init", container, volumes)

    def recovery_job(self, number: int, node: str) -> Object:
        """Build the Job `POD-recovery`, which logs the Galera position of a stopped member's data."""
        job_options = self.spec["galera"]["recovery"].get("job") or {}
        claims = [self._pvc_volume(kind, number) for kind in self.claim_kinds]
        other_volumes = [row for row in self.volumes() if row["name"] not in _MEMBER_ONLY_VOLUMES]
        mounts = [mount for mount in self.mounts() if mount["name"] not in _MEMBER_ONLY_VOLUMES]
        container = {
            "name": "mariadb",
            "image": self.spec["image"],
            "command": ["mariadbd"],
            "args": ["--log-error=/dev/stderr", "--wsrep-recover"],
            "resources": job_options.get("resources") or {},
            "volumeMounts": mounts,
        }
        job = self._job(f"{self.names.pod(number)}-recovery", container, [*claims, *other_volumes])
        if job_options.get("podAffinity", True):
            job["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
        return job

    def _pvc_volume(self, kind: str, number: int) -> Object:
        return {
            "name": kind,
            "persistentVolumeClaim": {"claimName": f"{kind}-{self.names.pod(number)}"},
        }

    def _job(self, name: str, container: Object, volumes: list[Object]) -> Object:
        pod = {
            "restartPolicy": "OnFailure",
            "securityContext": self.spec.get("podSecurityContext", _SECURITY),
            "containers": [container],
            "volumes": volumes,
        }
        return {"metadata": self.meta(name, labels={}), "spec": {"template": {"spec": pod}}}


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
