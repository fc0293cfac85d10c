"""The evidence about a cluster: frozen values, each a Reading or part of one."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from hasteward import Absent, Forbidden, Known, Provisions, Reading, Unread

#: a container that is down after this many restarts will not recover by itself
CRASHES: Final = 3


@dataclass(frozen=True, slots=True)
class NeedsHelperPod(Unread):
    """A plain triage has not read the files of a stopped member, because only a helper pod can reach them."""


@dataclass(frozen=True, slots=True)
class NeedsStop(Unread):
    """A member's files were not read, or do not count, because its server may be started at any time."""


@dataclass(frozen=True, slots=True)
class SecretForbidden(Forbidden):
    """A reading that lacks only the permission to get the Secret with root's password."""


@dataclass(frozen=True, slots=True, order=True)
class Position:
    """A position in a history. A seqno without its UUID means nothing, so they are one value.

    Galera's placeholders for "unknown", the zero UUID and -1, are no positions.
    """

    uuid: str
    seqno: int

    def __str__(self) -> str:
        return f"{self.uuid[:8]}:{self.seqno}"


class Provenance(StrEnum):
    """The source of a position. Only these three are authoritative; everything else is a `Hint`."""

    #: reported by the running server
    LIVE = "live"
    #: from ``--wsrep-recover`` on the files of a stopped server
    RECOVERED = "recovered"
    #: from ``grastate.dat`` after a clean shutdown
    CLEAN = "clean"


@dataclass(frozen=True, slots=True)
class View:
    """The last Primary component that a member was in, with all its members.

    `nodes` are node UUIDs, which Galera assigns anew at every start of a server. Two views that share one
    were on the same branch at that time, which (UUID, seqno) cannot show. `names` are the same members by
    name, empty if only their UUIDs were recorded.
    """

    uuid: str
    nodes: frozenset[str]
    names: frozenset[str] = frozenset()

    def meets(self, other: View) -> bool:
        """Tell whether at least one server process was in both views.

        A process gets a new node UUID at every start. So a shared UUID shows that the views are on the same
        branch of the history, and not on two sides of a split-brain.
        """
        return bool(self.nodes & other.nodes)


@dataclass(frozen=True, slots=True)
class LastStop:
    """Where a member's server stopped, as the next server found it. `position` is None after a crash.

    `safe` is `safe_to_bootstrap`, and `view` the last component, if that is known. `joined` is set if a
    server has been in a Primary component since, so that the data may have changed.
    """

    uuid: str
    position: Position | None
    safe: bool = False
    view: View | None = None
    joined: bool = False
    #: the seqno at which the component of `view` was formed, if known
    view_since: int | None = None
    #: False if the files are encrypted or too large for a helper pod to recover a position; None if unknown
    recoverable: bool | None = None


@dataclass(frozen=True, slots=True)
class Hint:
    """A position that was recorded by another program. It is shown, but never used for a decision."""

    source: str
    position: Position


@dataclass(frozen=True, slots=True)
class Condition:
    """One condition of the MariaDB object; `seconds` is how long it has had this status."""

    status: str
    reason: str
    message: str
    seconds: float = 0.0


@dataclass(frozen=True, slots=True)
class OperatorState:
    """One entry of ``status.galeraRecovery``."""

    uuid: str
    seqno: int
    safe: bool = False


@dataclass(frozen=True, slots=True, order=True)
class Gtid:
    """A global transaction ID. All servers share one sequence of `number` within a `domain`."""

    domain: int
    server: int
    number: int

    def __str__(self) -> str:
        return f"{self.domain}-{self.server}-{self.number}"


@dataclass(frozen=True, slots=True)
class Channel:
    """A replica's connection to its source, from ``SHOW SLAVE STATUS``.

    `io` and `sql` are the states of the two replication threads, such as "Yes" or "No". `behind` is the lag
    in seconds, None if the server does not know it; it includes the configured `delay`. `uses_slave_pos` is
    set by MASTER_USE_GTID=slave_pos, and by MASTER_DEMOTE_TO_SLAVE.
    """

    host: str
    source_id: int
    io: str
    sql: str
    errors: tuple[int, ...]
    behind: int | None
    delay: int
    uses_slave_pos: bool = False


@dataclass(frozen=True, slots=True)
class BinlogStart:
    """The first GTID in a server's binary logs; if older logs were `purged`, the last GTIDs of those."""

    gtids: tuple[Gtid, ...] = ()
    purged: bool = False


