"""Which members would lose commits if the operator started them. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Known
from hasteward_cnpg.analyse.authority import CONTAINED, cluster_of, judge
from hasteward_cnpg.evidence import Evidence, MemberEvidence


def endangered(evidence: Evidence, members: Collection[str], *, suspects: Collection[str]) -> tuple[str, ...]:
    """The former primaries among `members` that are not proven to have only commits of the primary.

    The operator rewinds them as they start. A member that cannot be read counts if it is among `suspects`.
    """
    cluster, standing = cluster_of(evidence), judge(evidence).standing
    return tuple(
        name
        for name in members
        if (cluster is None or name != cluster.target_primary)
        and standing.get(name) not in CONTAINED
        and _starts_as_primary(evidence.member(name), unread=name in suspects)
    )


def _starts_as_primary(member: MemberEvidence | None, *, unread: bool) -> bool:
    if member is not None and isinstance(member.server, Known):
        return member.writes
    if member is not None and isinstance(member.files, Known):
        return member.writes and not member.files.value.standby
    return unread
