"""Names of CloudNativePG: kinds, labels, annotations, container, paths."""

from __future__ import annotations

from typing import Final

from hasteward import ClusterRef, PodRef, Resource, kubectl

CLUSTERS: Final = Resource("postgresql.cnpg.io", "v1", "clusters")
CLUSTER_STATUS: Final = Resource("postgresql.cnpg.io", "v1", "clusters/status")
BACKUPS: Final = Resource("postgresql.cnpg.io", "v1", "backups")
POOLERS: Final = Resource("postgresql.cnpg.io", "v1", "poolers")
DATABASES: Final = Resource("postgresql.cnpg.io", "v1", "databases")
PUBLICATIONS: Final = Resource("postgresql.cnpg.io", "v1", "publications")
SUBSCRIPTIONS: Final = Resource("postgresql.cnpg.io", "v1", "subscriptions")
OBJECT_STORES: Final = Resource("barmancloud.cnpg.io", "v1", "objectstores")
STORAGE_CLASSES: Final = Resource("storage.k8s.io", "v1", "storageclasses")

#: selected by name, because sidecars may come first
CONTAINER: Final = "postgres"
#: from 1.31 on, this init container fills a new member's volumes instead of a Job
BOOTSTRAP_CONTAINER: Final = "bootstrap-instance"
SUPERUSER: Final = "postgres"
#: used if PGDATA is not set in the container
DATA_DIRECTORY: Final = "/var/lib/postgresql/data/pgdata"
#: where a member's volumes are mounted
MOUNT: Final = "/var/lib/postgresql/data"
WAL_MOUNT: Final = "/var/lib/postgresql/wal"
WAL_DIRECTORY: Final = "/var/lib/postgresql/wal/pg_wal"
TABLESPACE_MOUNT: Final = "/var/lib/postgresql/tablespaces"
EXTENSION_MOUNT: Final = "/extensions"
#: certificates for replication in a helper pod
CA_MOUNT: Final = "/etc/hasteward/ca"
REPLICATION_MOUNT: Final = "/etc/hasteward/replication"
#: a volume for the WAL of a member whose own volume is full
SPARE_MOUNT: Final = "/var/lib/postgresql/hasteward"
REPLICATION_USER: Final = "streaming_replica"
PORT: Final = 5432
BARMAN_PLUGIN: Final = "barman-cloud.cloudnative-pg.io"
#: the default of spec.replicationSlots.highAvailability.slotPrefix
SLOT_PREFIX: Final = "_cnpg_"

LABEL_CLUSTER: Final = "cnpg.io/cluster"
LABEL_INSTANCE: Final = "cnpg.io/instanceName"
LABEL_POD_ROLE: Final = "cnpg.io/podRole"
LABEL_INSTANCE_ROLE: Final = "cnpg.io/instanceRole"
LABEL_JOB_ROLE: Final = "cnpg.io/jobRole"
LABEL_VOLUME_ROLE: Final = "cnpg.io/pvcRole"
VOLUME_DATA: Final = "PG_DATA"

FENCED_INSTANCES: Final = "cnpg.io/fencedInstances"
HIBERNATION: Final = "cnpg.io/hibernation"
SKIP_ARCHIVING: Final = "cnpg.io/skipWalArchiving"
RECONCILIATION: Final = "cnpg.io/reconciliationLoop"
#: the run whose rollback has kept reconciliation paused; the next repair takes that pause over
HELD_BY: Final = "hasteward.prplanit.com/held-by"
VOLUME_STATUS: Final = "cnpg.io/pvcStatus"
#: finds the operator in any namespace
OPERATOR_PODS: Final = kubectl("get pods --all-namespaces -l app.kubernetes.io/name=cloudnative-pg")
OPERATOR_VERSION: Final = "cnpg.io/operatorVersion"
#: on a pod: the operator deletes the member with its volumes and clones it again
UNRECOVERABLE: Final = "alpha.cnpg.io/unrecoverable"

#: on a scratch Cluster: the name of its source cluster
LABEL_RECOVERY_OF: Final = "hasteward.prplanit.com/recovery-of"
#: on a scratch Cluster that was kept with --keep-server
LABEL_KEPT: Final = "hasteward.prplanit.com/kept"

#: the captured files of a stopped member
CAPTURE_FILE: Final = "pgdata.tar"
CAPTURE_FORMAT: Final = "physical"


def instance_selector(name: str) -> str:
    """Return the label selector for the members' pods of the cluster `name`.

    Job and pooler pods have the cluster label too and must not match.
    """
    return f"{LABEL_CLUSTER}={name},{LABEL_POD_ROLE}=instance"


def all_pods_selector(name: str) -> str:
    """Return the label selector for all pods of the cluster, including the pods of Jobs."""
    return f"{LABEL_CLUSTER}={name}"


def volume_selector(name: str) -> str:
    """Return the label selector for the data PVCs of the cluster's members."""
    return f"{LABEL_CLUSTER}={name},{LABEL_VOLUME_ROLE}={VOLUME_DATA}"


def pod_of(cluster: ClusterRef, member: str) -> PodRef:
    """Return a reference to the container of a member's server. Pod and member have the same name."""
    return PodRef(cluster.namespace, member, CONTAINER)
