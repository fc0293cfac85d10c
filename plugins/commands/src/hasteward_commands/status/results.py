"""The result of ``get status``."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.errors import ExitCode
from hasteward_commands.fleet.results import FleetData
from hasteward_commands.status.possible_loss import PossibleLossData
from hasteward_commands.status.reasons import MachineNoteData, NoteData, ReasonData, UncoveredData
from hasteward_commands.status.recoverable import RecoverableData
from hasteward_monitoring.promises import BrokenData, ClusterPolicyData


@dataclass(frozen=True, slots=True)
class ClusterStatusData(Result):
    """A cluster. `state` is healthy, unhealthy or split-brain; changing while members are only being made or
    replaced, unknown if triage could not tell, unread if it has failed, untriaged if the engine does not
    support it or the cluster is hibernated. `reason` is empty for a healthy cluster.

    `members` and `healthy` are numbers, null without a triage. `policy` is null if the cluster has none; for
    backups that a job or a crontab makes, it has the times and no name. `table` is the name that the
    configuration file or a plugin gives the cluster. It is not `reachable` if only its backups are known.
    `kind` is what people call it, such as PostgreSQL. `failoverOff` is set if triage has found the database's
    operator paused. `lastBackup` and `lastVerified` are the times of the newest good backup and the newest
    verified backup in this machine's repositories, scheduled or not. The saved logs have every commit before
    `logsUntil`, which is null if none are saved. `possibleLoss` is what would be lost with its machine.
    `lastTested` is when the last restore test ran. `down` says why a server without a triage does not answer.

    With ``--published``, `triaged` is the time of the operator's last triage, and `annotations` are those of
    ours on the cluster's object, without their prefix.
    """

    cluster: ClusterData
    state: str
    reason: str
    members: int | None = None
    healthy: int | None = None
    primaries: tuple[str, ...] = ()
    policy: ClusterPolicyData | None = None
    triaged: datetime | None = None
    annotations: dict[str, str] = field(default_factory=dict)
    table: str = ""
    reachable: bool = True
    kind: str = ""
    failover_off: bool = False
    last_backup: datetime | None = None
    last_verified: datetime | None = None
    logs_until: datetime | None = None
    possible_loss: PossibleLossData = field(default_factory=PossibleLossData)
    last_tested: datetime | None = None
    down: str = ""


@dataclass(frozen=True, slots=True)
class UnlistedData(Result):
    """An engine whose clusters are not listed, and why. `asked` is false if it does not support discovery."""

    engine: str
    asked: bool
    reason: str
    next: str


@dataclass(frozen=True, slots=True)
class StatusData(Result):
    """All clusters, by namespace and name. `time` is the time of the triage.

    `reasons` are all that needs attention, the worst first. `uncovered`, `notes` and `machineNotes` do not
    change the exit status.

    `broken` are the promises of policies that are not kept. `unjudged` says why prunes and checks could not
    be judged; it is empty if they could.

    With ``--fleet`` nothing is triaged, and `fleet` is the answer; otherwise it is null. `recoverable` is
    only filled with ``--cluster``. `repository` is not empty if ``--backups-path`` has limited it, and the
    times of the `clusters`, to that repository.
    """

    clusters: tuple[ClusterStatusData, ...]
    unlisted: tuple[UnlistedData, ...]
    time: datetime
    broken: tuple[BrokenData, ...] = ()
    unjudged: str = ""
    fleet: FleetData | None = None
    reasons: tuple[ReasonData, ...] = ()
    uncovered: tuple[UncoveredData, ...] = ()
    notes: tuple[NoteData, ...] = ()
    machine_notes: tuple[MachineNoteData, ...] = ()
    recoverable: tuple[RecoverableData, ...] = ()
    repository: str = ""

    @property
    def status(self) -> ExitCode:
        """The exit status: UNHEALTHY if any problem is known.

        If the only reasons are things that could not be read, it is PARTIAL, or DEPENDENCY if nothing at all
        was read.
        """
        if not self.reasons:
            return ExitCode.OK
        if any(not reason.unread for reason in self.reasons):
            return ExitCode.UNHEALTHY
        if self.fleet:
            was_anything_read = self.fleet.status is not ExitCode.DEPENDENCY
        else:
            was_anything_read = bool(self.clusters)
        return ExitCode.PARTIAL if was_anything_read else ExitCode.DEPENDENCY
