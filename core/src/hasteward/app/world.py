"""Create the adapters for a run: the API client, the repository, the host and the clock."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from hasteward.adapters.system import SystemClock
from hasteward.app import output_file
from hasteward.domain.errors import InvalidInput
from hasteward.plugins import EntryPoint, Plugins, built_in, installed_entry_points, load
from hasteward.ports.context import Clock
from hasteward.ports.host import Host
from hasteward.ports.kubernetes import Kubernetes
from hasteward.ports.kubernetes_clients import KubernetesClients, Terminal
from hasteward.ports.request import Access, RepositoryRequest
from hasteward.ports.storage import Secret, Storage

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings
    from hasteward.ports.repository import Repository


class Lazy:
    """Creates the object on first use, and forwards everything to it.

    A lock lets only one thread create it: the modules of the Kubernetes client import each other, and Python
    reports a deadlock if two threads import them at the same time.
    """

    def __init__(self, build: Callable[[], Any]) -> None:
        self.__build = build
        self.__lock = threading.RLock()

    def __getattr__(self, name: str) -> Any:
        if self.__dict__.get("_Lazy__object") is None:
            with self.__lock:
                if self.__dict__.get("_Lazy__object") is None:
                    self.__object = self.__build()
        return getattr(self.__object, name)


def is_created(lazy: Lazy) -> bool:
    """Return whether `lazy` has been used. It is no method, which would hide one of the object."""
    return "_Lazy__object" in vars(lazy)


def _clients() -> KubernetesClients:
    return cast(
        "KubernetesClients", built_in().ask("kubernetes", "kubernetes_clients", "access to Kubernetes")
    )


def kubernetes(access: Access, terminal: Terminal | None = None) -> Kubernetes:
    """Create a client of the API server, whose credential plugin may use the `terminal`.

    Raises InvalidInput, DependencyError.
    """
    return _clients().connect(access, terminal)


def server_version(access: Access, terminal: Terminal | None = None) -> str:
    """Return the version of the API server, for example ``v1.31.4``."""
    return _clients().server_version(access, terminal)


def namespace_of(access: Access) -> str:
    """Return the namespace of the kubeconfig's context, as kubectl uses it; "" if it has none."""
    return _clients().default_namespace(access)


def has_kubernetes() -> bool:
    """Return whether this process runs in a pod or has a kubeconfig, and has the client to use it."""
    return _clients().is_available()


def processes() -> Host:
    """Create the adapter that runs processes on this machine."""
    return cast("Host", built_in().ask("via", "host", "a command on a host"))


def is_out_of_reach(request: RepositoryRequest) -> bool:
    """Return whether the repository is on a PVC that is not mounted here."""
    if not request.claim:
        return False
    from hasteward.adapters.location import is_mounted_here

    return not is_mounted_here(request.location)


def require_in_reach(request: RepositoryRequest) -> None:
    """Raise InvalidInput if the repository is on a PVC that is not mounted here.

    The same path on this machine would be an unrelated directory.
    """
    if is_out_of_reach(request):
        raise InvalidInput(
            f"{request.name} is on the PersistentVolumeClaim {request.claim}, which is not mounted at"
            f" {request.location} here",
            hint="run this in a pod that mounts it there; data leaves the cluster only by `hasteward export`",
            code="repository.in_cluster",
        )


def storage() -> Storage:
    """Return the program that keeps repositories. Raises InvalidInput if its plugin is not loaded."""
    return cast("Storage", built_in().ask("storage", "storage", "a repository"))


def restic(request: RepositoryRequest, secret: Secret) -> Repository:
    """Create the adapter for a repository, pinned to the id last seen at its location."""
    require_in_reach(request)
    return storage().repository(request, secret)


def forget(location: str) -> None:
    """Forget the id that is pinned for `location`, so that the next repository there is accepted."""
    storage().forget(location)


def known() -> Mapping[str, str]:
    """Return the ids of the repositories that this machine has used, by location."""
    return storage().known()


@dataclass(frozen=True, slots=True)
class World:
    """Functions that create the adapters; tests pass their own. Engines cannot have options with `reserved`
    names.

    ``hasteward.testing.World`` is another class: a cluster on fakes, for the tests of an engine.
    """

    entry_points: Callable[[], Iterable[EntryPoint]] = installed_entry_points
    kubernetes: Callable[[Access], Kubernetes] = kubernetes
    repository: Callable[[RepositoryRequest, Secret], Repository] = restic
    server_version: Callable[[Access], str] = server_version
    namespace_of: Callable[[Access], str] = namespace_of
    host: Callable[[], Host] = processes
    clock: Callable[[], Clock] = SystemClock
    forget: Callable[[str], None] = forget
    known: Callable[[], Mapping[str, str]] = known
    reserved: Collection[str] = ()
    #: plugins that are already loaded, so that a process with many runs loads them only once
    loaded: Plugins | None = None
    output: output_file.Files = output_file
    #: whether child processes may do parts of a run; only with the real adapters, as they create their own
    child_processes: bool = False
    #: the settings of this process's command; all runs take the options of plugins from them
    settings: Settings | None = None
    #: only the command line checks for a kubeconfig; other callers are assumed to have an API server
    has_kubernetes: Callable[[], bool] = lambda: True

    def plugins(self) -> Plugins:
        """Return all installed engines and plugins, including those that cannot be loaded."""
        return self.loaded or load(self.entry_points(), self.reserved, after=built_in())
