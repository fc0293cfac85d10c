"""The result of triage: an assessment of each member, the cluster's authority, and diagnoses."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed


class Authority(StrEnum):
    """Whether triage can prove which member of the cluster has the latest data.

    It is `UNDETERMINABLE` if a fact is missing that could change it. `MAJORITY_LOST` means that everything
    was read, but so many members have lost their data that the others cannot be proven to have every commit.
    Only the user can decide to continue with them.
    """

    PROVABLE = "provable"
    LEADER_NOT_PRIMARY = "leader_not_primary"
    DIVERGED = "diverged"
    MAJORITY_LOST = "majority_lost"
    UNDETERMINABLE = "undeterminable"


class Health(StrEnum):
    """The state of a member."""

    HEALTHY = "healthy"
    LAGGING = "lagging"
    NOT_STREAMING = "not_streaming"
    DOWN = "down"
    UNDETERMINABLE = "undeterminable"


class Remediation(StrEnum):
    """What a member needs, from nothing to a copy of all data. Always choose the least that is sufficient.

    Three values are not on that scale. With `BOOTSTRAP`, the member starts the cluster again from its own
    data, because no other member does. With `PROMOTE`, the member replaces the primary, and its data becomes
    the cluster's data. With `RELIEF`, a threat to the member is removed and its data stays: its full volume
    gets free space, or the operator is kept from stopping it. Only `RELIEF` can be applied to a primary.
    """

    NONE = "none"
    RESTART = "restart"
    WAIT = "wait"
    REWIND = "rewind"
    RESEED = "reseed"
    BOOTSTRAP = "bootstrap"
    PROMOTE = "promote"
    RELIEF = "relief"

    @property
    def overwrites(self) -> bool:
        """Whether the member's data is replaced."""
        return self in {Remediation.REWIND, Remediation.RESEED}


@dataclass(frozen=True, slots=True)
class Branch:
    """Data that only this member has: its own history past the fork.

    `commits` is the number of commits, or None if they could not be counted; then assume that there are some.
    `text` describes the branch (``timeline 3: 41 commits after 0/5A0, the last at 03:12:07``).
    """

    text: str
    commits: int | None

    @property
    def empty(self) -> bool:
        """Whether the branch is proven to have no commits."""
        return self.commits == 0


class Severity(StrEnum):
    """How serious a diagnosis is."""

    INFO = "info"
    WARNING = "warning"
    CRITICAL = "critical"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """A finding with a stable `id`, a `summary`, the `evidence` for it, and a `remedy`.

    The remedy is a shell command, or several, each on its own line. List the most urgent finding first:
    in an outage, triage prints the remedy of the first critical finding that does more than display a log.
    """

    id: str
    severity: Severity
    summary: str
    evidence: tuple[str, ...]
    remedy: str
    member: str = ""


@dataclass(frozen=True, slots=True)
class Assessment:
    """The state of one member: its `role` and `health`, the `evidence`, and the facts that are `missing`.

    `ordinal` is the number that ``-i`` takes. `remediation` is the least that would make the member healthy,
    for the given `reason`. `branch` is the data that only this member has, or None if it is proven to have
    none.

    `blank` is set if the member is proven to have no files, so that there is nothing to capture. `behind`
    names another member that is known to have all of this member's data and more; promoting this member is
    then never suggested. `capture` asks for the member's files to be saved as part of the escrow, even if it
    has no commits of its own.

    `changing` says how the member is being made or replaced, as in scaling or a rollout, if that is all that
    keeps it from being healthy. It then raises no alert. A member that the cluster's specification asks for
    and that does not exist is assessed too: it is down, and no repair treats it.
    """

    member: str
    role: str
    health: Health
    evidence: tuple[str, ...]
    missing: tuple[str, ...] = ()
    details: Mapping[str, Any] = field(default_factory=dict)
    ordinal: int | None = None
    remediation: Remediation = Remediation.NONE
    reason: str = ""
    branch: Branch | None = None
    blank: bool = False
    behind: str = ""
    capture: bool = False
    changing: str = ""


