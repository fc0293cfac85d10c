"""The answer to the hook `promises`: the policies of clusters, and the promises that are broken."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.ports.discovery import FoundCluster
from hasteward_monitoring.scheduling.evidence import Evidence


@dataclass(frozen=True, slots=True)
class PolicyTaskData(Result):
    """What a policy does for a cluster, and when. A copy has no `schedule`: it follows each backup.
    `keeps` is the retention of a prune, in words.
    """

    command: str
    repository: str
    schedule: str
    zone: str
    next: datetime | None
    keeps: str


@dataclass(frozen=True, slots=True)
class ClusterPolicyData(Result):
    """The policy of a cluster. `name` is empty if the cluster no longer has one. `managed` says whether an
    operator carries it out.

    `last_backup`, `last_native_backup` (made by the database's operator) and `last_verified` are annotations
    that hasteward's operator has written. `next_run` is when `next_command` is due, null if nothing is due or
    it is not known. `problems` are invalid values. `last_native_verified` is of ``verify --method native``.
    """

    name: str = ""
    mode: str = ""
    suspended: bool = False
    managed: bool = False
    last_backup: datetime | None = None
    last_native_backup: datetime | None = None
    last_verified: datetime | None = None
    next_run: datetime | None = None
    next_command: str = ""
    problems: tuple[str, ...] = ()
    tasks: tuple[PolicyTaskData, ...] = ()
    last_native_verified: datetime | None = None


@dataclass(frozen=True, slots=True)
class BrokenData(Result):
    """A broken promise of a policy. `cluster` is null if it is about `repository` alone.

    `promise` is backup, native, copy, verify, native-verify, prune or check; policy if the policy does not
    apply any more, or only in part; status if the operator cannot write to the object; gap if the last backup
    has one. `obstacle` is the code of the cause.
    """

    cluster: ClusterData | None
    repository: str
    promise: str
    obstacle: str
    message: str


@dataclass(frozen=True, slots=True)
class Promises:
    """The answer to the hook `promises`.

    `policy_of` describes the policy of a cluster, if it has one; of several plugins, the first answer is
    shown. If anything is `broken`, ``get status`` exits as unhealthy. `unjudged` says why prunes and checks
    could not be judged. If there is `evidence`, the reasons are derived from it instead of from `broken`.
    `if_published` only counts with ``--published``, where nothing is triaged.
    """

    policy_of: Callable[[FoundCluster], ClusterPolicyData | None] = lambda _: None
    broken: tuple[BrokenData, ...] = ()
    unjudged: str = ""
    evidence: tuple[Evidence, ...] = ()
    if_published: tuple[Evidence, ...] = ()
