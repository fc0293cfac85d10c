"""The result of ``get status --fleet``."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.errors import ExitCode
from hasteward_commands.fleet.rules import BackupState

#: the days that `days` and `trend` cover
DAYS = 30
ALARMING = (BackupState.DAMAGED, BackupState.MISSING, BackupState.LATE)


class RepositoryState(StrEnum):
    """The state of a repository."""

    READY = "ready"
    EMPTY = "empty"
    DAMAGED = "damaged"
    UNREAD = "unread"


@dataclass(frozen=True, slots=True)
class FleetDayData(Result):
    """A day in UTC. `state` is damaged or differs if one of its backups is; else verified, proven or none.
    `size` is that of its last proven backup.
    """

    state: str
    size: int | None


@dataclass(frozen=True, slots=True)
class FleetClusterData(Result):
    """A cluster in a repository. `state` is damaged, missing, late, unknown, on-time or retired; it is that
    of the cluster's worst series, as are `reason`, `schedule` and `due`, the time of the next backup.

    `repository` is the name of its table or else its location, and empty if the cluster is in none. `table`
    is the cluster's name in the configuration file, if it has one.

    `lastProven` and `lastVerified` are the times of backups that are not known to be damaged or to differ.
    `host`, `version` and `size` are those of the last proven one, and `trend` is how much its series has
    grown within `days` (0.1 is 10 %). `days` are the last 30, ending today. What is not recorded is empty or
    null. `copied` means that the last proven one was made in another repository. `keptAfterLoss` is the
    number of backups that a prune keeps because later backups have lost some of their data. The
    saved logs have every commit before `logsUntil`. `lastTested` is when the last restore test ran, and
    `lastVerdict` its result.
    """

    cluster: ClusterData
    repository: str
    table: str
    state: str
    reason: str
    schedule: str = ""
    due: datetime | None = None
    last_proven: datetime | None = None
    last_verified: datetime | None = None
    host: str = ""
    version: str = ""
    size: int | None = None
    trend: float | None = None
    backups: int = 0
    days: tuple[FleetDayData, ...] = ()
    copied: bool = False
    kept_after_loss: int = 0
    logs_until: datetime | None = None
    last_tested: datetime | None = None
    last_verdict: str = ""


@dataclass(frozen=True, slots=True)
class FleetRepositoryData(Result):
    """A repository. `state` is ready; or empty, damaged or unread, with a `reason`. `name` is the name of its
    table, or else its location. `backups` is the number of proven backups, and `size` the size of their
    dumps. `checked` is the time of the last check that read data and found no damage.
    """

    name: str
    location: str
    id: str
    state: str
    reason: str
    backups: int | None = None
    size: int | None = None
    checked: datetime | None = None
    damage_found: datetime | None = None


@dataclass(frozen=True, slots=True)
class FleetData(Result):
    """The clusters, the worst first, and the repositories in the order of the configuration file.
    `formats` has the format of each cluster's newest backup, by ENGINE/NAMESPACE/NAME.
    """

    clusters: tuple[FleetClusterData, ...]
    repositories: tuple[FleetRepositoryData, ...]
    formats: dict[str, str] = field(default_factory=dict)

    @property
    def status(self) -> ExitCode:
        """The exit status. A known problem takes precedence over repositories that could not be read."""
        states = {repository.state for repository in self.repositories}
        if RepositoryState.EMPTY in states or RepositoryState.DAMAGED in states:
            return ExitCode.UNHEALTHY
        if any(cluster.state in ALARMING for cluster in self.clusters):
            return ExitCode.UNHEALTHY
        if RepositoryState.UNREAD in states:
            return ExitCode.PARTIAL if RepositoryState.READY in states else ExitCode.DEPENDENCY
        return ExitCode.OK