@dataclass(frozen=True, slots=True)
class ForcedRelief:
    """A way to free space on a stopped `primary` by removing WAL that its `replicas` still need.

    It applies if nothing else frees space. The replicas have to be cloned afterwards, so a person must choose
    it by naming one of them with ``-i N --force``. `gives_up` says what is lost. `remedy` gives that command,
    and any alternative.
    """

    primary: str
    replicas: tuple[str, ...]
    gives_up: str
    remedy: str


@dataclass(frozen=True, slots=True)
class TriageReport:
    """The result of triage.

    `newest` are the members that are proven to have the latest data. `primaries` are the members that accept
    writes, are named as primary, or are about to become primary. `donors` are the healthy members that
    another member can be copied from. `details` is JSON that the engine defines. `evidence` is for the
    engine's own `plan`; core does not read it.

    `maintenance` says that somebody has stopped the automation around the cluster, and is "" otherwise. The
    cluster's state may then be intended, so nothing is repaired unless a person asks for it.

    `switchable` are the primaries that can hand their role to any other donor without an outage, and for
    which the engine's plan begins with that switchover. They are the only primaries that can be overwritten,
    and only if a person names them.

    `illegible` are stopped members whose files could be read, but do not show how their data relates to the
    other members' data. A read that failed does not count. The field is set only if the authority is
    undeterminable for no other reason. A person may then decide with ``--force``, and the files are captured
    first. The report describes the other members as if the illegible members did not exist. After
    ``--deep=stop``, core adds the members that were read while stopped, and now hang again.

    `hard_stop_remedy` says what a person can do if the authority is undeterminable, and neither waiting nor
    reading again can change that, as with an unreadable volume. After a lost majority, it says what is left
    to do once a member has been chosen. A refused repair prints it.

    `unrepaired` is the reason why the engine triages this cluster but does not repair it. Every repair is
    then refused, with the remedy of the first diagnosis that has one.

    `forced_relief` is set only if the replicas that it names are not known to have a commit that the primary
    lacks, and all other members are proven to have none.

    `failover_off` is set while the database's operator is paused in the way that a repair pauses it.
    `recovering` says what the operator is doing, if the evidence shows that it will end an outage without
    help and without loss. While `recovering` is set, a repair only watches.
    """

    cluster: ClusterRef
    authority: Authority
    authority_reason: str
    assessments: tuple[Assessment, ...]
    diagnoses: tuple[Diagnosis, ...]
    details: Mapping[str, Any] = field(default_factory=dict)
    newest: tuple[str, ...] = ()
    primaries: tuple[str, ...] = ()
    donors: tuple[str, ...] = ()
    evidence: object = None
    maintenance: str = ""
    switchable: tuple[str, ...] = ()
    illegible: tuple[str, ...] = ()
    unrepaired: str = ""
    forced_relief: ForcedRelief | None = None
    failover_off: bool = False
    recovering: str = ""
    hard_stop_remedy: str = ""

    def evidence_as[EvidenceT](self, kind: type[EvidenceT]) -> EvidenceT:
        """Return `evidence`. Raises RunFailed if it is not of type `kind`, and so from another engine."""
        if not isinstance(self.evidence, kind):
            raise RunFailed(
                "the report does not come from the triage of this engine",
                hint="report this as a bug of the engine",
                code="plan.evidence",
            )
        return self.evidence

    @property
    def healthy(self) -> bool:
        """True only if every member is healthy, the authority is proven, and no diagnosis is critical."""
        has_critical = any(diagnosis.severity is Severity.CRITICAL for diagnosis in self.diagnoses)
        all_healthy = all(assessment.health is Health.HEALTHY for assessment in self.assessments)
        return self.authority is Authority.PROVABLE and all_healthy and not has_critical
