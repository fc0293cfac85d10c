"""Gather the facts about the clusters and repositories of policies, for the operator and for `get status`."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime

from hasteward.domain.backups.shrink_hint import shrink_hint
from hasteward.domain.snapshots.gaps import SHRUNK, BackupGap
from hasteward.domain.suggestion import Suggestion, kubectl
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Json
from hasteward_commands.status.reasons import UNLISTED
from hasteward_monitoring.scheduling.attention import HEALTH
from hasteward_monitoring.scheduling.evidence import Damaged, Fact, Gaps, NearlyFull, Obstacle, Promised
from hasteward_monitoring.scheduling.promise import POLICY, STATUS, Promise, PromiseRecord, TaskKind
from hasteward_operator.policies.kinds import location_of
from hasteward_operator.policies.records import Records, is_missing
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy
from hasteward_operator.policies.scheduled_tasks import policy_breaches

#: shows the operator and the pods of its Jobs
SHOW_PODS = kubectl("get pods -A -l app.kubernetes.io/name=hasteward")
SHOW_POLICIES = Suggestion("get policies")
SHOW_RIGHTS = kubectl("describe clusterrole hasteward-operator")


def policy_facts(
    policy: ClusterPolicy, repositories: Collection[str] | None, now: datetime
) -> Iterator[Fact]:
    """Yield the problems of a policy that keep its runs from being attempted at all.

    `repositories` are the names of the existing BackupRepositories, or None if they are not known.
    """
    for gap in policy_breaches(policy, repositories, now):
        command = kubectl("get backuprepositories") if gap.code == "repository.gone" else SHOW_POLICIES
        yield not_carried_out(gap.code, gap.text, command)


def not_carried_out(code: str, text: str, command: str) -> Obstacle:
    """Return the fact that something keeps a policy from being carried out.

    `command` is suggested to the user as the next step.
    """
    return Obstacle(POLICY, code, "policy is not carried out", text, command)


def cluster_facts(cluster: FoundCluster, policy: ClusterPolicy, records: Records) -> Iterator[Fact]:
    """Yield the facts in a cluster's records: the state of its tasks, and the open gaps of its backups.

    A gap is data that a backup lacks. Each gap comes with the kubectl command that accepts it.
    """
    owner = cluster.declared_by
    if not policy.active or owner is None:
        return
    kubectl_target = shlex.join([owner.resource.title, owner.name, "-n", owner.namespace])
    for promise, record in records.items():
        repository = promise.target or promise.repository
        flags = f"{cluster.cluster.flags} {_repository_flags(repository)}"
        missing = record.due is not None and is_missing(promise, records)
        yield replace(_promise_fact(promise, record, kubectl_target, flags), missing=missing)
        for gap in open_gaps(record.gaps, policy):
            ids = shlex.quote(",".join(_ids_to_accept(gap, records, policy)))
            accept = kubectl(f"annotate --overwrite {kubectl_target} {PREFIX}accept-gaps={ids}")
            yield Gaps(repository, (_with_annotation_hint(gap),), flags, accept)


def _ids_to_accept(gap: BackupGap, records: Records, policy: ClusterPolicy) -> Iterator[str]:
    """Yield the ids for the annotation ``accept-gaps`` that accepts `gap` and the gaps like it.

    The suggested command overwrites the annotation. So the ids that it already accepts are included: these
    acceptances would be lost, because no backup has stored them in the repository yet.
    """
    for _, record in sorted(records.items()):
        for other in record.gaps:
            if _is_alike(gap, other) or _is_accepted(other, policy):
                yield other.id


def _with_annotation_hint(gap: BackupGap) -> BackupGap:
    """Make the gap's hint name the annotation instead of ``--may-shrink``.

    Users cannot add a flag to the operator's Jobs.
    """
    if gap.code != SHRUNK or not gap.hint:
        return gap
    how = f"{{}} to the annotation {PREFIX}may-shrink"
    return replace(gap, hint=shrink_hint(gap.subject, gap.losses, gap.more_losses, how=how))


def _is_alike(gap: BackupGap, other: BackupGap) -> bool:
    """Return whether the command that accepts `gap` should also accept `other`.

    A notification may show only one gap, so its command must not silently accept the loss of other data.
    """
    if gap.code != other.code:
        return False
    is_data_lost = gap.lost or other.lost
    return gap.subject == other.subject or not is_data_lost


def open_gaps(backup_gaps: Iterable[BackupGap], policy: ClusterPolicy) -> tuple[BackupGap, ...]:
    """Return the gaps that the cluster's annotation ``accept-gaps`` does not accept."""
    return tuple(gap for gap in backup_gaps if not _is_accepted(gap, policy))


def _is_accepted(gap: BackupGap, policy: ClusterPolicy) -> bool:
    """Return whether the gap is accepted. A gap that stands for several has their ids joined by ``+``."""
    return set(gap.id.split("+")).issubset(policy.accepted)


def repository_facts(name: str, status: Json, records: Records) -> Iterator[Fact]:
    """Yield the facts in the status of a BackupRepository, and in the records of its prunes and checks."""
    flags = _repository_flags(name)
    error = status.get("lastError")
    if damage := status.get("damage"):
        yield Damaged(name, f"it is damaged: {damage}", flags)
    shortage = status.get("shortage")
    if not shortage and status.get("lastFull"):
        # The repository is full, and its last error says so.
        shortage = error
    if shortage:
        yield NearlyFull(name, shortage, f"--by-policy {flags}")
    elif error:
        yield Obstacle(
            about="repository",
            code="repository.unread",
            summary="repository cannot be read",
            text=error,
            next=Suggestion("doctor", flags),
            repository=name,
            unread=True,
        )
    kubectl_target = f"backuprepository {shlex.quote(name)}"
    for promise, record in records.items():
        yield _promise_fact(promise, record, kubectl_target, flags)


def unwritten_status_fact(text: str, repository: str = "", since: datetime | None = None) -> Obstacle:
    """Return the fact that the operator cannot write to the object of a cluster, or of `repository`."""
    # The usual cause is that the pod behind an admission webhook is down.
    command = kubectl("get deployments -A")
    return Obstacle(STATUS, "status.unwritten", "status is outdated", text, command, repository, since)


def unlisted_engine_fact(engine: str, why: str) -> Obstacle:
    """Return the fact that the operator cannot list the clusters of an engine."""
    summary = f"operator cannot list the clusters of {engine}"
    return Obstacle(HEALTH, UNLISTED, summary, why, SHOW_RIGHTS, unread=True)


def _promise_fact(promise: Promise, record: PromiseRecord, kubectl_target: str, flags: str) -> Promised:
    """Return a record as a fact, with the command that best helps to investigate its last error.

    `kubectl_target` names the cluster or repository for kubectl, and `flags` name it for hasteward.
    """
    error_source = record.error.partition(".")[0]
    if error_source in {"", "job", "operator"}:
        # No run has reported an error, so look at the pods of the operator and its Jobs.
        command: str = SHOW_PODS
    elif promise.kind in {TaskKind.BACKUP, TaskKind.COPY}:
        command = Suggestion("doctor", flags)
    else:
        command = kubectl(f"describe {kubectl_target}")
    return Promised(promise, record, command)


def _repository_flags(repository: str) -> str:
    return f"--backups-path {shlex.quote(location_of(repository))}"
