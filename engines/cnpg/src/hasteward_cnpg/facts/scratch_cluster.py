"""The Cluster object of a point-in-time recovery. Pure.

Only listed fields are taken from the source, so that one which we do not know cannot make it archive,
replicate, or receive the applications' connections.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

from hasteward import DrillOptions, InvalidInput, Json, KeptData, KeptKind
from hasteward_cnpg.facts.archive import Archive
from hasteward_cnpg.facts.objects import mapping, name_of
from hasteward_cnpg.resources import LABEL_KEPT, LABEL_RECOVERY_OF, OPERATOR_VERSION, SKIP_ARCHIVING

_COPIED: Final = (
    *("imageName", "imageCatalogRef", "imagePullPolicy", "imagePullSecrets", "postgresUID", "postgresGID"),
    *("seccompProfile", "podSecurityContext", "securityContext", "resources", "schedulerName"),
    *("ephemeralVolumeSource", "ephemeralVolumesSizeLimit", "env", "envFrom", "projectedVolumeTemplate"),
)
#: labels and annotations on which the way to the object store depends
_INHERITED: Final = ("azure.workload.identity/use", "sidecar.istio.io/inject", "linkerd.io/inject")
#: Libraries without which data cannot be read. Others may run jobs: the operator's recovery Job promotes the
#: server with the source's max_worker_processes, whatever the spec says.
_STORAGE_LIBRARIES: Final = ("timescaledb", "vchord", "vectors", "pg_search", "orioledb", "citus_columnar")
PRELOAD: Final = "shared_preload_libraries"
NO_WORKERS: Final = {"max_logical_replication_workers": "0", "timescaledb.max_background_workers": "0"}
#: Other parameters stay: replay needs the limits, and by some the operator creates or drops extensions.
_OMITTED: Final = ("archive_", "pg_failover_slots.", "sync_replication_slots", "log_", "lc_messages", PRELOAD)
_NO_LOGINS: Final = "host all all all reject"
_ANNOTATIONS: Final = {
    SKIP_ARCHIVING: "enabled",
    "clinic.hasteward.prplanit.com/exclude": "true",
    # The Barman Cloud plugin 0.15 drops its sidecar once there is a primary. Without this, the operator would
    # recreate the pod in the middle of our dump.
    "cnpg.io/reconcilePodSpec": "disabled",
}
_RUN, _JOB, _NAME = (f"hasteward.prplanit.com/{key}" for key in ("run", "job", "name"))


def scratch_name(source: str, run: str) -> str:
    """With one more letter and ``-1-full-recovery`` it still fits into a label."""
    return f"{source[:28].rstrip('-')}-recovery-{run[-8:].lower()}"


def as_kept(cluster: Json) -> KeptData | None:
    """None for a user's Cluster, also a copy of our manifest, or a kept one that was opened to clients."""
    labels, annotations = (mapping(cluster["metadata"].get(key)) for key in ("labels", "annotations"))
    if LABEL_RECOVERY_OF not in labels or annotations.get(_NAME) != _full_name(cluster, name_of(cluster)):
        return None
    if LABEL_KEPT in labels and mapping(cluster["spec"].get("postgresql")).get("pg_hba") != [_NO_LOGINS]:
        return None
    kind = KeptKind.RECOVERED if LABEL_KEPT in labels else KeptKind.LEFTOVER
    run, job = annotations.get(_RUN, ""), annotations.get(_JOB, "")
    return KeptData(name_of(cluster), f"cluster {labels[LABEL_RECOVERY_OF]}", run, job, kind)


def _full_name(cluster: Json, name: str) -> str:
    return f"{cluster['metadata']['namespace']}/{name}"


