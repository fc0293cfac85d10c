"""What a repository holds, as evidence for the verdict."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.adapters.restic.disk import disk_of
from hasteward.app.clusters import each
from hasteward.app.report import known
from hasteward.builtin.fleet import rules
from hasteward.builtin.fleet.listing import listing
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.records import known_damage
from hasteward.domain.saved import without_passwords
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.domain.space import expected_growth, shortage
from hasteward.domain.units import counted
from hasteward.scheduling.evidence import Damaged, Fact, NearlyFull, Obstacle

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: each restic needs some 60 MiB to derive its key
AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class RepositoryContents:
    """A repository, with the `flags` that lead to it. `unread` says why nothing else is known. `backups` are
    by ``ENGINE/NAMESPACE/NAME``, newest first.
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

    @property
    def checked(self) -> datetime | None:
        """The time of the last check that read data and found no damage."""
        checks = (record.time for record in self.snapshots if record.tags.type == SnapshotType.CHECK)
        return max(checks, default=None)

    def facts(self, now: datetime) -> Iterator[Fact]:
        """What is known of the repository as a whole."""
        if self.unread:
            said = "repository.unread", "repository cannot be read", self.unread
            yield Obstacle(
                "repository", *said, f"hasteward doctor {self.flags}".rstrip(), self.name, unread=True
            )
            return
        if damage := known_damage(self.snapshots):
            hurt = counted(sum(entry.damaged for entry in self.entries), "backup")
            text = f"a check has found damage on {damage.found:%Y-%m-%d}; {hurt} cannot be restored"
            yield Damaged(self.name, text, self.flags)
        space = (disk := disk_of(self.location)) and disk.space()
        if space and (text := shortage(space, expected_growth(self.snapshots, now))):
            yield NearlyFull(self.name, text, self.flags)

    def naming(self, cluster: ClusterRef, table: str = "") -> rules.Naming:
        """How commands name a cluster in it. `table` is the cluster's name in the configuration file."""
        return rules.Naming(self.name, self.flags, f"-c {table}" if table == cluster.name else cluster.flags)


def contents_of(run: Execution, name: str, request: RepositoryRequest | HastewardError) -> RepositoryContents:
    """Read it. An error stands for one whose settings are invalid. Never raises."""
    if isinstance(request, HastewardError):
        return RepositoryContents(name, unread=request.message)
    named = RepositoryContents(name, request.location, shlex.join(request.words))
    try:
        listed = listing(run, request)
        found, retired = entries(listed.snapshots), rules.retirements(listed.snapshots)
    except Exception as failure:  # noqa: BLE001  one repository must not hide the others
        return replace(named, unread=known(failure).message)
    named = replace(named, id=listed.id, snapshots=listed.snapshots)
    return replace(named, entries=found, backups=by_cluster(found), retired=retired)


def by_cluster(found: Sequence[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """The backups by `rules.name_of`. What was saved of a diverged member is no backup of its cluster."""
    clusters = defaultdict(list)
    for entry in found:
        if entry.snapshot.tags.type == SnapshotType.BACKUP:
            clusters[rules.name_of(entry.snapshot)].append(entry)
    return clusters


def repository_name(request: RepositoryRequest) -> str:
    """What people call it."""
    return request.table or request.name or without_passwords(request.location)


class Listings:
    """Reads each repository once for all who ask, and waits at most `seconds` for one that does not
    answer.
    """

    def __init__(self, run: Execution, seconds: float) -> None:
        self._run, self._seconds = run, seconds
        self._read: dict[str, RepositoryContents] = {}

    def read(self, requests: Iterable[RepositoryRequest]) -> list[RepositoryContents]:
        """Their contents, read side by side. Those on a claim are left out: only a Job can read them."""
        wanted = [request for request in requests if not request.claim]
        new = {request.location: request for request in wanted[::-1] if request.location not in self._read}
        self._read.update(zip(new, each(list(new.values()), self._contents, AT_ONCE), strict=True))
        return [self._read[request.location] for request in wanted]

    def __iter__(self) -> Iterator[RepositoryContents]:
        return iter(self._read.values())

    def _contents(self, request: RepositoryRequest) -> RepositoryContents:
        return contents_of(self._run, repository_name(request), replace(request, stall_seconds=self._seconds))
