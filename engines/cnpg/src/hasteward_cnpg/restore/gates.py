"""Read-only checks of the cluster before a restore. Each refusal names its evidence and the next command."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import ClusterRef, EngineContext, Known, Refused, Suggestion, kubectl, short
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import Uncertainty
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, ServerFacts
from hasteward_cnpg.facts.capacity import rounded_size
from hasteward_cnpg.resources import DATA_DIRECTORY, pod_of
from hasteward_sql.postgresql import DatabaseRestore, space_needed, volumes_each


def check_cluster(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, *, force: bool
) -> tuple[str, ServerFacts, list[str]]:
    """Raise Refused unless the cluster has a primary that is safe to restore to.

    Return the primary's name, its server's facts, and notes for the plan about checks that `force` overrode.
    """
    if isinstance(evidence.cluster, Known):
        _check_normal_operation(cluster, evidence.cluster.value)
    notes = _check_authority(cluster, analysis, force=force)
    member = evidence.member(analysis.primary)
    if member is None or not isinstance(member.server, Known):
        raise Refused(
            f"no member of {cluster.namespace}/{cluster.name} is proven to be its primary: {analysis.reason}",
            hint=Suggestion("triage", cluster.flags),
            code="restore.no_primary",
        )
    return member.name, member.server.value, notes


def _check_normal_operation(cluster: ClusterRef, facts: ClusterFacts) -> None:
    """Refuse a restore while a member is fenced, the cluster is hibernated, or a switchover is in
    progress.
    """
    describe = kubectl(f"describe clusters.postgresql.cnpg.io {cluster.name} -n {cluster.namespace}")
    if facts.fenced or facts.fence_note:
        names = ", ".join(sorted(facts.fenced))
        raise Refused(
            f"instances are fenced ({names or facts.fence_note}), and a fenced member may"
            " have data that the primary lacks",
            hint=Suggestion("triage", cluster.flags),
            code="restore.fenced",
        )
    if facts.hibernated:
        raise Refused(
            "the cluster is hibernated; its servers do not run", hint=describe, code="restore.hibernated"
        )
    if facts.current_primary != facts.target_primary:
        raise Refused(
            f"a switchover is in progress (currentPrimary {facts.current_primary or 'not set'},"
            f" targetPrimary {facts.target_primary or 'not set'}); wait until it is done",
            hint=describe,
            code="restore.switchover",
        )


def _check_authority(cluster: ClusterRef, analysis: Analysis, *, force: bool) -> list[str]:
    """Refuse a restore unless the primary provably has the latest data.

    `force` only overrides doubts about members that are down. Return a note for each overridden doubt.
    """
    if not analysis.questions:
        return []
    down_only = all(question.kind is Uncertainty.MEMBER_DOWN for question in analysis.questions)
    if down_only and force:
        return [f"FORCED past: {question.text}" for question in analysis.questions]
    rule = "a restore needs proof that the primary has the latest data"
    if down_only:
        rule += "; --force only ignores members that are down"
    raise Refused(
        f"{analysis.doubt}; {rule}", hint=Suggestion("triage", cluster.flags), code="restore.authority"
    )


def check_space(
    context: EngineContext,
    cluster: ClusterRef,
    evidence: Evidence,
    items: Sequence[DatabaseRestore],
    wal_growth: int,
) -> list[str]:
    """Raise Refused unless the restored data and its WAL fit beside the live data on every running member.

    A full volume would stop that member's server. `wal_growth` is the size in bytes at which checkpoints
    recycle the WAL. If archiving or a slot retains it, the WAL grows as large as the data instead. So a note
    for the plan is returned for each separate WAL volume that could not hold that much.
    """
    data_needed, wal_needed = space_needed(items, wal_growth)
    notes = []
    running = [member for member in evidence.members if isinstance(member.server, Known)]
    pods = [pod_of(cluster, member.name) for member in running]
    readings = volumes_each(short(context), pods, DATA_DIRECTORY)
    for member, volumes in zip(running, readings, strict=True):
        if isinstance(volumes, Exception):
            raise _space_unread_error(cluster, member.name, volumes) from volumes
        data, wal = volumes
        if wal.device == data.device:
            _require_free_space(member.name, data.free, data_needed + wal_needed, "data")
        else:
            _require_free_space(member.name, data.free, data_needed, "data")
            _require_free_space(member.name, wal.free, wal_needed, "WAL")
            if wal.free < data_needed:
                notes.append(
                    f"the WAL volume of {member.name} has {rounded_size(wal.free)} free; watch it"
                    " during the restore"
                )
    return notes


def _space_unread_error(cluster: ClusterRef, member: str, error: Exception) -> Refused:
    return Refused(
        f"the free space of {member} could not be read ({error})",
        hint=kubectl(f"describe pod {member} -n {cluster.namespace}"),
        code="restore.space_unread",
    )


def _require_free_space(member: str, free: int, need: int, volume: str) -> None:
    """Refuse the restore if the member's "data" or "WAL" volume has fewer bytes free than it needs."""
    if free < need:
        field = "storage" if volume == "data" else "walStorage"
        raise Refused(
            f"{member} has {rounded_size(free)} free on its {volume} volume; the restore needs"
            f" {rounded_size(need)}"
            " beside the live data",
            hint=f"enlarge spec.{field}.size of the Cluster, or restore fewer databases",
            code="restore.space",
        )
