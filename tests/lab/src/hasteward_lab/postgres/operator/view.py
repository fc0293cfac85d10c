"""What the operator sees at the beginning of a pass: the Cluster and all objects that belong to it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import CLAIMS, CLUSTERS, JOBS, PODS
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.postgres.objects import BOOTSTRAP_CONTAINER

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store

Object = dict[str, Any]

EXIT_NO_SPACE = 4


def name_of(item: Object) -> str:
    """Return an object's name."""
    return str(item["metadata"]["name"])


def label(item: Object, key: str) -> str:
    """Return a label of an object, or "" if it is not set."""
    return str((item["metadata"].get("labels") or {}).get(key, ""))


def terminating(item: Object) -> bool:
    """Whether an object is terminating."""
    return "deletionTimestamp" in item["metadata"]


def active(pod: Object) -> bool:
    """Whether a pod is neither terminating nor terminated."""
    return not terminating(pod) and pod.get("status", {}).get("phase") not in {"Succeeded", "Failed"}


def running(pod: Object) -> bool:
    """Return whether a pod is Running and not terminating. It need not be ready."""
    return not terminating(pod) and pod.get("status", {}).get("phase") == "Running"


def ready(pod: Object) -> bool:
    """Whether a pod is active and Ready; a terminating pod may still have the condition."""
    return active(pod) and is_ready(pod)


def bootstrapping(pod: Object) -> bool:
    """Whether the pod has an init container that has yet to fill its volumes."""
    names = [container["name"] for container in pod["spec"].get("initContainers", [])]
    return BOOTSTRAP_CONTAINER in names and _bootstrap_exit_code(pod, "state") != 0


def bootstrap_failed(pod: Object) -> bool:
    """Whether the last attempt to fill the pod's volumes failed."""
    return bootstrapping(pod) and bool(_bootstrap_exit_code(pod, "lastState"))


def _bootstrap_exit_code(pod: Object, field: str) -> int | None:
    """Return the bootstrap container's exit status in `state` or `lastState`; None if it has not exited."""
    for status in pod.get("status", {}).get("initContainerStatuses", []):
        if status["name"] == BOOTSTRAP_CONTAINER and "terminated" in status[field]:
            return int(status[field]["terminated"]["exitCode"])
    return None


def out_of_space(pod: Object) -> bool:
    """Whether the container exited because its WAL volume was full, and has not recovered since."""
    for row in pod.get("status", {}).get("containerStatuses", []):
        states = [row["state"]] if row["ready"] else [row["state"], row.get("lastState", {})]
        if any(state.get("terminated", {}).get("exitCode") == EXIT_NO_SPACE for state in states):
            return True
    return False


@dataclass(frozen=True)
class View:
    """A snapshot of a Cluster and its pods, PVCs and Jobs."""

    cluster: Object
    pods: tuple[Object, ...]
    claims: tuple[Object, ...]
    jobs: tuple[Object, ...]

    @classmethod
    def take(cls, store: Store, namespace: str, name: str) -> View | None:
        """Take a snapshot; None if the Cluster does not exist."""
        cluster = store.find(CLUSTERS, namespace, name)
        if cluster is None:
            return None

        def own(rows: list[Object]) -> tuple[Object, ...]:
            return tuple(row for row in rows if label(row, "cnpg.io/cluster") == name)

        pods = own(store.listing(PODS, namespace))
        return cls(
            cluster,
            tuple(pod for pod in pods if label(pod, "cnpg.io/podRole") == "instance"),
            own(store.listing(CLAIMS, namespace)),
            own(store.listing(JOBS, namespace)),
        )

    @property
    def status(self) -> Object:
        """The Cluster's status."""
        status: Object = self.cluster.get("status", {})
        return status

    @property
    def spec(self) -> Object:
        """The Cluster's spec."""
        spec: Object = self.cluster["spec"]
        return spec

    @property
    def namespace(self) -> str:
        """The Cluster's namespace."""
        return str(self.cluster["metadata"]["namespace"])

    @property
    def name(self) -> str:
        """The Cluster's name."""
        return name_of(self.cluster)

    def annotation(self, key: str) -> str:
        """Return an annotation of the Cluster, or "" if it is not set."""
        return str((self.cluster["metadata"].get("annotations") or {}).get(key, ""))

    def pod(self, name: str) -> Object | None:
        """Return an instance's pod, or None if it has no pod."""
        return next((pod for pod in self.pods if name_of(pod) == name), None)

    @property
    def active_pods(self) -> tuple[Object, ...]:
        """The pods that are neither terminating nor terminated."""
        return tuple(pod for pod in self.pods if active(pod))

    @property
    def unfinished_jobs(self) -> tuple[Object, ...]:
        """The Jobs that are still running."""
        return tuple(
            job for job in self.jobs if not (_has_condition(job, "Complete") or _has_condition(job, "Failed"))
        )

    @property
    def failed_jobs(self) -> tuple[Object, ...]:
        """The failed Jobs."""
        return tuple(job for job in self.jobs if _has_condition(job, "Failed"))

    @property
    def finished_jobs(self) -> tuple[Object, ...]:
        """The Jobs that have completed successfully."""
        return tuple(job for job in self.jobs if _has_condition(job, "Complete"))


def _has_condition(job: Object, kind: str) -> bool:
    rows = job.get("status", {}).get("conditions") or []
    return any(row["type"] == kind and row["status"] == "True" for row in rows)