@dataclass(frozen=True, slots=True)
class ReplicationFacts:
    """The replication state of a server without Galera.

    `position` is ``gtid_current_pos``, `logged` is ``gtid_binlog_state`` and `applied` is ``gtid_slave_pos``.
    `channel` is None if the server is not a replica.
    """

    server_id: int
    read_only: bool
    position: tuple[Gtid, ...]
    logged: tuple[Gtid, ...]
    applied: tuple[Gtid, ...]
    channel: Channel | None


@dataclass(frozen=True, slots=True)
class ReplicaSettings:
    """The settings and status of asynchronous replicas in the MariaDB object.

    With `recovery`, the operator rebuilds failed replicas from the PhysicalBackup `template`.
    `errors` are the error numbers that the operator last saw on each replica.
    `keeps_binlogs` is set if a change of the primary leaves the replicas' binary logs alone.
    `slave_pos_means_demoted` is not set if an operator before 26.10 gives all replicas slave_pos.
    """

    recovery: bool = False
    template: str = ""
    max_lag: int = 0
    keeps_binlogs: bool = False
    errors: Mapping[str, tuple[int, ...]] = field(default_factory=dict)
    slave_pos_means_demoted: bool = True


@dataclass(frozen=True, slots=True)
class ClusterFacts:
    """The MariaDB object.

    `held` is set if a repair of ours has suspended it, and will resume it.
    `template` is what the StatefulSet makes pods of, for members that have none.
    `secret` is the Secret and key of the root password, empty if root has none.
    `storage` is the declared size of each volume, "" if there is none.
    `bootstrap_seconds` is how long ago the operator's recovery chose `bootstrap_pod`.
    `creating` is set until the cluster was complete once, `updating` while the operator replaces its pods.
    `switches` is not set if the operator ignores the choice of a primary.
    Without `galera` it is a single server, or has asynchronous `replication`.
    `read_only` is set if its maintenance mode forbids writes.
    """

    replicas: int
    image: str
    suspended: bool
    primary: str
    conditions: Mapping[str, Condition]
    recovery_enabled: bool
    forced_pod: str
    shared_volume: bool
    secret: tuple[str, str]
    library: str = ""
    sst: str = "mariabackup"
    state: Mapping[str, OperatorState] = field(default_factory=dict)
    recovered: Mapping[str, OperatorState] = field(default_factory=dict)
    bootstrap_pod: str = ""
    template: PodFacts | None = None
    held: bool = False
    storage: str = ""
    bootstrap_seconds: float = math.inf
    creating: bool = False
    updating: bool = False
    switches: bool = True
    galera: bool = True
    replication: bool = False
    replica: ReplicaSettings = field(default_factory=ReplicaSettings)
    read_only: bool = False

    @property
    def latched(self) -> bool:
        """Whether GaleraReady is False: the operator recovers the cluster at its next reconciliation."""
        return "GaleraReady" in self.conditions and self.conditions["GaleraReady"].status == "False"

    @property
    def chosen_pod(self) -> str:
        """The member from which the operator's current recovery bootstraps the cluster.

        It is "" if no recovery is under way (GaleraReady is not False), or no member has been chosen yet.
        """
        return self.bootstrap_pod if self.latched else ""

    @property
    def idle(self) -> bool:
        """Whether the operator has confirmed a suspension, and so has stopped working on the cluster.

        It sets this condition only after it has finished its reconciliation pass.
        """
        return "Ready" in self.conditions and self.conditions["Ready"].reason == "Suspended"

    @property
    def would_switch(self) -> bool:
        """Whether the operator would now act on a request to make another member the primary.

        It would not if it ignores that choice altogether, is suspended, or is recovering the cluster
        (`latched`).
        """
        return self.switches and not self.suspended and not self.latched


@dataclass(frozen=True, slots=True)
class SetFacts:
    """The StatefulSet. `deletes_claims` is set if scaling down deletes volumes; new ones get `storage`.

    `gated` is set if its new pods get our scheduling gate.
    """

    replicas: int
    ready: int
    deletes_claims: bool
    template: PodFacts | None = None
    storage: str = ""
    gated: bool = False
    #: changes with the template and with the number of replicas
    generation: str = ""


