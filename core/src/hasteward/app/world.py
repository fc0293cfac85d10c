"""Create the adapters for a run: the API client, the repository, the host and the clock."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from hasteward.adapters.system import SystemClock
from hasteward.app import output_file
from hasteward.domain.errors import InvalidInput, Refused, RepositoryMissing
from hasteward.domain.suggestion import Hint
from hasteward.plugins import EntryPoint, Plugins, built_in, installed_entry_points, load
from hasteward.ports.context import Clock
from hasteward.ports.host import Host
from hasteward.ports.kubernetes import Kubernetes
from hasteward.ports.request import Access, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.adapters.kubernetes.plugin_process import Terminal
    from hasteward.adapters.kubernetes.rest import KubernetesApi
    from hasteward.adapters.restic.known_repositories import KnownRepositories
    from hasteward.config.resolve import Settings
    from hasteward.domain.snapshots.listing import Snapshot
    from hasteward.ports.repository import Repository, RepositoryInfo


@dataclass(frozen=True, slots=True)
class Secret:
    """A password, which its `repr` does not show. `exact` means that spaces around it are part of it."""

    value: str
    source: str
    exact: bool = field(default=False, compare=False)

    def __repr__(self) -> str:
        return f"Secret(source={self.source!r})"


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


def kubernetes(access: Access, terminal: Terminal | None = None) -> Kubernetes:
    """Create a client of the API server, whose credential plugin may use the `terminal`.

    Raises InvalidInput, DependencyError.
    """
    return _api(access, terminal)


def server_version(access: Access, terminal: Terminal | None = None) -> str:
    """Return the version of the API server, for example ``v1.31.4``."""
    with closing(_api(access, terminal, read_seconds=10)) as api:
        return api.version()


def _api(access: Access, terminal: Terminal | None, **timeouts: Any) -> KubernetesApi:
    from hasteward.adapters.kubernetes.configuration import load as load_access

    # This comes first, because it reports the missing libraries that the next import needs.
    configuration = load_access(access.kubeconfig, access.context or None, terminal).configuration
    from hasteward.adapters.kubernetes.rest import KubernetesApi

    return KubernetesApi(configuration, **timeouts)


def namespace_of(access: Access) -> str:
    """Return the namespace of the kubeconfig's context, as kubectl uses it; "" if it has none."""
    from hasteward.adapters.kubernetes.kubeconfig import default_namespace

    return default_namespace(access.kubeconfig, access.context or None)


def has_kubernetes() -> bool:
    """Return whether this process runs in a pod or has a kubeconfig, and has the client to use it."""
    from hasteward.adapters.kubernetes.kubeconfig import is_configured
    from hasteward.adapters.kubernetes.libraries import has_client

    return is_configured() and has_client()


def processes() -> Host:
    """Create the adapter that runs processes on this machine.

    Its lock files are in the state directory, or in a temporary directory if that cannot be written.
    """
    from hasteward.adapters.host.processes import HostProcesses
    from hasteward.adapters.restic.environment import lock_folder

    return HostProcesses(os.environ, lock_folder(os.environ))


def is_out_of_reach(request: RepositoryRequest) -> bool:
    """Return whether the repository is on a PVC that is not mounted here."""
    if not request.claim:
        return False
    from hasteward.adapters.restic.location import is_mounted_here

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


def restic(request: RepositoryRequest, secret: Secret) -> Repository:
    """Create the adapter for a restic repository, pinned to the id last seen at its location."""
    from hasteward.adapters.restic.location import require_mount
    from hasteward.adapters.restic.password import Password
    from hasteward.adapters.restic.program import find_program
    from hasteward.adapters.restic.repository import ResticRepository

    require_in_reach(request)
    if request.require_mount:
        require_mount(request.location)
    known = known_repositories()
    repository = ResticRepository(
        request.location,
        Password(lambda: secret.value, secret.source, exact=secret.exact),
        find_program(),
        credentials=request.credentials,
        patience=request.stall_seconds,
        named=request.words,
        options=request.options,
        files=request.files,
        witness=known.witness(request.location),
        needed=request.needed,
        retry_lock=request.retry_lock,
    )
    check = partial(known.check, named=request.words, expected=request.expected_ids)
    require_new = partial(known.require_new, named=request.words)
    return cast("Repository", PinnedRepository(repository, request.location, check, require_new))


