"""Checks of the cluster before a restore. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    Authority,
    ClusterRef,
    Hint,
    Known,
    Manifest,
    Refused,
    RestoreOptions,
    Suggestion,
    rounded_size,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import Component, synced_members
from hasteward_galera.diagnose.login import require_login
from hasteward_galera.evidence import Evidence
from hasteward_galera.facts.formatting import listed
from hasteward_sql.mysql import entries_of

#: the free space that a restore needs, as a multiple of the size of its schemas
_SPACE_FACTOR = 1.3


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    """The member that the restore connects to, and the other Synced members that must receive the data."""

    member: str
    others: tuple[str, ...]
    uuid: str
    notes: tuple[str, ...]


def find_target(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, options: RestoreOptions
) -> RestoreTarget:
    """Choose the member to restore through: the operator's primary, or else the first Synced member.

    Raise Refused unless a single Primary component provably has the latest data. Without --force, also refuse
    if the operator is recovering the cluster or a member is not Synced.
    """
    require_login(cluster, evidence.cluster, evidence.members)
    component = analysis.verdict.component
    if component is None or analysis.authority is not Authority.PROVABLE:
        raise Refused(
            f"a restore needs a cluster whose data is proven: {analysis.verdict.reason}",
            hint=Suggestion("triage", cluster.flags, deep=True),
            code="restore.not_proven",
        )
    notes = [
        *_check_operator(cluster, evidence, options),
        *_check_all_synced(cluster, evidence, component, options),
    ]
    synced = [name for name in synced_members(evidence) if name in component.members]
    if not synced:
        raise Refused(
            f"no member of {component} is Synced",
            hint=Suggestion("triage", cluster.flags),
            code="restore.no_synced",
        )
    first = evidence.cluster.primary if evidence.cluster.primary in synced else synced[0]
    others = tuple(name for name in synced if name != first)
    notes.append(f"loaded through {first}; {listed(others)} must have the same data before the swap")
    return RestoreTarget(first, others, component.uuid, tuple(notes))


def _check_operator(cluster: ClusterRef, evidence: Evidence, options: RestoreOptions) -> list[str]:
    """Raise Refused during the operator's recovery, which stops every member. If forced, return a note."""
    if not evidence.cluster.latched or evidence.cluster.suspended:
        return []
    if options.force:
        return ["FORCED past: the operator is recovering the cluster and may stop every member meanwhile"]
    raise Refused(
        "GaleraReady is False, so the operator may stop every member to recover the cluster",
        hint=Hint(Suggestion("triage", cluster.flags), "   (shows the command that sets it to True)"),
        code="restore.operator",
    )


def _check_all_synced(
    cluster: ClusterRef, evidence: Evidence, component: Component, options: RestoreOptions
) -> list[str]:
    """Raise Refused if a member is not Synced or did not answer. If forced, return a note instead.

    Such a member receives the restored data only later, by a state transfer.
    """
    synced = synced_members(evidence)
    out = [
        member.name
        for member in evidence.members
        if member.ordinal < evidence.cluster.replicas and member.name not in synced
    ]
    if not out:
        return []
    if options.force:
        return [
            f"FORCED past: {listed(tuple(out))} is not Synced and receives the data when it joins {component}"
        ]
    raise Refused(
        f"{listed(tuple(out))} is not Synced, so it may not receive the restored data",
        hint=Hint(Suggestion("triage", cluster.flags), "   (or --force, if it will join later)"),
        code="restore.member_out",
    )


def check_space(
    cluster: ClusterRef,
    evidence: Evidence,
    target: RestoreTarget,
    manifest: Manifest,
    options: RestoreOptions,
) -> None:
    """Raise Refused unless each other member has space for the restored schemas beside the live schemas.

    With --force, a member whose free space could not be read is skipped.
    """
    wanted = entries_of(manifest, options).values()
    needed = round(sum(int(entry.get("bytes") or 0) for entry in wanted) * _SPACE_FACTOR)
    for name in target.others:
        member = evidence.member(name)
        if member is None or not isinstance(member.volume, Known):
            if options.force:
                continue
            raise Refused(
                f"the free space of {name} could not be read, and {rounded_size(needed)} are needed",
                hint=Hint(Suggestion("triage", cluster.flags), "   (--force restores without this check)"),
                code="restore.space_unread",
            )
        if member.volume.value.free < needed:
            raise Refused(
                f"{name} has {rounded_size(member.volume.value.free)} free, and the restored schemas need"
                f" {rounded_size(needed)} beside the live ones",
                hint="free some space, or restore one schema: --database NAME",
                code="restore.space",
            )
