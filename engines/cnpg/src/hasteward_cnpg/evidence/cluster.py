"""The evidence about a cluster and each of its members."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Known, Reading, Unread
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.evidence.vacancies import UnfinishedJob, Vacancy
from hasteward_cnpg.evidence.volumes import FailedWrite, VolumeFacts
from hasteward_cnpg.evidence.wal import Archiver, WalFacts
from hasteward_cnpg.resources import SLOT_PREFIX


@dataclass(frozen=True, slots=True)
class PsqlFailed(Unread):
    """psql has run and failed. `source` names the query, and `stderr` is what psql printed, on one line."""

    source: str
    stderr: str


@dataclass(frozen=True, slots=True)
class Illegible(Unread):
    """The read succeeded, but the files do not hold the answer, so reading again does not help."""


@dataclass(frozen=True, slots=True)
class Incomplete(Illegible):
    """The data directory has files, but no control file, so no server can start on it."""


@dataclass(frozen=True, slots=True)
class BrokenControlFile(Illegible):
    """The control file is broken, and the WAL cannot take its place."""


def failed(reading: Reading[object]) -> bool:
    """Return whether the read itself failed, so that a retry may yield more.

    An Illegible reading does not count: its files were read, and simply do not hold the answer.
    """
    return isinstance(reading, Unread) and not isinstance(reading, Illegible)


@dataclass(frozen=True, slots=True)
class Fork:
    """A line of a timeline history: `timeline` ended at `at`."""

    timeline: int
    at: Lsn


@dataclass(frozen=True, slots=True)
class Position:
    """Where a member's valid WAL ends, its timeline, and the timelines before that, oldest first."""

    timeline: int
    end: Lsn
    ancestors: tuple[Fork, ...]


class ContainerState(StrEnum):
    """The state of a containerStatus, or MISSING if there is none."""

    RUNNING = "running"
    WAITING = "waiting"
    TERMINATED = "terminated"
    MISSING = "missing"


@dataclass(frozen=True, slots=True)
class PodFacts:
    """A member's pod as the API describes it. `reason` is that of the containerStatus.

    `age` is the time in seconds since its container started, `unready` the time since the pod was last ready;
    None if unknown. `fresh` is set if it has never been ready. `last` describes how the previous container
    ended, `unplaced` why the pod cannot be scheduled; "" if that does not apply.
    """

    phase: str
    terminating: bool
    container: ContainerState
    reason: str
    ready: bool
    restarts: int
    age: float | None = None
    unready: float | None = None
    fresh: bool | None = None
    last: str = ""
    unplaced: str = ""
    #: the exit status of the previous container; None if there was none
    last_exit_status: int | None = None

    @property
    def serving(self) -> bool:
        """Whether the server's container runs and is ready."""
        return self.container is ContainerState.RUNNING and self.ready and not self.terminating


@dataclass(frozen=True, slots=True)
class Receiver:
    """The row of pg_stat_wal_receiver."""

    status: str
    timeline: int | None
    sender: str


@dataclass(frozen=True, slots=True)
class Standby:
    """A row of pg_stat_replication. `lag_bytes` is sent minus replayed, None if unknown."""

    name: str
    state: str
    sync_state: str
    sent: Lsn | None
    written: Lsn | None
    flushed: Lsn | None
    replayed: Lsn | None
    lag_bytes: int | None


@dataclass(frozen=True, slots=True)
class Slot:
    """A row of pg_replication_slots; `database` is empty for a physical slot.

    `allowance` is how many more bytes of WAL it may retain; None without max_slot_wal_keep_size.
    """

    name: str
    kind: str
    active: bool
    restart: Lsn | None
    database: str
    wal_status: str
    allowance: int | None = None


@dataclass(frozen=True, slots=True)
class DatabaseSize:
    """A database and its size on disk, which is None while the database is being dropped.

    `loading` is set while a restore fills the database, `undone` if an undo has replaced it.
    """

    name: str
    size: int | None
    connectable: bool
    loading: bool = False
    undone: bool = False