@dataclass(frozen=True, slots=True)
class PodFacts:
    """A member's pod as the API describes it; `reason` is that of the containerStatus.

    `out_of_memory` is set if its last server was OOMKilled.
    """

    phase: str
    terminating: bool
    running: bool
    ready: bool
    reason: str
    restarts: int
    uid: str
    node: str = ""
    scheduled: bool = True
    account: str = ""
    user: int = 0
    group: int = 0
    pull_secrets: tuple[str, ...] = ()
    tolerations: tuple[Mapping[str, object], ...] = ()
    out_of_memory: bool = False
    provisions: Provisions = field(default_factory=Provisions)

    @property
    def alive(self) -> bool:
        """Whether the server's container runs."""
        return self.running and not self.terminating


@dataclass(frozen=True, slots=True)
class RecoveryJob:
    """The pod in which the operator runs ``--wsrep-recover`` on a member's volume."""

    name: str
    pod: PodFacts

    @property
    def fails(self) -> bool:
        """Whether the Job has failed more than once. The operator keeps waiting for it regardless."""
        return self.pod.restarts > 1


@dataclass(frozen=True, slots=True)
class ClaimFacts:
    """A member's PVC. `users` are the other pods that mount it, including the pod of `job`.

    `requested` and `capacity` are Kubernetes quantities, "" if missing. `resizing` is set while Kubernetes
    expands the volume. `grows` is whether the storage class allows expansion, None if unknown.
    """

    phase: str
    uid: str
    users: tuple[str, ...] = ()
    job: RecoveryJob | None = None
    requested: str = ""
    capacity: str = ""
    resizing: bool = False
    storage_class: str = ""
    grows: bool | None = None


@dataclass(frozen=True, slots=True)
class ServerFacts:
    """The state of a running server.

    `uuid` and `seqno` are its last committed position; `position` is None if they are placeholders. `queue`
    is the number of write-sets to apply, `paused` the share of time that flow control paused replication.
    `view` is None if the server has none or an outdated one. `empty` is set if it has no user schema.
    `throttling` is set if it has paused the commits of all members (flow control), `stalled` if it has also
    applied nothing for several seconds.
    """

    version: str
    uuid: str
    seqno: int
    primary: bool
    state: str
    ready: bool
    connected: bool
    size: int
    node: str
    position: Position | None
    view: View | None
    desynced: bool = False
    queue: int = 0
    paused: float = 0.0
    empty: bool = False
    throttling: bool = False
    stalled: bool = False
    has_events: bool = False

    @property
    def synced(self) -> bool:
        """Whether the server accepts writes and is up to date, according to Galera (not the kubelet)."""
        return self.primary and self.ready and self.connected and self.state == "Synced"

    @property
    def serves(self) -> bool:
        """Whether the server is Synced and keeps applying write-sets."""
        return self.synced and not self.stalled


@dataclass(frozen=True, slots=True)
class Grastate:
    """``grastate.dat``; `position` is None unless the server was shut down cleanly."""

    uuid: str
    seqno: int
    safe: bool
    position: Position | None


@dataclass(frozen=True, slots=True)
class FileFacts:
    """The files of a stopped server.

    `grastate` is None if the file is missing or unreadable; `view` is from ``gvwstate.dat``, which only
    exists after an unclean shutdown. `transfer` is set if a state transfer to it was never completed;
    `schemas` are the directories of user schemas.
    """

    grastate: Grastate | None
    view: View | None
    transfer: bool
    schemas: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Recovered:
    """Position and last view from the InnoDB files of a stopped member; None if missing."""

    position: Position | None
    view: View | None
    #: the tables that InnoDB knows, but whose files are gone, as ``schema/table``
    missing_tables: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Volume:
    """The file system of the data, in bytes. `data` is the size of the data directory, if it was measured.

    `read_only` and `no_inodes` make writes fail although bytes are free. `emptied` is set if the data
    directory lacks the schema mysql.
    """

    size: int
    free: int
    data: int | None = None
    read_only: bool = False
    no_inodes: bool = False
    emptied: bool = False

    @property
    def used(self) -> int:
        """The size of the data in bytes or, if it was not measured, all used space as an upper bound.

        The two can differ, because a local volume shares its file system with the whole node.
        """
        return self.size - self.free if self.data is None else self.data


