"""Ask the plugins what is promised for the clusters, and whether it is kept."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.app.document import Result
from hasteward.app.execution import Execution
from hasteward.app.results import ClusterData
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access
from hasteward.scheduling.evidence import Evidence, Obstacle, Scheduled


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
    """The answer to the hook `promises`. `policy_of` describes the policy of a cluster, if it has one; of
    several plugins, the first is shown. With anything `broken`, ``get status`` ends as unhealthy. `unjudged`
    says why prunes and checks could not be judged. With `evidence`, the verdict is made from that instead of
    from `broken`. `if_published` only counts with ``--published``, where nothing is triaged.
    """

    policy_of: Callable[[FoundCluster], ClusterPolicyData | None] = lambda _: None
    broken: tuple[BrokenData, ...] = ()
    unjudged: str = ""
    evidence: tuple[Evidence, ...] = ()
    if_published: tuple[Evidence, ...] = ()


def _evidence(broken: BrokenData) -> Evidence:
    cluster = broken.cluster
    subject = ClusterRef(cluster.engine, cluster.namespace, cluster.name) if cluster else broken.repository
    said = broken.promise, broken.obstacle, f"{broken.promise} is not kept", broken.message
    return Evidence(subject, (Obstacle(*said, "hasteward doctor", broken.repository),))


def read_promises(run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
    """The answers of all plugins as one. Raises InvalidInput if a BackupPolicy would go unjudged."""
    for found in clusters:
        # a managed cluster that has lost its policy is a broken promise too
        if found.annotation("policy") or found.annotation("managed") == "true":
            run.plugins.require("policies", f"judging the policy of {found.cluster}")
    answers: list[Promises] = run.plugins.collect("promises", run=run, access=access, clusters=clusters)
    return Promises(
        lambda found: next(filter(None, (answer.policy_of(found) for answer in answers)), None),
        tuple(promise for answer in answers for promise in answer.broken),
        "; ".join(answer.unjudged for answer in answers if answer.unjudged),
        tuple(
            evidence for answer in answers for evidence in answer.evidence or map(_evidence, answer.broken)
        ),
        tuple(evidence for answer in answers for evidence in answer.if_published),
    )


def timetables(found: Sequence[Evidence]) -> Mapping[ClusterRef, ClusterPolicyData]:
    """The last and the next run of each cluster whose backups are scheduled without a policy."""
    scheduled: dict[ClusterRef, list[Scheduled]] = defaultdict(list)
    for known in found:
        if isinstance(known.subject, ClusterRef):
            scheduled[known.subject] += (fact for fact in known.facts if isinstance(fact, Scheduled))
    return {
        cluster: _timetable(facts)
        for cluster, facts in scheduled.items()
        if any(fact.command == "backup" for fact in facts)
    }


def _timetable(facts: Sequence[Scheduled]) -> ClusterPolicyData:
    def last(command: str) -> datetime | None:
        return max((fact.last for fact in facts if fact.last and fact.command == command), default=None)

    due, command = min(((fact.due, fact.command) for fact in facts if fact.due), default=(None, ""))
    times = ClusterPolicyData(
        last_backup=last("backup"), last_verified=last("verify"), last_native_verified=last("native-verify")
    )
    return replace(times, managed=True, next_run=due, next_command=command)
