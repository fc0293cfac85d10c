"""The names of the Kubernetes objects, annotations and paths that mariadb-operator and hasteward use."""

from __future__ import annotations

from typing import Final

from hasteward import ClusterRef, PodRef, Resource

MARIADBS: Final = Resource("k8s.mariadb.com", "v1alpha1", "mariadbs")
STATEFUL_SETS: Final = Resource("apps", "v1", "statefulsets")
JOBS: Final = Resource("batch", "v1", "jobs")
SERVICES: Final = Resource("", "v1", "services")
ENDPOINT_SLICES: Final = Resource("discovery.k8s.io", "v1", "endpointslices")
STORAGE_CLASSES: Final = Resource("storage.k8s.io", "v1", "storageclasses")

#: the server's container; the status may list the container ``agent`` first
CONTAINER: Final = "mariadb"
DATA: Final = "/var/lib/mysql"
CONFIG: Final = "/etc/mysql/mariadb.conf.d"
#: with ``reuseStorageVolume``, data and configuration share one volume
SHARED_FOLDER: Final = "storage"
#: the image runs the server as this user, and it refuses to run as root
USER: Final = 999

#: with ``reuseStorageVolume``, the configuration is in this folder of the volume
SHARED_CONFIG: Final = "galera"
#: the annotation of a MariaDB that a run of ours has suspended, with the run's id
SUSPENDED_BY: Final = "hasteward.prplanit.com/suspended-by"
#: the label by which the primary Service selects its pod
POD_NAME_LABEL: Final = "statefulset.kubernetes.io/pod-name"
#: the scheduling gate that keeps the members' pods from starting
GATE: Final = "hasteward.prplanit.com/fence"
#: the annotation of a StatefulSet with that gate, with the `updateStrategy` that it gets back
FORMER_STRATEGY: Final = "hasteward.prplanit.com/update-strategy"

#: mount points in a helper pod: the volume, scratch space, and the volume of the configuration
MOUNT: Final = "/data"
SCRATCH: Final = "/scratch"
CONFIG_MOUNT: Final = "/config"

CAPTURE_FILE: Final = "datadir.tar"
CAPTURE_FORMAT: Final = "mariadb-datadir-tar-1"

#: Galera's placeholder for an unknown history
ZERO: Final = "00000000-0000-0000-0000-000000000000"


def claim_of(member: str) -> str:
    """Return the name of the PVC that holds a member's data."""
    return f"storage-{member}"


def config_claim_of(member: str, *, shared: bool) -> str:
    """Return the name of the PVC with a member's configuration, which is the data PVC if `shared`."""
    return claim_of(member) if shared else f"galera-{member}"


def pod_of(cluster: ClusterRef, member: str) -> PodRef:
    """Return a reference to a member's server container. The pod has the member's name."""
    return PodRef(cluster.namespace, member, CONTAINER)