@dataclass(frozen=True, slots=True)
class MemberEvidence:
    """Everything that was read about one member.

    `files` and `recovered` are only read if the server does not run, or hangs at its start.
    `recovered` is Absent if a server was started on a copy of the files and could not open them.
    `stale_bootstrap` is set if a leftover ``1-bootstrap.cnf`` makes every start bootstrap a cluster: the file
    was found, or the stopped server has refused to bootstrap.
    `disk_full` is set if the server's log ends with a disk-full error.
    `transfer_failed` is set if the last server exited during a state transfer.
    `cause` is the log line that says why the server does not run.
    `view_only` is set if our role allows no query at all.
    `found_nobody` is set if the last server exited because there was no Primary component to join.
    `refused_bytes` is the size of a file that the server had no space for.
    `too_small` is set if the member ran out of space, and the data of the others would not fit either.
    """

    name: str
    ordinal: int
    pod: Reading[PodFacts]
    claim: Reading[ClaimFacts]
    server: Reading[ServerFacts]
    files: Reading[FileFacts]
    recovered: Reading[Recovered]
    volume: Reading[Volume]
    hints: tuple[Hint, ...] = ()
    stale_bootstrap: bool = False
    disk_full: bool = False
    transfer_failed: bool = False
    cause: str = ""
    view_only: bool = False
    found_nobody: bool = False
    refused_bytes: int = 0
    too_small: bool = False
    #: its pod waits at our scheduling gate, and counts as Absent
    gated: bool = False
    #: its log says that its last server could not use its files
    logs_damage: bool = False
    #: only read while the cluster is down or being recovered; None if its logs do not tell
    last_stop: LastStop | None = None
    #: UID and resourceVersion of the pod that waits at the gate
    gated_pod: str = ""

    @property
    def only_waits(self) -> bool:
        """Whether its server has done nothing since its start but wait for a Primary component.

        Its data is then still as it was at its last stop. The answer is False if its logs do not tell.
        """
        return self.last_stop is not None and not self.last_stop.joined

    @property
    def job(self) -> RecoveryJob | None:
        """The operator's recovery Job on the member's volume; None if none is known."""
        return self.claim.value.job if isinstance(self.claim, Known) else None

    @property
    def alive(self) -> bool:
        """Whether the server's container is known to run."""
        return isinstance(self.pod, Known) and self.pod.value.alive

    @property
    def damaged(self) -> bool:
        """Whether the member has data files that a server failed to open.

        `recovered` is Absent if a server was started on a copy of the files and could not open them.
        """
        return isinstance(self.files, Known) and isinstance(self.recovered, Absent)

    @property
    def read_error(self) -> str:
        """Why the stopped member's files could not be read; "" if they were read, or that was not tried."""
        reading = self.recovered if isinstance(self.files, Known) else self.files
        if not isinstance(reading, Unread) or self.alive:
            return ""
        was_skipped = isinstance(reading, NeedsHelperPod | NeedsStop)
        return "" if was_skipped else reading.reason


@dataclass(frozen=True, slots=True)
class Evidence:
    """All evidence for triage. `inventory` is Known if the pods and PVCs could be listed."""

    cluster: ClusterFacts
    stateful_set: Reading[SetFacts]
    inventory: Reading[int]
    members: tuple[MemberEvidence, ...]
    #: the member that an earlier triage of this run and this outage has proven to have stopped last
    proven_last: str = ""

    @property
    def gated(self) -> bool:
        """Whether our scheduling gate keeps pods from starting."""
        in_template = isinstance(self.stateful_set, Known) and self.stateful_set.value.gated
        return in_template or any(member.gated for member in self.members)

    def member(self, name: str) -> MemberEvidence | None:
        """Return the member called `name`, or None if there is no such member."""
        return next((member for member in self.members if member.name == name), None)


@dataclass(frozen=True, slots=True)
class ReplicationMember:
    """One member of a MariaDB with asynchronous replication."""

    name: str
    ordinal: int
    pod: Reading[PodFacts]
    server: Reading[ReplicationFacts]
    volume: Reading[Volume]

    @property
    def channel(self) -> Channel | None:
        """The member's connection to its source; None if it did not answer or is not a replica."""
        return self.server.value.channel if isinstance(self.server, Known) else None


@dataclass(frozen=True, slots=True)
class ReplicationEvidence:
    """All evidence about a MariaDB with asynchronous replication."""

    cluster: ClusterFacts
    members: tuple[ReplicationMember, ...]
    #: where the primary's binary logs begin; None if the comparison of GTIDs does not depend on it
    binlog_start: Reading[BinlogStart] | None = None

    @property
    def primary(self) -> ReplicationFacts | None:
        """The server that the operator names as the primary, if it has answered."""
        for member in self.members:
            if member.name == self.cluster.primary and isinstance(member.server, Known):
                return member.server.value
        return None