def scratch_body(source: Json, spec: Json, target: Json, *, name: str, run: str, job: str) -> Json:
    """`spec` is from `scratch_spec`, and `target` the ``recoveryTarget``."""
    # The operator would create a database and a role "app", and set or remove passwords. It leaves alone
    # what exists, and a password whose Secret is missing.
    missing = {"name": f"{name}-no-such-secret"}
    recovery = {"source": "origin", "database": "postgres", "owner": "postgres", "secret": missing}
    identity = {_RUN: run, _JOB: job, _NAME: _full_name(source, name)}
    return {
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Cluster",
        "metadata": {
            "name": name,
            "namespace": source["metadata"]["namespace"],
            "labels": {"app.kubernetes.io/managed-by": "hasteward", LABEL_RECOVERY_OF: name_of(source)},
            "annotations": _ANNOTATIONS | identity,
        },
        "spec": spec
        | {"bootstrap": {"recovery": recovery | {"recoveryTarget": target}}}
        | {"enableSuperuserAccess": True, "superuserSecret": missing},
    }


def scratch_spec(source: Json, pods: Iterable[Json], archive: Archive, options: DrillOptions) -> Json:
    """One instance like those of `source`, whose `pods` tell the operator's version."""
    given = source["spec"]
    inherited = mapping(given.get("inheritedMetadata"))
    return {
        **_only(given, _COPIED),
        **_account(source, pods, archive),
        **{key: _volume(given[key], options) for key in _only(given, ("storage", "walStorage"))},
        "tablespaces": [
            row | {"storage": _volume(row["storage"], options)} for row in given.get("tablespaces") or ()
        ],
        "instances": 1,
        "enablePDB": False,
        "affinity": _only(given.get("affinity"), ("nodeSelector", "nodeAffinity", "tolerations")),
        "inheritedMetadata": {key: _only(values, _INHERITED) for key, values in inherited.items()},
        "postgresql": _postgresql(mapping(given.get("postgresql")), options),
        "externalClusters": [{"name": "origin", archive.method: archive.access}],
    }


def parse_version(text: str) -> tuple[int, ...]:
    """The numbers of a version such as ``1.31.0-rc1``; empty if it has none."""
    return tuple(map(int, re.findall(r"\d+", text)))


def operator_version(pods: Iterable[Json]) -> tuple[int, ...]:
    """The newest version of the operator that has created one of `pods`; empty if none tells."""
    versions = [mapping(pod["metadata"].get("annotations")).get(OPERATOR_VERSION, "") for pod in pods]
    return max(map(parse_version, versions), default=())


def _only(given: object, keys: Collection[str]) -> Json:
    return {key: value for key, value in mapping(given).items() if key in keys}


def _account(source: Json, pods: Iterable[Json], archive: Archive) -> Json:
    """A cloud's role is granted to the name of a ServiceAccount, which Clusters can share since 1.29."""
    given = _only(source["spec"], ("serviceAccountName", "serviceAccountTemplate"))
    if operator_version(pods) >= (1, 29) and (given or archive.uses_cloud_identity):
        return {"serviceAccountName": given.get("serviceAccountName") or name_of(source)}
    return given


def _volume(given: Json, options: DrillOptions) -> Json:
    """Without what selects an existing volume, or fills a new one."""
    volume = _only(given, ("size", "storageClass"))
    if template := _only(given.get("pvcTemplate"), ("accessModes", "resources", "storageClassName")):
        volume["pvcTemplate"] = template
    return volume | ({"storageClass": options.storage_class} if options.storage_class else {})


def _postgresql(given: Mapping[str, Any], options: DrillOptions) -> Json:
    settings = {name.lower(): value for name, value in options.settings}
    if fixed := sorted(settings.keys() & NO_WORKERS):
        raise InvalidInput(
            f"{fixed[0]} isolates the scratch server, and cannot be changed",
            hint="omit that --scratch-setting",
            code="setting.invalid",
        )
    libraries = [name for name in given.get(PRELOAD) or () if name.removesuffix(".so") in _STORAGE_LIBRARIES]
    if PRELOAD in settings:
        libraries = settings.pop(PRELOAD).replace(",", " ").split()
    stated = mapping(given.get("parameters")).items()
    parameters = {name.lower(): value for name, value in stated if not name.lower().startswith(_OMITTED)}
    return _only(given, ("extensions",)) | {
        "parameters": parameters | settings | NO_WORKERS,
        PRELOAD: libraries,
        "pg_hba": [_NO_LOGINS],
    }