@dataclass(frozen=True, slots=True)
class ServerFacts:
    """The state of a running server, from one query.

    `timeline` is the one that a primary writes or a standby receives; without either, the one that it
    last replayed. `checkpoint_timeline` is that of the last checkpoint.
    """

    version: str
    version_number: int
    system_id: str
    in_recovery: bool
    timeline: int
    checkpoint_timeline: int
    current: Lsn | None
    received: Lsn | None
    replayed: Lsn | None
    last_replay: str
    receiver: Receiver | None
    standbys: tuple[Standby, ...]
    slots: tuple[Slot, ...]
    databases: tuple[DatabaseSize, ...]
    #: the history of `timeline`; None if its file is missing, which is not the same as an empty history
    ancestors: tuple[Fork, ...] | None = None
    segment_bytes: int = 16 * 1024 * 1024
    #: whether a primary_conninfo in postgresql.auto.conf overrides the operator's
    shadowed: bool = False
    #: whether WAL replay is paused
    replay_paused: bool = False
    #: seconds since the server started, by its own clock; None if unknown
    uptime: float | None = None
    connections: Connections | None = None
    synchronous: Synchronous | None = None
    #: recovery_min_apply_delay of a standby, with its unit; "" if it has none
    replay_delay: str = ""
    archiver: Archiver | None = None
    #: the databases that the server lists, but whose files are gone
    lost_databases: tuple[str, ...] = ()

    @property
    def position(self) -> Position | None:
        """Where the WAL ends, with its history; None if either is unknown."""
        if self.reached is None or self.ancestors is None:
            return None
        return Position(self.timeline, self.reached, self.ancestors)

    @property
    def major(self) -> int:
        """The major version."""
        return self.version_number // 10000

    @property
    def has_received(self) -> bool:
        """Whether WAL was streamed to this standby since it started.

        A WAL receiver starts at a segment boundary and reports that position until something arrives. So only
        a position inside a segment counts.
        """
        return self.received is not None and self.received.position % self.segment_bytes != 0

    @property
    def reached(self) -> Lsn | None:
        """The end of the WAL that this server has."""
        known = [lsn for lsn in (self.current, self.received, self.replayed) if lsn is not None]
        return max(known) if known else None


#: the `state` of a member whose control file is broken; the other facts then come from its WAL
UNREADABLE = "unreadable"


@dataclass(frozen=True, slots=True)
class ControlFacts:
    """The output of pg_controldata. `state` is its text (``in production``, ``shut down in recovery``)."""

    system_id: str
    state: str
    timeline: int
    checkpoint: Lsn
    redo: Lsn
    segment_bytes: int

    @property
    def was_writing(self) -> bool:
        """Whether the server wrote its own WAL when it last ran, instead of receiving it.

        True if unknown because the control file is broken.
        """
        return self.state in {"in production", "shut down", "shutting down", UNREADABLE}


@dataclass(frozen=True, slots=True)
class FileFacts:
    """The state of a stopped member, read from its files.

    `position` is the end of its *valid* WAL, not its checkpoint. `free` holds the free bytes on the data
    volume and on the WAL volume; None if unknown.
    """

    control: ControlFacts
    position: Position
    free: tuple[int, int] | None = None
    #: whether it has ``standby.signal``
    standby: bool = False
    #: the files and directories that a server needs and that are gone, apart from the control file
    missing: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Tally:
    """The number of commits in a part of the WAL; `last` is the time of the last one, as the WAL shows it."""

    commits: int
    last: str


@dataclass(frozen=True, slots=True)
class Comparison:
    """The WAL of a member and of another one (`to`), past the position where their histories diverge.

    `mine` are the member's commits there, `theirs` the other's. `alike` says whether the last bytes before
    that position are equal in both: members that were promoted separately have the same timeline numbers.
    """

    to: str
    fork: Lsn
    mine: Reading[Tally]
    theirs: Reading[Tally]
    alike: Reading[bool]


class Trouble(StrEnum):
    """A known reason for a server not to run or not to stream."""

    NO_CHECKPOINT = "no valid checkpoint"
    NOT_A_CHILD = "not a child of this history"
    WAL_REMOVED = "WAL already removed"
    DISK_FULL = "disk full"
    CERTIFICATE = "certificate rejected"
    MODE = "its data directory has a mode that its server refuses"
    NO_CONTROL = "its control file is broken"
    INCOMPLETE = "its data directory is incomplete"
    NO_LOGIN = "logins fail on its damaged files"


class ClaimState(StrEnum):
    """The state of a member's PVC."""

    BOUND = "bound"
    PENDING = "pending"
    LOST = "lost"
    TERMINATING = "terminating"


@dataclass(frozen=True, slots=True)
class ClusterFacts:
    """The Cluster object. `fenced` are names, or ``*`` for all; `fence_note` says why the annotation is
    invalid.

    `primary_age` and `target_age` are the seconds since the current and the target primary were set; None if
    unknown. `source` is the cluster that a replica cluster follows, else "". `sizes` are the declared volume
    sizes by field.
    """

    instances: int
    instance_names: tuple[str, ...]
    current_primary: str
    target_primary: str
    phase: str
    fenced: frozenset[str]
    fence_note: str
    hibernated: bool
    reconciliation_off: bool = False
    primary_age: float | None = None
    target_age: float | None = None
    source: str = ""
    sizes: tuple[tuple[str, str], ...] = ()
    #: whether synchronous replication is declared with minSyncReplicas
    legacy_synchronous: bool = False
    #: the members that the operator reports as ready
    reported_ready: frozenset[str] = frozenset()
    #: whether WAL is archived: a declared archive must not get a gap
    archives: bool = True
    #: the message of the condition ContinuousArchiving while that is False
    archive_error: str = ""
    #: what the names of the members' replication slots begin with
    slot_prefix: str = SLOT_PREFIX
    #: whether `source` is declared with a connection to stream from, and with a WAL archive
    source_streams: bool = False
    source_archives: bool = False
    #: whether a rollback of ours has kept reconciliation paused
    held: bool = False
    #: the replicas in status.divergedInstances: the operator fences each again until its PVC is replaced
    diverged: frozenset[str] = frozenset()

    @property
    def creating(self) -> bool:
        """Whether the first primary is still being set up."""
        return not self.current_primary

    @property
    def switching(self) -> bool:
        """Whether a switchover is in progress."""
        return not self.creating and self.current_primary != self.target_primary

    def is_fenced(self, member: str) -> bool:
        """Whether the annotation fences the member, by name or with ``*``."""
        return member in self.fenced or "*" in self.fenced


