"""The result of triage: an assessment for each member, a verdict for the cluster, and diagnoses with
remedies.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, TypeVar

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed

EvidenceT = TypeVar("EvidenceT")


class Authority(StrEnum):
    """The verdict on the cluster: can we prove which member has the latest data?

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
    """What a member needs, from nothing to a copy of all data. Always the least that is sufficient.

    Three are different: with `BOOTSTRAP`, the member starts the cluster anew with the data it has, because no
    other does; with `PROMOTE`, it replaces the primary, and its data becomes that of the cluster; with
    `RELIEF`, what threatens it is removed and its data stays: its full volume gets free space, or its
    operator is kept from stopping it. Only that one can be done to a primary.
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
        """Whether it is proven to have no commits."""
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
    """One member: its `role` and `health`, the `evidence` for it, and the facts that are `missing`.

    `ordinal` is the number that ``-i`` takes. `remediation` is the least that would make the member healthy,
    for the given `reason`. `branch` is the data that only this member has, None if it is proven to have none.
    `blank` is set if it is proven to have no files, so that there is nothing to capture. `behind` names a
    member that is known to have all its data and more; then its promotion is never suggested.
    `capture` asks for its files as part of the escrow, even if it has no commits of its own.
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


@dataclass(frozen=True, slots=True)
class ForcedRelief:
    """The stopped `primary` gets free space only by removing the log that `replicas` still need, so they have
    to be cloned afterwards. A person chooses that by naming one of them with ``-i N --force``.

    `gives_up` says what is lost. `remedy` names that command, and any other way out.
    """

    primary: str
    replicas: tuple[str, ...]
    gives_up: str
    remedy: str


@dataclass(frozen=True, slots=True)
class TriageReport:
    """The result of triage. `details` is JSON of the engine's own.

    `newest` are the members that are proven to have the latest data, `primaries` those that accept writes, or
    are named as primary, or are about to become it, `donors` the healthy ones that another member can be
    copied from. `evidence` is for the engine's own `plan`; core does not read it. `maintenance` says that
    somebody has stopped the automation around the cluster, "" if nobody has: then it may be meant to be as it
    is, and nothing is repaired unless a person asks for it.

    `switchable` are the primaries whose role can be given to any other donor without an outage, and for which
    the engine's plan begins with that. Only they can be overwritten although they are primaries, if a person
    names them.

    `illegible` are stopped members whose files could be read, but do not tell how their data relates to that
    of the others. It is set only if the verdict is undeterminable for no other reason: a read that failed is
    not illegible. Then a person may decide with ``--force``, and the files are captured first. All that
    the report says of the other members holds as if the illegible ones did not exist. After
    ``--deep=stop``, core adds the members that were read then, and hang again.

    `unrepaired` is the reason why the engine triages this cluster, but does not repair it like its others.
    Every repair is then refused, with the remedy of the first diagnosis that has one.

    `forced_relief` is set only if all members but its replicas are proven to have no commit that the primary
    lacks, and those are not known to have one.

    `failover_off` is set while the database's operator is paused in the way that a repair pauses it.
    `recovering` says what the database's operator does, if the evidence shows that it ends an outage without
    help and without loss. A repair only watches as long as it is set.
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

    def evidence_as(self, kind: type[EvidenceT]) -> EvidenceT:
        """The evidence, if it is of type `kind`; otherwise RunFailed."""
        if not isinstance(self.evidence, kind):
            raise RunFailed("the report does not come from the triage of this engine", code="plan.evidence")
        return self.evidence

    @property
    def healthy(self) -> bool:
        """True only if every member is healthy, the authority is proven, and no diagnosis is critical."""
        grave = any(diagnosis.severity is Severity.CRITICAL for diagnosis in self.diagnoses)
        well = all(assessment.health is Health.HEALTHY for assessment in self.assessments)
        return self.authority is Authority.PROVABLE and well and not grave
