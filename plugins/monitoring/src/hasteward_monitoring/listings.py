"""Read what repositories hold, as evidence for ``get status``."""

from __future__ import annotations

import math
import shlex
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.app.threads import map_in_threads
from hasteward.app.traits import QueriedRepository
from hasteward.domain.backups.history import retirements
from hasteward.domain.backups.naming import Naming, name_of
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.recovery.request import Holdings
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.listing import LOG_TYPES, Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import LogChain, log_chains
from hasteward.domain.snapshots.verdict import LOGS_REPLAYED
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.text import without_passwords
from hasteward.domain.units import counted
from hasteward.ports.optional import provides
from hasteward.ports.request import PasswordFile, PasswordText
from hasteward_monitoring.listing_cache import PendingListing
from hasteward_monitoring.scheduling.evidence import Damaged, Fact, NearlyFull, Obstacle
from hasteward_restic.disk import disk_of
from hasteward_restic.free_space import expected_growth, shortage

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest

#: how many repositories are read in parallel; each restic process needs some 60 MiB to derive its key
AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class RepositoryContents:
    """The snapshots of a repository.

    `flags` select the repository on a command line. `unread` is the error message if it could not be read.
    `backups` are keyed by ``ENGINE/NAMESPACE/NAME``, newest first. `retired` comes from `retirements`.
    `chains` of saved logs have the same keys and order. `replayed` are the clusters whose saved logs a
    restore test has replayed onto one of these backups. `accepted` are the ids that a person has accepted.
    """

    name: str
    location: str = field(default="", repr=False)
    flags: str = ""
    unread: str = ""
    id: str = ""
    snapshots: Sequence[Snapshot] = ()
    entries: Sequence[SnapshotEntry] = ()
    backups: Mapping[str, Sequence[SnapshotEntry]] = field(default_factory=dict)
    retired: Mapping[str, Mapping[str, datetime]] = field(default_factory=dict)
    chains: Mapping[str, Sequence[LogChain]] = field(default_factory=dict)
    replayed: frozenset[str] = frozenset()
    accepted: frozenset[str] = frozenset()
    #: says which snapshots are missing from `snapshots`, because they could not be read
    unreadable: str = ""

    def holdings(self, cluster: str, now: datetime | None = None) -> Holdings:
        """Return the backups and the saved logs of ``ENGINE/NAMESPACE/NAME``."""
        return Holdings(self.backups.get(cluster, ()), self.chains.get(cluster, ()), self.accepted, now)

    @property
    def checked(self) -> datetime | None:
        """The time of the last check that read data and found no damage."""
        checks = (record.time for record in self.snapshots if record.tags.type == SnapshotType.CHECK)
        return max(checks, default=None)

    def facts(self, now: datetime) -> Iterator[Fact]:
        """Yield the problems of the repository as a whole: it is unreadable, damaged or nearly full."""
        if self.unread:
            yield Obstacle(
                about="repository",
                code="repository.unread",
                summary="repository cannot be read",
                text=self.unread,
                next=Suggestion("doctor", self.flags),
                repository=self.name,
                unread=True,
            )
            return
        if damage := known_damage(self.snapshots):
            damaged = counted(sum(entry.damaged for entry in self.entries), "backup")
            text = f"a check has found damage on {damage.found:%Y-%m-%d}; {damaged} cannot be restored"
            yield Damaged(self.name, text, self.flags)
        elif self.unreadable:
            yield Damaged(self.name, self.unreadable, self.flags)
        disk = disk_of(self.location)
        space = disk.space() if disk else None
        if not space:
            return
        if text := shortage(space, expected_growth(self.snapshots, now)):
            yield NearlyFull(self.name, text, self.flags)

    def naming(self, cluster: ClusterRef, table: str = "") -> Naming:
        """Return the flags that select this repository and a cluster in suggested commands.

        `table` is the cluster's name in the configuration file, if it has one.
        """
        cluster_flags = f"-c {table}" if table == cluster.name else cluster.flags
        return Naming(self.name, self.flags, cluster_flags)


class _ChainsByCluster(Mapping[str, Sequence[LogChain]]):
    """Decodes a cluster's pieces when they are first needed, because a host reads only its own of many."""

    def __init__(self, snapshots: Sequence[Snapshot]) -> None:
        base_runs = {snapshot.tags.run for snapshot in snapshots if snapshot.tags.type == SnapshotType.BASE}
        #: what a chain needs beside its pieces: known damage, and base backups with their manifests
        self._related = [
            snapshot
            for snapshot in snapshots
            if snapshot.tags.type == SnapshotType.DAMAGE
            or (snapshot.tags.run in base_runs and snapshot.tags.type not in LOG_TYPES)
        ]
        self._snapshots: dict[str, list[Snapshot]] = {}
        self._chains: dict[str, list[LogChain]] = {}
        for snapshot in snapshots:
            if snapshot.tags.type in LOG_TYPES:
                self._snapshots.setdefault(snapshot.tags.subject, []).append(snapshot)

    def __getitem__(self, cluster: str) -> Sequence[LogChain]:
        if cluster not in self._chains:
            self._chains[cluster] = log_chains([*self._snapshots[cluster], *self._related])
        return self._chains[cluster]

    def __contains__(self, cluster: object) -> bool:
        return cluster in self._snapshots

    def __iter__(self) -> Iterator[str]:
        return iter(self._snapshots)

    def __len__(self) -> int:
        return len(self._snapshots)