@dataclass(frozen=True, slots=True)
class FailedJoin:
    """The last failed attempt of the operator to fill a member's volumes."""

    pod: str
    container: str
    #: exit status and reason
    ended: str
    #: whether the container runs again, so that the failure is in its previous log
    retrying: bool
    #: the line of its log that says why; "" if none does
    error: str = ""


_NO_CLAIM: Reading[ClaimState] = Unread("the PVC was not read")
_NO_FILES: Reading[FileFacts] = Unread("the files were not read")
_NO_WAL: Reading[WalFacts] = Unread("the WAL was not read, because the volume is not full")


@dataclass(frozen=True, slots=True)
class MemberEvidence:
    """One member. `named` is set if the Cluster's status lists it."""

    name: str
    named: bool
    pod: Reading[PodFacts]
    server: Reading[ServerFacts]
    claim: Reading[ClaimState] = _NO_CLAIM
    #: Absent only if the claim does not exist, or a mounted volume has no data directory
    files: Reading[FileFacts] = _NO_FILES
    comparisons: tuple[Comparison, ...] = ()
    #: known problems in its server's log; empty if that was not read
    troubles: frozenset[Trouble] = frozenset()
    #: its full volumes, by the field of the Cluster's spec that declares them
    full: tuple[str, ...] = ()
    #: the WAL on a full volume
    wal: Reading[WalFacts] = _NO_WAL
    #: its sessions, if the server accepts no connection to query them
    connections: Connections | None = None
    #: what seeds its volume now, so that it has no data of its own yet; "" if nothing does
    seeding: str = ""
    #: whether it replays WAL from an archive, without a WAL receiver
    advancing: bool = False
    #: the pod that should seed the member's volume, if that pod cannot be scheduled
    unplaced_job: str = ""
    #: the line of its log that says why it is down or does not stream, without values; "" if none does
    last_error: str = ""
    #: empty unless its container runs
    volumes: tuple[VolumeFacts, ...] = ()
    #: its volumes that cannot be enlarged, by their field in the spec; only read if space is short
    fixed: frozenset[str] = frozenset()
    failed_write: FailedWrite | None = None
    failed_join: FailedJoin | None = None

    @property
    def position(self) -> Reading[Position]:
        """The end of the member's WAL, as its server reports it, or else as its files show it."""
        match self.server:
            case Known(server, source):
                if server.position is None:
                    return Illegible(f"{source} does not show its timeline history")
                return Known(server.position, source)
            case Absent() | Unread():
                pass
        match self.files:
            case Known(files, source):
                return Known(files.position, source)
            case Absent() | Unread():
                return self.files

    @property
    def damage(self) -> str:
        """Why no server can start on the member's volume, although it was read; "" if nothing shows that."""
        match self.files:
            case Known(files) if files.missing:
                return f"its data directory lacks {', '.join(files.missing)}"
            case Known(files) if files.control.state == UNREADABLE:
                return Trouble.NO_CONTROL.value
            case Absent() if isinstance(self.claim, Known):
                return "its volume has no data"
            case _:
                return ""

    def against(self, other: str) -> Comparison | None:
        """Return the comparison of this member's WAL with the WAL of member `other`, or None."""
        return next((comparison for comparison in self.comparisons if comparison.to == other), None)

    @property
    def has_container(self) -> bool:
        """Whether the member's container is known to run, with or without a server in it."""
        return isinstance(self.pod, Known) and self.pod.value.container is ContainerState.RUNNING

    @property
    def system_id(self) -> str:
        """The member's system identifier, from its server or else its control file; "" if unknown."""
        if isinstance(self.server, Known):
            return self.server.value.system_id
        return self.files.value.control.system_id if isinstance(self.files, Known) else ""

    @property
    def writes(self) -> bool:
        """Whether the member writes its own WAL as a primary, or did so when it last ran."""
        if isinstance(self.server, Known):
            return not self.server.value.in_recovery
        return isinstance(self.files, Known) and self.files.value.control.was_writing


@dataclass(frozen=True, slots=True)
class Evidence:
    """All evidence for triage. `inventory` is Known if the lists of pods and volumes were read."""

    cluster: Reading[ClusterFacts]
    inventory: Reading[int]
    members: tuple[MemberEvidence, ...]
    #: the names of the PVCs that were detached from the cluster on purpose
    detached: tuple[str, ...] = ()
    #: what members wait for that are not ready, or that the spec asks for and `members` lacks
    vacancies: tuple[Vacancy, ...] = ()
    unfinished_job: UnfinishedJob | None = None

    def member(self, name: str) -> MemberEvidence | None:
        """Return the member called `name`, or None."""
        return next((member for member in self.members if member.name == name), None)