def known_repositories() -> KnownRepositories:
    """Return the record of the repositories that this machine has used."""
    from hasteward.adapters.restic.known_repositories import KnownRepositories, default_state_file

    return KnownRepositories(default_state_file(os.environ))


def forget(location: str) -> None:
    """Forget the id that is pinned for `location`, so that the next repository there is accepted."""
    known_repositories().forget(location)


def known() -> Mapping[str, str]:
    """Return the ids of the repositories that this machine has used, by location."""
    return known_repositories().all()


class PinnedRepository:
    """A repository whose id is compared with the id last seen at its location, to notice a wrong volume."""

    def __init__(
        self,
        repository: Repository,
        location: str,
        check: Callable[[str, str], None],
        require_new: Callable[[str], None] = lambda _: None,
        *,
        way_back: Callable[[], str] = str,
    ) -> None:
        """Wrap `repository` with the checks of its identity.

        `check(location, id)` remembers the id, or raises Refused if another was there before.
        `require_new(location)` raises Refused if any repository was there before. `way_back` returns a hint
        on how to recover a deleted repository, or "".
        """
        self._repository = repository
        self._location = location
        self._check = check
        self._require_new = require_new
        self.way_back = way_back
        self._info: RepositoryInfo | None = None

    def on_missing(self, way_back: Callable[[], str]) -> None:
        """Set the function that returns a hint on how to recover a deleted repository."""
        self.way_back = way_back

    def open(self) -> RepositoryInfo:
        """Check once that the repository exists, that the password opens it, and that its id is unchanged."""
        if self._info is None:
            with self._adding_recovery_hint():
                info = self._repository.open()
                self._check(self._location, info.id)
            self._info = info
        return self._info

    def snapshots(self) -> list[Snapshot]:
        """List every snapshot with our tags."""
        with self._adding_recovery_hint():
            return self._repository.snapshots()

    @contextmanager
    def _adding_recovery_hint(self) -> Iterator[None]:
        """Add the hint on recovery to an error about a missing or replaced repository."""
        try:
            yield
        except RepositoryMissing as error:
            error.hint = self.way_back() or self._absence_hint() or error.hint
            raise
        except Refused as error:
            error.hint = Hint.of_lines([self.way_back(), error.hint])
            raise

    def _absence_hint(self) -> str:
        """Return the hint for a missing repository that is probably only away; "" if nothing suggests that.

        It has no command to paste: an empty repository on the bare mount point would hide the real one.
        """
        from hasteward.adapters.restic.location import absent_volume

        if volume := absent_volume(self._location):
            return f"no volume is mounted for {volume}: mount it; only a new one needs `hasteward init`"
        try:
            self._require_new(self._location)
        except Refused:
            return (
                "this machine has used a repository there: bring its volume or bucket back; if it is lost for"
                " good, `hasteward init --force` starts an empty one"
            )
        return ""

    def init(self, like: Repository | None = None) -> RepositoryInfo:
        """Create the repository, and pin its id.

        Raises Refused if a repository that this machine knows at this location has disappeared.
        """
        try:
            self._require_new(self._location)
        except Refused:
            # The refusal says that the known repository is gone. If it still opens, let `init` raise
            # "already exists" instead.
            with suppress(RepositoryMissing):
                self._repository.open()
                self._repository.init()
            raise
        info = self._repository.init(like)
        self._check(self._location, info.id)
        return info

    def __getattr__(self, name: str) -> Any:
        return getattr(self._repository, name)


@dataclass(frozen=True, slots=True)
class World:
    """Functions that create the adapters; tests pass their own. Engines cannot have options with `reserved`
    names.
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