def contents_of(
    run: Execution,
    name: str,
    request: RepositoryRequest | HastewardError,
    begun: PendingListing | None = None,
) -> RepositoryContents:
    """Read a repository. A failure is returned in the field `unread`, and never raised.

    `request` is an error if the settings of the repository are invalid. `begun` is its listing, if that runs.
    """
    if isinstance(request, HastewardError):
        return RepositoryContents(name, unread=request.message)
    contents = RepositoryContents(name, request.location, shlex.join(request.words))
    try:
        with closing(begun or PendingListing(run, request)) as pending:
            listed = pending.result()
        all_entries = entries(listed.snapshots)
        retired = retirements(listed.snapshots)
    except Exception as failure:  # noqa: BLE001  one repository must not hide the others
        return replace(contents, unread=as_hasteward_error(failure).message)
    return replace(
        contents,
        id=listed.id,
        unreadable=listed.damage,
        snapshots=listed.snapshots,
        entries=all_entries,
        backups=by_cluster(all_entries),
        retired=retired,
        chains=_ChainsByCluster(listed.snapshots),
        replayed=frozenset(name_of(each) for each in listed.snapshots if each.tags.verdict == LOGS_REPLAYED),
        accepted=accepted_ids(listed.snapshots),
    )


def by_cluster(all_entries: Sequence[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """Group the backups by ``ENGINE/NAMESPACE/NAME``. The capture of a diverged member is not a backup."""
    clusters = defaultdict(list)
    for entry in all_entries:
        if entry.snapshot.tags.type == SnapshotType.BACKUP:
            clusters[name_of(entry.snapshot)].append(entry)
    return clusters


def repository_name(request: RepositoryRequest) -> str:
    """Return the display name of a repository: its configured name, or its location without passwords."""
    return request.table or request.name or without_passwords(request.location)


class Listings:
    """A cache through which all plugins share one listing of each repository."""

    def __init__(self, run: Execution, seconds: float) -> None:
        """Create an empty cache. `seconds` is how long to wait for a repository that does not answer."""
        self._run = run
        self._stall_seconds = seconds
        self._by_location: dict[str, RepositoryContents] = {}
        self._requests: dict[str, RepositoryRequest] = {}
        self._repositories: dict[str, Repository] = {}
        self._begun: dict[str, PendingListing] = {}
        self._lock = threading.Lock()
        #: how many threads wait for a `repository_of`, and when one last began or ended that
        self._queries = 0
        self._queried_at = -math.inf

    @contextmanager
    def reading_ahead(self, requests: Iterable[RepositoryRequest]) -> Iterator[None]:
        """Let restic list these repositories during the block, so that `read` has less to wait for.

        Whatever restic still does for these listings at the end of the block is ended.
        """
        # A password from a command or a Secret can take long, and `read` asks for those in parallel.
        at_hand = (each for each in requests if isinstance(each.password, PasswordFile | PasswordText))
        by_location = {request.location: request for request in at_hand if not request.claim}
        try:
            for request in list(by_location.values())[:AT_ONCE]:
                with suppress(Exception):  # `read` meets the error again, and reports it
                    self._begun[request.location] = PendingListing(self._run, self._impatient(request))
            yield
        finally:
            while self._begun:
                self._begun.popitem()[1].close()
            with self._lock:
                while self._repositories:
                    self._repositories.popitem()[1].close()

    def read(self, requests: Iterable[RepositoryRequest]) -> list[RepositoryContents]:
        """Return the contents of the repositories, reading in parallel those that are not cached yet.

        Repositories on a PVC are left out, because only a Job can read them.
        """
        readable = [request for request in requests if not request.claim]
        uncached = {}
        # In reverse, so that the first request for a location wins.
        for request in reversed(readable):
            if request.location not in self._by_location:
                uncached[request.location] = request
        self._requests |= uncached
        contents = map_in_threads(list(uncached.values()), self._read_repository, AT_ONCE)
        self._by_location.update(zip(uncached, contents, strict=True))
        return [self._by_location[request.location] for request in readable]

    def __iter__(self) -> Iterator[RepositoryContents]:
        return iter(self._by_location.values())

    def request_for(self, contents: RepositoryContents) -> RepositoryRequest:
        """Return the request with which to read more from a repository that was listed here."""
        return self._impatient(self._requests[contents.location])

    def repository_of(self, contents: RepositoryContents) -> Repository:
        """Return a repository that was listed here, to read more from it. All threads share it."""
        location = contents.location
        with self._lock:
            if location not in self._repositories:
                request = self.request_for(contents)
                password = self._run.secret(request.password, request.access)
                repository = self._repositories[location] = self._run.world.repository(request, password)
                if provides(repository, QueriedRepository):
                    repository.on_query(self._note_query)
            return self._repositories[location]

    def idle_seconds(self) -> float:
        """Return for how long nobody has waited for a `repository_of`."""
        with self._lock:
            return 0 if self._queries else time.monotonic() - self._queried_at

    def _note_query(self, awaited: str) -> None:
        with self._lock:
            self._queries += 1 if awaited else -1
            self._queried_at = time.monotonic()

    def _impatient(self, request: RepositoryRequest) -> RepositoryRequest:
        return replace(request, stall_seconds=self._stall_seconds)

    def _read_repository(self, request: RepositoryRequest) -> RepositoryContents:
        request = self._impatient(request)
        begun = self._begun.pop(request.location, None)
        if begun and begun.request != request:  # as for a job with credentials of its own
            begun.close()
            begun = None
        return contents_of(self._run, repository_name(request), request, begun)
