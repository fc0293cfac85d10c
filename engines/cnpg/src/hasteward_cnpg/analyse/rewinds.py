"""Finds the members that would lose commits if the operator started them. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Known
from hasteward_cnpg.analyse.authority import CONTAINED, cluster_of, decide_authority
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence


def endangered_by_rewind(
    evidence: Evidence, members: Collection[str], *, suspects: Collection[str]
) -> tuple[str, ...]:
    """Return the former primaries among `members` that may have commits which the primary lacks.

    The operator rewinds a former primary as it starts, which destroys those commits. A member that cannot be
    read counts as a former primary if it is among `suspects`.
    """
    cluster = cluster_of(evidence)
    standing = decide_authority(evidence).standing
    return tuple(
        name
        for name in members
        if (cluster is None or name != cluster.target_primary)
        and standing.get(name) not in CONTAINED
        and _starts_as_primary(evidence.member(name), if_unread=name in suspects)
    )


def _starts_as_primary(member: MemberEvidence | None, *, if_unread: bool) -> bool:
    """Return whether the member's server would start as a primary; `if_unread` if that cannot be read.

    A stopped member does if it last ran as a primary (`writes`) and has no ``standby.signal``.
    """
    if member is not None and isinstance(member.server, Known):
        return member.writes
    if member is not None and isinstance(member.files, Known):
        return member.writes and not member.files.value.standby
    return if_unread
