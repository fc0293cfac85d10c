"""Gather the facts about the clusters and repositories of policies, for the operator and for `get status`."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime

from hasteward.builtin.operator.policies.kinds import location_of
from hasteward.builtin.operator.policies.promised import gaps
from hasteward.builtin.operator.policies.promises import Records, is_missing
from hasteward.builtin.operator.policies.rules import PREFIX, ClusterPolicy
from hasteward.builtin.status.reasons import UNLISTED
from hasteward.domain.gaps import BackupGap
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Json
from hasteward.scheduling.evidence import Damaged, Fact, Gaps, NearlyFull, Obstacle, Promised
from hasteward.scheduling.promise import POLICY, STATUS, Promise, PromiseRecord, TaskKind
from hasteward.scheduling.verdict import HEALTH

#: shows the operator and the pods of its Jobs
SHOW_PODS = "kubectl get pods -A -l app.kubernetes.io/name=hasteward"
SHOW_POLICIES = "hasteward get policies"
SHOW_RIGHTS = "kubectl describe clusterrole hasteward-operator"


def policy_facts(
    policy: ClusterPolicy, repositories: Collection[str] | None, now: datetime
) -> Iterator[Fact]:
    """Why runs are not even attempted. `repositories` are those that exist, None if they are not known."""
    for gap in gaps(policy, repositories, now):
        command = "kubectl get backuprepositories" if gap.code == "repository.gone" else SHOW_POLICIES
        yield not_carried_out(gap.code, gap.text, command)


def not_carried_out(code: str, text: str, command: str) -> Obstacle:
    """Something keeps a policy from being carried out."""
    return Obstacle(POLICY, code, "policy is not carried out", text, command)


def cluster_facts(found: FoundCluster, policy: ClusterPolicy, records: Records) -> Iterator[Fact]:
    """What the records of a cluster say: its runs, and the gaps of its backups."""
    if not policy.active or (about := found.declared_by) is None:
        return
    target = shlex.join([about.resource.title, about.name, "-n", about.namespace])
    every = [gap for _, record in sorted(records.items()) for gap in record.gaps]
    accept = f"kubectl annotate --overwrite {target} {PREFIX}accept-gaps="
    for promise, record in records.items():
        repository = promise.target or promise.repository
        flags = f"{found.cluster.flags} {_flags(repository)}"
        missing = record.due is not None and is_missing(promise, records)
        yield replace(_promised(promise, record, target, flags), missing=missing)
        for gap in open_gaps(record.gaps, policy):
            # with those that are accepted already, because no backup has taken that to the repository yet
            ids = (other.id for other in every if _is_alike(gap, other) or not open_gaps([other], policy))
            yield Gaps(repository, (_with_annotation(gap),), flags, accept + shlex.quote(",".join(ids)))


def _with_annotation(gap: BackupGap) -> BackupGap:
    """Return the gap with a hint that can be followed: nobody can add a flag to the operator's Jobs."""
    hint = re.sub("add --may-shrink (.+)", rf"add \1 to the annotation {PREFIX}may-shrink", gap.hint)
    return replace(gap, hint=hint)


def _is_alike(gap: BackupGap, other: BackupGap) -> bool:
    """Whether one command accepts both. A message may show only one, so no other loss may go with it."""
    return gap.code == other.code and (gap.subject == other.subject or not (gap.lost or other.lost))


def open_gaps(found: Iterable[BackupGap], policy: ClusterPolicy) -> tuple[BackupGap, ...]:
    """Those that the cluster's annotation does not accept. One may stand for several."""
    return tuple(gap for gap in found if not set(gap.id.split("+")).issubset(policy.accepted))


def repository_facts(name: str, status: Json, records: Records) -> Iterator[Fact]:
    """What the status of a BackupRepository says, and the records of its prunes and checks."""
    target, flags, error = f"backuprepository {shlex.quote(name)}", _flags(name), status.get("lastError")
    if damage := status.get("damage"):
        yield Damaged(name, f"it is damaged: {damage}", flags)
    if shortage := status.get("shortage") or (status.get("lastFull") and error):
        yield NearlyFull(name, shortage, f"--by-policy {flags}")
    elif error:
        said = "repository.unread", "repository cannot be read", error
        yield Obstacle("repository", *said, f"hasteward doctor {flags}", name, unread=True)
    for promise, record in records.items():
        yield _promised(promise, record, target, flags)


def unwritten(text: str, repository: str = "", since: datetime | None = None) -> Obstacle:
    """The operator cannot write to the object of a cluster, or of `repository`."""
    # as a rule, the pod behind a webhook is down
    command = "kubectl get deployments -A"
    return Obstacle(STATUS, "status.unwritten", "status is outdated", text, command, repository, since)


def unlisted(engine: str, why: str) -> Obstacle:
    """The operator does not see the objects of an engine."""
    summary = f"operator cannot list the clusters of {engine}"
    return Obstacle(HEALTH, UNLISTED, summary, why, SHOW_RIGHTS, unread=True)


def _promised(promise: Promise, record: PromiseRecord, target: str, flags: str) -> Promised:
    if record.error.partition(".")[0] in {"", "job", "operator"}:
        command = SHOW_PODS
    elif promise.kind in {TaskKind.BACKUP, TaskKind.COPY}:
        command = f"hasteward doctor {flags}"
    else:
        command = f"kubectl describe {target}"
    return Promised(promise, record, command)


def _flags(repository: str) -> str:
    return f"--backups-path {shlex.quote(location_of(repository))}"
