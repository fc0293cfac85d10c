"""The Kubernetes API as engines and operations use it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Protocol

from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput, PermissionDenied

#: An object of the Kubernetes API, as its parsed JSON.
Json = dict[str, Any]
#: the error codes of a machine without Kubernetes: it has no kubeconfig, or hasteward was built without it
NO_KUBERNETES = frozenset({"kubeconfig.missing", "kubernetes.no_client"})


@dataclass(frozen=True, slots=True)
class Resource:
    """A kind of Kubernetes object, as in its URL: ``Resource("apps", "v1", "statefulsets")``."""

    group: str
    version: str
    plural: str

    @property
    def title(self) -> str:
        """The resource's name as RBAC rules have it: ``plural.group``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural


#: Pods, for the methods of ``context.kubernetes``.
PODS = Resource("", "v1", "pods")
#: Secrets, for the methods of ``context.kubernetes``.
SECRETS = Resource("", "v1", "secrets")
#: PersistentVolumeClaims, for the methods of ``context.kubernetes``.
PERSISTENT_VOLUME_CLAIMS = Resource("", "v1", "persistentvolumeclaims")
STATEFUL_SETS = Resource("apps", "v1", "statefulsets")
NAMESPACES = Resource("", "v1", "namespaces")
CONFIG_MAPS = Resource("", "v1", "configmaps")
EVENTS = Resource("", "v1", "events")
LEASES = Resource("coordination.k8s.io", "v1", "leases")
NETWORK_POLICIES = Resource("networking.k8s.io", "v1", "networkpolicies")


@dataclass(frozen=True, slots=True)
class PodRef:
    """A container in a pod."""

    namespace: str
    name: str
    container: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(frozen=True, slots=True)
class Page:
    """Part of a list. All pages have the same `version`, the resourceVersion from which a watch continues."""

    items: list[Json]
    version: str


class ApiUnavailable(DependencyError):
    """The API server could not be reached, or answered 429 or 5xx."""

    code = "kubernetes.unavailable"


class ApiUnauthorized(PermissionDenied):
    """401: the credentials were not accepted."""

    code = "kubernetes.unauthorized"


class ApiForbidden(PermissionDenied):
    """403: the message names the missing permission."""

    code = "kubernetes.forbidden"


class ApiNotFound(InvalidInput):
    """404: the object does not exist."""

    code = "kubernetes.not_found"


class ApiConflict(HastewardError):
    """409: the object exists already, or was changed in the meantime."""

    code = "kubernetes.conflict"
    retryable = True


class StreamBroken(HastewardError):
    """The connection of an exec was lost, or closed without a Status frame."""

    code = "stream.broken"
    retryable = True


class StreamStalled(StreamBroken):
    """Nothing was transferred for longer than the stall timeout."""

    code = "stream.stalled"


class Channel(IntEnum):
    """The output channels of the exec protocol (v5.channel.k8s.io)."""

    STDOUT = 1
    STDERR = 2


@dataclass(frozen=True, slots=True)
class Output:
    """Bytes that the process wrote. `data` is valid until the next call of `receive`."""

    channel: Channel
    data: memoryview


@dataclass(frozen=True, slots=True)
class ExitStatus:
    """The Status frame. `exit_code` is None if the process could not be started."""

    success: bool
    exit_code: int | None
    message: str


class ExecStream(Protocol):
    """One process in a pod, used from one thread. Every wait is limited by the stall timeout."""

    def receive(self) -> Output | ExitStatus | None:
        """Return the next frame; None if the server closed the connection normally.

        Raises StreamBroken or StreamStalled.
        """

    def send(self, data: bytes | memoryview) -> bool:
        """Write `data` to the process's standard input.

        Returns False as soon as the process has written to stdout or ended: the rest was not sent, and
        `receive` returns the reason. Raises StreamBroken or StreamStalled.
        """

    def finish_input(self) -> None:
        """Close the process's standard input. Output and exit status can still be received."""


class AdjustableStream(Protocol):
    """An `ExecStream` that can serve commands with different timeouts. Optional."""

    def set_stall_timeout(self, seconds: float) -> None:
        """Change the stall timeout of all later waits."""


class KubernetesWithShells(Protocol):
    """A `Kubernetes` whose execs really run, so that a resident shell can stay in a pod. Optional."""

    def pod_uid(self, pod: PodRef) -> str:
        """Return the uid of the pod that has this name now. It never comes from a cache."""


class Kubernetes(Protocol):
    """An authenticated client of the API server.

    Every method can raise `ApiNotFound`, `ApiForbidden`, `ApiConflict`, or another `HastewardError` if the
    server does not answer.
    """

    def get(self, resource: Resource, namespace: str, name: str) -> Json:
        """Read one object."""

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> list[Json]:
        """Return the objects in a namespace ("" for all namespaces) that match the selector `labels`, if
        any.
        """

    def pages(self, resource: Resource, namespace: str, *, labels: str = "") -> Iterator[Page]:
        """Yield the objects of `list` in one or more pages, for callers that continue with `watch`.

        Raises ApiConflict (``kubernetes.expired``) if the listing took too long: start again.
        """

    def create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> Json:
        """Create an object; ApiConflict if it exists."""

    def try_create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> None:
        """Raise what `create` would, also for quotas and policies, but create nothing (``dryRun=All``)."""

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Replace an object; ApiConflict if the resourceVersion in `body` is not the current one."""

    def patch(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Apply a JSON merge patch."""

    def delete(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        *,
        grace: int | None = None,
        orphan: bool = False,
    ) -> None:
        """Delete an object; ApiNotFound if it does not exist.

        `grace` is a pod's grace period in seconds; None uses the one in its spec. With 0 the object
        disappears at once, while its processes may still be running. With `orphan`, the objects that it owns
        are kept.
        """

    def watch(
        self, resource: Resource, namespace: str, *, since: str, seconds: int, labels: str = ""
    ) -> Iterator[Json]:
        """Watch events after the resourceVersion `since`, for at most `seconds`."""

    def log(self, pod: PodRef, *, previous: bool = False, lines: int = 500) -> str:
        """Return the last lines of a container's log; with `previous`, from before its last restart.

        Raises ApiNotFound if the pod does not exist.
        """

    def may(
        self, verb: str, resource: Resource, namespace: str, subresource: str = "", *, name: str = ""
    ) -> bool:
        """Return whether the client has a permission, by SelfSubjectAccessReview.

        With `name`, the question is about a single object.
        """

    def exec(
        self, pod: PodRef, argv: Sequence[str], *, stdin: bool, stall_seconds: float
    ) -> AbstractContextManager[ExecStream]:
        """Run a process in a container. Leaving the context closes the connection."""
