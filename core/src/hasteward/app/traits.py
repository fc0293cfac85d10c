"""The optional members of requests, results, reporters and repositories.

Programs pass objects of their own, which have no base class of ours. So core asks with `provides`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from hasteward.ports.optional import provides
from hasteward.ports.request import ClusterRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from hasteward.domain.errors import ExitCode
    from hasteward.domain.option import Value
    from hasteward.domain.run import RunPart
    from hasteward.domain.snapshots.gaps import BackupGap


class WithCluster(Protocol):
    """A request that may work on one cluster."""

    @property
    def cluster(self) -> object:
        """A `ClusterRequest`; only a name if the request filters backups by it."""


class WithSubject(Protocol):
    """A request without a `ClusterRequest` that can still tell observers what it is about."""

    @property
    def about(self) -> tuple[str, str, str]:
        """Engine, namespace and cluster; each may be empty."""


class WithEngineOptions(Protocol):
    """A request without a `ClusterRequest` whose engine has observers."""

    @property
    def engine_options(self) -> Mapping[str, Value]:
        """The options for these observers."""


class WithObservers(Protocol):
    """A request of a command that is usually not observed."""

    @property
    def is_observed(self) -> bool:
        """Whether observers hear of this run all the same."""


class WithLocation(Protocol):
    """A request that cannot be sent to the Job that mounts a PVC."""

    @property
    def on_this_machine(self) -> bool:
        """Whether it runs here, and delegates the parts that need the repository."""


class WithOutputFile(Protocol):
    """A request that writes a file on the user's machine."""

    @property
    def output_file(self) -> tuple[str, bool]:
        """The name of the file, and whether it may be replaced."""


class WithStatus(Protocol):
    """A result that decides the exit status."""

    @property
    def status(self) -> ExitCode:
        """See `Result.status`."""


class WithErrors(Protocol):
    """A result of which some parts may have failed."""

    @property
    def errors_within(self) -> tuple[Any, ...]:
        """See `Result.errors_within`."""


class WithParts(Protocol):
    """A result whose parts are reported separately."""

    @property
    def run_parts(self) -> Iterable[RunPart] | None:
        """See `Result.run_parts`."""


class WithMatches(Protocol):
    """The result of a listing."""

    @property
    def matches_nothing(self) -> bool:
        """Whether it is empty, so that similar backups are worth a hint."""


class WithGaps(Protocol):
    """The result of ``backup`` or ``accept``."""

    @property
    def gaps(self) -> Iterable[BackupGap]:
        """The gaps that were stored or accepted."""


class WithSnapshot(Protocol):
    """The result of ``backup``."""

    @property
    def type(self) -> str:
        """The type of the snapshot; empty for a native backup."""

    @property
    def size(self) -> int:
        """The bytes of the dump."""


class HidingReporter(Protocol):
    """A reporter that masks secrets itself."""

    def hide(self, secret: str) -> None:
        """Mask `secret` from now on."""


class VerboseReporter(Protocol):
    """A reporter that wants the lines of ``--verbose``."""

    def detail(self, text: str) -> None:
        """Report one line."""


class RetryingRepository(Protocol):
    """A repository that retries when its store does not answer."""

    def on_retry(self, tell: Callable[[str], None]) -> None:
        """Call `tell` with the reason of each retry."""


class WaitingRepository(Protocol):
    """A repository that waits for the locks of others."""

    def on_lock_wait(self, report: Callable[[str], None]) -> None:
        """Call `report` with a message when a wait begins."""


class QueriedRepository(Protocol):
    """A repository whose answers may take long."""

    def on_query(self, report: Callable[[str], None]) -> None:
        """Call `report` with the location before waiting for an answer, and with "" after it."""


class WarningRepository(Protocol):
    """A repository that goes on in spite of a problem, such as a snapshot that cannot be read."""

    def on_warning(self, warn: Callable[[str, str], None]) -> None:
        """Call `warn` with the code and the text of each such warning."""


class RecoverableRepository(Protocol):
    """A repository whose errors say how to recover it after a deletion."""

    def way_back(self) -> str:
        """Return that hint, which is empty if there is nothing to recover."""

    def on_missing(self, way_back: Callable[[], str]) -> None:
        """Set the function that returns the hint."""


def cluster_of(request: object) -> ClusterRequest | None:
    """Return the one cluster on which a request works, if there is one."""
    cluster = request.cluster if provides(request, WithCluster) else None
    return cluster if isinstance(cluster, ClusterRequest) else None


def subject_of(request: object) -> tuple[str, str, str]:
    """Return the engine, namespace and cluster of a request, as far as it names them."""
    if cluster := cluster_of(request):
        return cluster.cluster.engine, cluster.cluster.namespace, cluster.cluster.name
    return request.about if provides(request, WithSubject) else ("", "", "")
