"""Reads why a member does not run, and what can be done about its volume."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, HastewardError, Known
from hasteward_galera.analyse.space import is_short, is_too_small
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.logs import (
    decisive_line,
    disk_full,
    ended_in_transfer,
    found_nobody,
    refused_bytes,
    refused_to_bootstrap,
    reports_damage,
)
from hasteward_galera.resources import STORAGE_CLASSES, pod_of

#: a server that crashes prints more than 100 lines after its error
_LOG_LINES = 400


def with_logs(context: EngineContext, cluster: ClusterRef, member: MemberEvidence) -> MemberEvidence:
    """Add why the member's server has ended, from its container's logs or from a failing recovery Job."""
    name, pod = member.name, member.pod
    down = isinstance(pod, Known) and not pod.value.alive
    restarted = isinstance(pod, Known) and pod.value.restarts > 0 and not pod.value.ready
    previous = _log_tail(context, cluster, name, previous=True) if down or restarted else ""
    last = (_log_tail(context, cluster, name, previous=False) if down else "") or previous
    if member.job is not None and member.job.fails:
        last = _log_tail(context, cluster, member.job.name, previous=member.job.pod.running) or last
    return replace(
        member,
        stale_bootstrap=down and refused_to_bootstrap(last),
        disk_full=disk_full(last) or disk_full(previous),
        refused_bytes=max(refused_bytes(last), refused_bytes(previous)),
        transfer_failed=ended_in_transfer(last),
        found_nobody=found_nobody(last if decisive_line(last) else previous),
        cause=decisive_line(last) or decisive_line(previous),
        logs_damage=reports_damage(last),
    )


def with_space(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Where space is short, add whether a write has failed, and whether the claim can grow."""
    members = (replace(member, too_small=is_too_small(member, evidence)) for member in evidence.members)
    return replace(evidence, members=tuple(_with_space(context, cluster, member) for member in members))


def _with_space(context: EngineContext, cluster: ClusterRef, member: MemberEvidence) -> MemberEvidence:
    """If the member is low on space, add whether its log reports a full disk and whether its PVC can grow."""
    if not is_short(member):
        return member
    if member.alive:
        log = _log_tail(context, cluster, member.name, previous=False)
        if disk_full(log):
            member = replace(member, disk_full=True, cause=decisive_line(log))
    if isinstance(member.claim, Known) and member.claim.value.storage_class:
        claim = replace(
            member.claim.value, grows=_allows_expansion(context, member.claim.value.storage_class)
        )
        member = replace(member, claim=Known(claim, member.claim.source))
    return member


def _allows_expansion(context: EngineContext, storage_class: str) -> bool | None:
    """Return whether the StorageClass allows volume expansion, or None if it cannot be read.

    A namespaced Role cannot grant the privilege to read a StorageClass.
    """
    try:
        if not context.kubernetes.may("get", STORAGE_CLASSES, "", name=storage_class):
            return None
        return bool(context.kubernetes.get(STORAGE_CLASSES, "", storage_class).get("allowVolumeExpansion"))
    except HastewardError:
        return None


def _log_tail(context: EngineContext, cluster: ClusterRef, name: str, *, previous: bool) -> str:
    """The end of a container's log; "" if it cannot be read."""
    try:
        return context.kubernetes.log(pod_of(cluster, name), previous=previous, lines=_LOG_LINES)
    except HastewardError:
        return ""
