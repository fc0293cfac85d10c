"""Reads why a member does not run, and what can be done about its volume."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, HastewardError, Known
from hasteward_galera.analyse.space import is_low_on_space, is_too_small
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.logs import (
    decisive_line,
    disk_full,
    ended_in_transfer,
    found_no_primary_component,
    refused_bytes,
    refused_to_bootstrap,
    reports_damage,
)
from hasteward_galera.resources import STORAGE_CLASSES, pod_of

#: a server that crashes prints more than 100 lines after its error
_LOG_LINES = 400


def with_logs(context: EngineContext, cluster: ClusterRef, member: MemberEvidence) -> MemberEvidence:
    """Add why the member's server has ended, from its container's logs or from a failing recovery Job."""
    pod = member.pod
    is_down = isinstance(pod, Known) and not pod.value.alive
    is_restarting = isinstance(pod, Known) and pod.value.restarts > 0 and not pod.value.ready
    previous_log = ""
    if is_down or is_restarting:
        previous_log = _log_tail(context, cluster, member.name, previous=True)
    # The log of the last server that has ended: the previous container's, unless the current one is down too.
    latest_log = previous_log
    if is_down:
        latest_log = _log_tail(context, cluster, member.name, previous=False) or previous_log
    if member.job is not None and member.job.fails:
        job_log = _log_tail(context, cluster, member.job.name, previous=member.job.pod.running)
        latest_log = job_log or latest_log
    return replace(
        member,
        stale_bootstrap=is_down and refused_to_bootstrap(latest_log),
        disk_full=disk_full(latest_log) or disk_full(previous_log),
        refused_bytes=max(refused_bytes(latest_log), refused_bytes(previous_log)),
        transfer_failed=ended_in_transfer(latest_log),
        found_nobody=found_no_primary_component(latest_log if decisive_line(latest_log) else previous_log),
        cause=decisive_line(latest_log) or decisive_line(previous_log),
        logs_damage=reports_damage(latest_log),
    )


def with_space(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Mark the members whose volume is too small, and add details about all that are low on space."""
    members = []
    for member in evidence.members:
        marked = replace(member, too_small=is_too_small(member, evidence))
        members.append(_with_low_space_details(context, cluster, marked))
    return replace(evidence, members=tuple(members))


def _with_low_space_details(
    context: EngineContext, cluster: ClusterRef, member: MemberEvidence
) -> MemberEvidence:
    """Add to a member that is low on space whether it logs a full disk and whether its PVC can grow."""
    if not is_low_on_space(member):
        return member
    if member.alive:
        log = _log_tail(context, cluster, member.name, previous=False)
        if disk_full(log):
            member = replace(member, disk_full=True, cause=decisive_line(log))
    if isinstance(member.claim, Known) and member.claim.value.storage_class:
        can_grow = _allows_expansion(context, member.claim.value.storage_class)
        claim = replace(member.claim.value, grows=can_grow)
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
    """Return the end of the log of a pod's current or `previous` container; "" if it cannot be read."""
    try:
        return context.kubernetes.log(pod_of(cluster, name), previous=previous, lines=_LOG_LINES)
    except HastewardError:
        return ""
