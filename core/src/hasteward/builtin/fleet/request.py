"""Read many repositories side by side, and summarize each cluster in them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING

from hasteward.adapters.restic.location import redact_location
from hasteward.app.clusters import each
from hasteward.app.report import known
from hasteward.app.results import ClusterData
from hasteward.builtin.fleet import rules
from hasteward.builtin.fleet.listing import listing
from hasteward.builtin.fleet.results import (
    DAYS,
    FleetClusterData,
    FleetData,
    FleetDayData,
    FleetRepositoryData,
    RepositoryState,
)
from hasteward.builtin.fleet.rules import BackupState
from hasteward.domain.errors import HastewardError
from hasteward.domain.records import known_damage
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.domain.tags import tag_text
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: each restic needs some 60 MiB to derive its key
_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class Fleet:
    """`repositories` by name; an error stands for one whose settings are invalid.

    `tables` are the names of clusters in the configuration file, and `expected` the clusters that must have a
    backup. An empty `engine` or `namespace` matches all. For `max_age`, see `rules.judge`.
    """

    repositories: Mapping[str, RepositoryRequest | HastewardError]
    tables: Mapping[ClusterData, str] = field(default_factory=dict)
    expected: Sequence[ClusterData] = ()
    engine: str = ""
    namespace: str = ""
    max_age: str = ""

    def read(self, run: Execution) -> FleetData:
        """Changes nothing. If a repository cannot be read, the others still are."""
        read = each(list(self.repositories), lambda name: self._read(run, name), _AT_ONCE)
        repositories = tuple(repository for repository, _ in read)
        clusters = [one for _, found in read for one in found]
        clusters += self._absent({one.cluster for one in clusters}, repositories)
        shown = (
            one
            for one in clusters
            if self.engine in {"", one.cluster.engine} and self.namespace in {"", one.cluster.namespace}
        )
        return FleetData(tuple(sorted(shown, key=_worst_first)), repositories)

    def _read(self, run: Execution, name: str) -> tuple[FleetRepositoryData, list[FleetClusterData]]:
        request = self.repositories[name]
        if isinstance(request, HastewardError):
            return FleetRepositoryData(name, "", "", RepositoryState.UNREAD, request.message), []
        location = redact_location(request.location)
        try:
            listed = listing(run, request)
            found, now = entries(listed.snapshots), run.clock.now()
            retired = rules.retirements(listed.snapshots)
            clusters = [
                self._cluster(name, backups, retired.get(cluster, {}), now)
                for cluster, backups in by_cluster(found).items()
            ]
        except Exception as failure:  # noqa: BLE001  one repository must not hide the others
            return FleetRepositoryData(name, location, "", RepositoryState.UNREAD, known(failure).message), []
        ready = FleetRepositoryData(name, location, listed.id, RepositoryState.READY, "")
        return _repository(ready, listed.snapshots, found), clusters

    def _cluster(
        self,
        repository: str,
        backups: Sequence[SnapshotEntry],
        retired: Mapping[str, datetime],
        now: datetime,
    ) -> FleetClusterData:
        tags = backups[0].snapshot.tags
        cluster = ClusterData(tags.engine, tags.namespace, tags.cluster)
        worst, *others = rules.judge(backups, retired, now, self.max_age)
        reason = worst.reason
        if reason and others:
            reason += f" ({_which(worst.series[0].snapshot, others[0].series[0].snapshot)})"
        proven = [one for one in backups if one.proven]
        sound = [
            one for one in proven if rules.is_dated(one, now) and not (one.damaged or rules.differs(one))
        ]
        first_day = now.date() - timedelta(days=DAYS - 1)
        data = FleetClusterData(
            cluster=cluster,
            repository=repository,
            table=self.tables.get(cluster, ""),
            state=worst.state,
            reason=reason,
            schedule=worst.schedule,
            due=worst.due,
            last_verified=next((one.snapshot.time for one in sound if one.verified), None),
            backups=len(proven),
            days=tuple(_days(proven, first_day)),
        )
        if not sound:
            return data
        last = sound[0].snapshot
        return replace(
            data,
            last_proven=last.time,
            host=tag_text(last.tags.host),
            version=last.tags.version,
            size=last.size,
            copied=last.copied,
            trend=_trend([one.snapshot for one in sound if one.snapshot.time.date() >= first_day]),
        )

    def _absent(
        self, found: set[ClusterData], repositories: Sequence[FleetRepositoryData]
    ) -> Iterator[FleetClusterData]:
        state, why = BackupState.MISSING, "no repository has a backup of it"
        if any(one.state == RepositoryState.UNREAD for one in repositories):
            state, why = BackupState.UNKNOWN, "no repository that could be read has a backup of it"
        for cluster in self.expected:
            if cluster not in found:
                yield FleetClusterData(cluster, "", self.tables.get(cluster, ""), state, why)


def by_cluster(found: Sequence[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """The backups by `rules.name_of`. What was saved of a diverged member is no backup of its cluster."""
    clusters = defaultdict(list)
    for entry in found:
        if entry.snapshot.tags.type == SnapshotType.BACKUP:
            clusters[rules.name_of(entry.snapshot)].append(entry)
    return clusters


def _worst_first(one: FleetClusterData) -> tuple[int, str, str, str]:
    return (
        list(BackupState).index(BackupState(one.state)),
        one.cluster.namespace,
        one.cluster.name,
        one.cluster.engine,
    )


def _which(meant: Snapshot, other: Snapshot) -> str:
    """What tells a series from another of its cluster."""
    if meant.tags.selection == other.tags.selection:
        return f"of the clusters with this name, that of snapshot {meant.short_id}"
    return ", ".join(meant.selection) or "the whole cluster"


def _trend(backups: Sequence[Snapshot]) -> float | None:
    """Compare the newest with the oldest of its kind."""
    sizes = [
        one.size
        for one in backups
        if one.size is not None
        and (one.path, one.tags.selection) == (backups[0].path, backups[0].tags.selection)
    ]
    return round(sizes[0] / sizes[-1] - 1, 4) if len(sizes) > 1 and sizes[-1] else None


def _days(proven: Sequence[SnapshotEntry], first: date) -> Iterator[FleetDayData]:
    by_day = defaultdict(list)
    for entry in proven:
        by_day[entry.snapshot.time.date()].append(entry)
    for number in range(DAYS):
        day = by_day[first + timedelta(days=number)]
        states = {
            "damaged": any(one.damaged for one in day),
            "differs": any(map(rules.differs, day)),
            "verified": any(one.verified for one in day),
            "proven": bool(day),
        }
        state = next((name for name, applies in states.items() if applies), "none")
        yield FleetDayData(state, day[0].snapshot.size if day else None)


def _repository(
    ready: FleetRepositoryData, snapshots: Sequence[Snapshot], found: Sequence[SnapshotEntry]
) -> FleetRepositoryData:
    proven = [one.snapshot for one in found if one.proven]
    checked = max((one.time for one in snapshots if one.tags.type == SnapshotType.CHECK), default=None)
    data = replace(ready, backups=len(proven), size=sum(one.size or 0 for one in proven), checked=checked)
    if damage := known_damage(snapshots):
        hurt = counted(sum(one.damaged for one in found), "backup")
        why = f"a check has found damage on {damage.found:%Y-%m-%d}; {hurt} cannot be restored"
        return replace(data, state=RepositoryState.DAMAGED, reason=why, damage_found=damage.found)
    return (
        data if by_cluster(found) else replace(data, state=RepositoryState.EMPTY, reason="no backup has come")
    )
