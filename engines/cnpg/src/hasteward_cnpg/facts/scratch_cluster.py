"""Builds the scratch Cluster object in which a point-in-time recovery runs. Pure.

Only listed fields are copied from the source Cluster, so that an unknown field cannot make the scratch
Cluster archive, replicate, or receive the applications' connections.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

from hasteward import DrillOptions, InvalidInput, Json, KeptData, KeptKind
from hasteward_cnpg.facts.archive import Archive
from hasteward_cnpg.facts.objects import mapping, name_of
from hasteward_cnpg.resources import LABEL_KEPT, LABEL_RECOVERY_OF, OPERATOR_VERSION, SKIP_ARCHIVING

_COPIED_FIELDS: Final = (
    "imageName",
    "imageCatalogRef",
    "imagePullPolicy",
    "imagePullSecrets",
    "postgresUID",
    "postgresGID",
    "seccompProfile",
    "podSecurityContext",
    "securityContext",
    "resources",
    "schedulerName",
    "ephemeralVolumeSource",
    "ephemeralVolumesSizeLimit",
    "env",
    "envFrom",
    "projectedVolumeTemplate",
)
#: labels and annotations on which access to the object store depends
_INHERITED: Final = ("azure.workload.identity/use", "sidecar.istio.io/inject", "linkerd.io/inject")
#: Libraries without which data cannot be read. Others may run jobs: the operator's recovery Job promotes the
#: server with the source's max_worker_processes, whatever the spec says.
_STORAGE_LIBRARIES: Final = ("timescaledb", "vchord", "vectors", "pg_search", "orioledb", "citus_columnar")
PRELOAD: Final = "shared_preload_libraries"
NO_WORKERS: Final = {"max_logical_replication_workers": "0", "timescaledb.max_background_workers": "0"}
#: Prefixes of the parameters that are not copied. All others are: replay needs the source's limits, and some
#: parameters make the operator create or drop extensions.
_OMITTED: Final = ("archive_", "pg_failover_slots.", "sync_replication_slots", "log_", "lc_messages", PRELOAD)
_NO_LOGINS: Final = "host all all all reject"
_ANNOTATIONS: Final = {
    SKIP_ARCHIVING: "enabled",
    "clinic.hasteward.prplanit.com/exclude": "true",
    # The Barman Cloud plugin 0.15 drops its sidecar once there is a primary. Without this, the operator would
    # recreate the pod in the middle of our dump.
    "cnpg.io/reconcilePodSpec": "disabled",
}
_RUN_ANNOTATION: Final = "hasteward.prplanit.com/run"
_JOB_ANNOTATION: Final = "hasteward.prplanit.com/job"
_NAME_ANNOTATION: Final = "hasteward.prplanit.com/name"


def scratch_name(source: str, run: str) -> str:
    """Return the name of the scratch Cluster in which this run recovers the cluster `source`.

    It is short enough that a label value can hold it together with a retry's extra letter and the operator's
    suffix ``-1-full-recovery``.
    """
    return f"{source[:28].rstrip('-')}-recovery-{run[-8:].lower()}"


def as_kept(cluster: Json) -> KeptData | None:
    """Describe a scratch Cluster that a run has kept or left behind; return None for a user's Cluster.

    Two kinds of Cluster have hasteward's label but belong to the user, and must not be removed: a copy of the
    manifest under another name, and a kept Cluster whose pg_hba has been opened to clients.
    """
    labels = mapping(cluster["metadata"].get("labels"))
    annotations = mapping(cluster["metadata"].get("annotations"))
    if LABEL_RECOVERY_OF not in labels:
        return None
    if annotations.get(_NAME_ANNOTATION) != _full_name(cluster, name_of(cluster)):
        return None
    is_kept = LABEL_KEPT in labels
    if is_kept and mapping(cluster["spec"].get("postgresql")).get("pg_hba") != [_NO_LOGINS]:
        return None
    kind = KeptKind.RECOVERED if is_kept else KeptKind.LEFTOVER
    run = annotations.get(_RUN_ANNOTATION, "")
    job = annotations.get(_JOB_ANNOTATION, "")
    return KeptData(name_of(cluster), f"cluster {labels[LABEL_RECOVERY_OF]}", run, job, kind)


def _full_name(cluster: Json, name: str) -> str:
    """Return ``namespace/name`` for an object `name` in the namespace of `cluster`."""
    return f"{cluster['metadata']['namespace']}/{name}"


def scratch_body(source: Json, spec: Json, target: Json, *, name: str, run: str, job: str) -> Json:
    """Return the scratch Cluster object that recovers the archive of `source` up to `target`.

    `spec` comes from `scratch_spec`, and `target` is the ``recoveryTarget``. `run` and `job` are recorded in
    annotations, to show who has created the Cluster.
    """
    # By default the operator would create a database and a role "app", and set or remove passwords. To keep
    # the recovered data unchanged, name a database and a role that exist, and a Secret that does not.
    missing_secret = {"name": f"{name}-no-such-secret"}
    recovery = {"source": "origin", "database": "postgres", "owner": "postgres", "secret": missing_secret}
    identity = {_RUN_ANNOTATION: run, _JOB_ANNOTATION: job, _NAME_ANNOTATION: _full_name(source, name)}
    return {
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Cluster",
        "metadata": {
            "name": name,
            "namespace": source["metadata"]["namespace"],
            "labels": {"app.kubernetes.io/managed-by": "hasteward", LABEL_RECOVERY_OF: name_of(source)},
            "annotations": _ANNOTATIONS | identity,
        },
        "spec": {
            **spec,
            "bootstrap": {"recovery": recovery | {"recoveryTarget": target}},
            "enableSuperuserAccess": True,
            "superuserSecret": missing_secret,
        },
    }


def scratch_spec(source: Json, pods: Iterable[Json], archive: Archive, options: DrillOptions) -> Json:
    """Return the spec of a one-instance scratch Cluster that resembles `source` and reads its archive.

    Only listed fields are copied, so that the scratch Cluster cannot archive, replicate or receive the
    applications' connections. `pods` are the source's pods, which show the operator's version.
    """
    source_spec = source["spec"]
    inherited = mapping(source_spec.get("inheritedMetadata"))
    volumes = _pick(source_spec, ("storage", "walStorage"))
    return {
        **_pick(source_spec, _COPIED_FIELDS),
        **_service_account_fields(source, pods, archive),
        **{key: _scratch_volume(volume, options) for key, volume in volumes.items()},
        "tablespaces": [
            tablespace | {"storage": _scratch_volume(tablespace["storage"], options)}
            for tablespace in source_spec.get("tablespaces") or ()
        ],
        "instances": 1,
        "enablePDB": False,
        "affinity": _pick(source_spec.get("affinity"), ("nodeSelector", "nodeAffinity", "tolerations")),
        "inheritedMetadata": {key: _pick(values, _INHERITED) for key, values in inherited.items()},
        "postgresql": _scratch_postgresql(mapping(source_spec.get("postgresql")), options),
        "externalClusters": [{"name": "origin", archive.method: archive.access}],
    }


def parse_version(text: str) -> tuple[int, ...]:
    """Return all numbers in a version: ``(1, 31, 0, 1)`` for ``1.31.0-rc1``, and ``()`` if it has none."""
    return tuple(map(int, re.findall(r"\d+", text)))


def newest_operator_version(pods: Iterable[Json]) -> tuple[int, ...]:
    """Return the newest operator version that created one of `pods`, or ``()`` if no pod names a version."""
    versions = [mapping(pod["metadata"].get("annotations")).get(OPERATOR_VERSION, "") for pod in pods]
    return max(map(parse_version, versions), default=())


def _pick(section: object, keys: Collection[str]) -> Json:
    """Return the entries of `section` that have one of `keys`; a missing section counts as empty."""
    return {key: value for key, value in mapping(section).items() if key in keys}


def _service_account_fields(source: Json, pods: Iterable[Json], archive: Archive) -> Json:
    """Return the ServiceAccount fields with which the scratch Cluster can access the source's archive.

    A cloud role is granted to the name of a ServiceAccount. So the scratch Cluster uses the source's account
    if the source configures one or the archive needs a cloud role. Before CloudNativePG 1.29 Clusters cannot
    share an account, and the source's fields are copied. `pods` show the operator's version.
    """
    account_fields = _pick(source["spec"], ("serviceAccountName", "serviceAccountTemplate"))
    if newest_operator_version(pods) >= (1, 29) and (account_fields or archive.uses_cloud_identity):
        return {"serviceAccountName": account_fields.get("serviceAccountName") or name_of(source)}
    return account_fields


def _scratch_volume(source_volume: Json, options: DrillOptions) -> Json:
    """Return the storage configuration of a scratch volume, modelled on a volume of the source Cluster.

    Fields that select an existing volume or fill a new volume are not copied.
    """
    volume = _pick(source_volume, ("size", "storageClass"))
    if template := _pick(source_volume.get("pvcTemplate"), ("accessModes", "resources", "storageClassName")):
        volume["pvcTemplate"] = template
    if options.storage_class:
        volume["storageClass"] = options.storage_class
    return volume


def _scratch_postgresql(source: Mapping[str, Any], options: DrillOptions) -> Json:
    """Return the scratch Cluster's ``spec.postgresql``, built from the source's and the user's settings.

    The server rejects remote logins and runs no subscriptions or TimescaleDB jobs. By default it preloads
    only the libraries without which the data cannot be read, because others may run jobs. Raises InvalidInput
    if a ``--scratch-setting`` would undo the isolation.
    """
    overrides = {name.lower(): value for name, value in options.settings}
    if fixed := sorted(overrides.keys() & NO_WORKERS):
        raise InvalidInput(
            f"{fixed[0]} isolates the scratch server, and cannot be changed",
            hint="omit that --scratch-setting",
            code="setting.invalid",
        )
    libraries = [name for name in source.get(PRELOAD) or () if name.removesuffix(".so") in _STORAGE_LIBRARIES]
    if PRELOAD in overrides:
        libraries = overrides.pop(PRELOAD).replace(",", " ").split()
    source_parameters = mapping(source.get("parameters")).items()
    parameters = {
        name.lower(): value for name, value in source_parameters if not name.lower().startswith(_OMITTED)
    }
    return _pick(source, ("extensions",)) | {
        "parameters": parameters | overrides | NO_WORKERS,
        PRELOAD: libraries,
        "pg_hba": [_NO_LOGINS],
    }
