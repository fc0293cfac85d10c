"""The custom resources of mariadb-operator, and the definitions that make the API serve them."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.crd import install
from hasteward_lab.api.resources import DEFINITIONS, Resource
from hasteward_lab.api.store import Store

Object = dict[str, Any]

GROUP = "k8s.mariadb.com"
VERSION = "v1alpha1"
MARIADBS = Resource(
    GROUP,
    VERSION,
    "mariadbs",
    "MariaDB",
    short_names=("mdb",),
    has_status=True,
    subresources=("scale",),
)
USERS = Resource(GROUP, VERSION, "users", "User", short_names=("umdb",), has_status=True)
GRANTS = Resource(GROUP, VERSION, "grants", "Grant", short_names=("gmdb",), has_status=True)
DATABASES = Resource(GROUP, VERSION, "databases", "Database", short_names=("dmdb",), has_status=True)
# The operator's other kinds. Stored only: no controller acts on them.
_STORED_KINDS = (
    ("backups", "Backup", "bmdb"),
    ("restores", "Restore", "rmdb"),
    ("physicalbackups", "PhysicalBackup", "pbmdb"),
    ("connections", "Connection", "cmdb"),
)

_ANY_OBJECT: Object = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_TEXT: Object = {"type": "string"}
_FLAG: Object = {"type": "boolean"}
_COUNT: Object = {"type": "integer"}
_INT_OR_STRING: Object = {"x-kubernetes-int-or-string": True}
_SECRET_KEY_REF: Object = {
    "type": "object",
    "required": ["key"],
    "properties": {"name": _TEXT, "key": _TEXT, "generate": {**_FLAG, "default": False}},
}


def _object_schema(required: list[str] | None = None, **properties: Object) -> Object:
    schema: Object = {"type": "object", "properties": properties}
    return {**schema, "required": required} if required else schema


_RECOVERY = _object_schema(
    enabled=_FLAG,
    minClusterSize=_INT_OR_STRING,
    clusterMonitorInterval=_TEXT,
    clusterHealthyTimeout=_TEXT,
    clusterBootstrapTimeout=_TEXT,
    clusterUpscaleTimeout=_TEXT,
    clusterDownscaleTimeout=_TEXT,
    podRecoveryTimeout=_TEXT,
    podSyncTimeout=_TEXT,
    forceClusterBootstrapInPod=_TEXT,
    job=_ANY_OBJECT,
)
_AGENT = _object_schema(
    image=_TEXT,
    imagePullPolicy=_TEXT,
    port=_COUNT,
    probePort=_COUNT,
    kubernetesAuth=_object_schema(enabled=_FLAG, authDelegatorRoleName=_TEXT),
    basicAuth=_object_schema(enabled=_FLAG, username=_TEXT, passwordSecretKeyRef=_SECRET_KEY_REF),
    gracefulShutdownTimeout=_TEXT,
)
_GALERA = _object_schema(
    enabled=_FLAG,
    primary=_object_schema(podIndex=_COUNT, autoFailover=_FLAG),
    sst={**_TEXT, "enum": ["rsync", "mariabackup", "mysqldump"]},
    availableWhenDonor=_FLAG,
    galeraLibPath=_TEXT,
    replicaThreads=_COUNT,
    providerOptions={"type": "object", "additionalProperties": _TEXT},
    agent=_AGENT,
    recovery=_RECOVERY,
    initContainer=_ANY_OBJECT,
    initJob=_ANY_OBJECT,
    config=_object_schema(reuseStorageVolume=_FLAG, volumeClaimTemplate=_ANY_OBJECT),
)
_STORAGE = _object_schema(
    size=_INT_OR_STRING,
    storageClassName=_TEXT,
    ephemeral=_FLAG,
    resizeInUseVolumes=_FLAG,
    waitForVolumeResize=_FLAG,
    volumeClaimTemplate=_ANY_OBJECT,
    pvcRetentionPolicy=_object_schema(
        whenDeleted={**_TEXT, "enum": ["Retain", "Delete"]},
        whenScaled={**_TEXT, "enum": ["Retain", "Delete"]},
    ),
)
_STRATEGY = {**_TEXT, "enum": ["ReplicasFirstPrimaryLast", "RollingUpdate", "OnDelete", "Never"]}
_SPEC: Object = {
    **_ANY_OBJECT,
    "description": "MariaDBSpec defines the desired state of MariaDB",
    "properties": {
        "image": _TEXT,
        "replicas": {**_COUNT, "default": 1},
        "replicasAllowEvenNumber": {**_FLAG, "default": False},
        "port": {**_COUNT, "default": 3306},
        "rootPasswordSecretKeyRef": _SECRET_KEY_REF,
        "rootEmptyPassword": _FLAG,
        "suspend": {**_FLAG, "default": False},
        "maxScaleRef": _object_schema(name=_TEXT, namespace=_TEXT),
        "storage": _STORAGE,
        "myCnf": _TEXT,
        "myCnfConfigMapKeyRef": _object_schema(["key"], name=_TEXT, key=_TEXT),
        "tls": _ANY_OBJECT,
        "galera": _GALERA,
        "replication": _ANY_OBJECT,
        "updateStrategy": _object_schema(
            type=_STRATEGY, rollingUpdate=_ANY_OBJECT, autoUpdateDataPlane=_FLAG
        ),
        "bootstrapFrom": _ANY_OBJECT,
        "maintenance": _ANY_OBJECT,
    },
}
_COMMON_SQL_FIELDS: Object = {
    "mariaDbRef": _object_schema(["name"], name=_TEXT, namespace=_TEXT, waitForIt=_FLAG),
    "requeueInterval": _TEXT,
    "retryInterval": _TEXT,
    "cleanupPolicy": {**_TEXT, "enum": ["Skip", "Delete"]},
}
_SQL_KINDS = (
    (
        USERS,
        _object_schema(
            ["mariaDbRef"],
            **_COMMON_SQL_FIELDS,
            passwordSecretKeyRef=_SECRET_KEY_REF,
            passwordHashSecretKeyRef=_SECRET_KEY_REF,
            passwordPlugin=_ANY_OBJECT,
            require=_ANY_OBJECT,
            maxUserConnections={**_COUNT, "default": 10},
            name=_TEXT,
            host=_TEXT,
        ),
    ),
    (
        GRANTS,
        _object_schema(
            ["mariaDbRef", "privileges", "username"],
            **_COMMON_SQL_FIELDS,
            privileges={"type": "array", "minItems": 1, "items": _TEXT},
            database={**_TEXT, "default": "*"},
            table={**_TEXT, "default": "*"},
            username=_TEXT,
            host=_TEXT,
            grantOption={**_FLAG, "default": False},
        ),
    ),
    (
        DATABASES,
        _object_schema(
            ["mariaDbRef"],
            **_COMMON_SQL_FIELDS,
            characterSet={**_TEXT, "default": "utf8"},
            collate={**_TEXT, "default": "utf8_general_ci"},
            name=_TEXT,
        ),
    ),
)
_COLUMNS = (
    ("Ready", "string", '.status.conditions[?(@.type=="Ready")].status'),
    ("Status", "string", '.status.conditions[?(@.type=="Ready")].message'),
    ("Primary", "string", ".status.currentPrimary"),
    ("Updates", "string", ".spec.updateStrategy.type"),
    ("Age", "date", ".metadata.creationTimestamp"),
)


def _definition(plural: str, kind: str, short: str, *, spec: Object = _ANY_OBJECT) -> Object:
    """Build a CustomResourceDefinition. `short` is kubectl's short name; `spec` is the schema of the spec."""
    properties = {
        "apiVersion": _TEXT,
        "kind": _TEXT,
        "metadata": {"type": "object"},
        "spec": spec,
        "status": _ANY_OBJECT,
    }
    subresources: Object = {"status": {}}
    version: Object = {
        "name": VERSION,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": properties}},
        "subresources": subresources,
    }
    if kind == MARIADBS.kind:
        subresources["scale"] = {
            "specReplicasPath": ".spec.replicas",
            "statusReplicasPath": ".status.replicas",
        }
    columns = {MARIADBS.kind: _COLUMNS} | {resource.kind: _COLUMNS[:2] for resource, _ in _SQL_KINDS}
    if kind in columns:
        version["additionalPrinterColumns"] = [
            {"name": name, "type": column_type, "jsonPath": path} for name, column_type, path in columns[kind]
        ]
    names = {"plural": plural, "singular": kind.lower(), "kind": kind, "listKind": f"{kind}List"}
    return {
        "metadata": {"name": f"{plural}.{GROUP}"},
        "spec": {
            "group": GROUP,
            "names": {**names, "shortNames": [short]},
            "scope": "Namespaced",
            "versions": [version],
            "conversion": {"strategy": "None"},
        },
    }


def install_definitions(store: Store) -> None:
    """Let the API serve the operator's kinds."""
    definitions = [_definition("mariadbs", "MariaDB", "mdb", spec=_SPEC)]
    definitions += [
        _definition(resource.plural, resource.kind, resource.short_names[0], spec=spec)
        for resource, spec in _SQL_KINDS
    ]
    definitions += [_definition(*row) for row in _STORED_KINDS]
    for row in definitions:
        created = store.create(DEFINITIONS, row)
        install.establish(store, created["metadata"]["name"])
