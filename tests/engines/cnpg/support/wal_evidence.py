"""Evidence of members by where their WAL ends. pg-1 is the primary that the Cluster names."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import Absent, Known, Reading, Unread
from hasteward_cnpg.evidence.cluster import (
    Comparison,
    ControlFacts,
    Evidence,
    FileFacts,
    Fork,
    Illegible,
    MemberEvidence,
    Position,
    Receiver,
    Tally,
)
from hasteward_cnpg.evidence.lsn import Lsn

from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

SAME, DIFFERENT = Known(value=True, source="WAL"), Known(value=False, source="WAL")
FAILED, RECYCLED, NOTHING = Unread("timed out"), Illegible("WAL is recycled"), Absent("nothing there")


def writer(name: str, end: int, *forks: int, **facts: Any) -> MemberEvidence:
    """A server that accepts writes. Each of the `forks` has begun a new timeline."""
    server = primary_at(Lsn(end), *(Fork(line, Lsn(at)) for line, at in enumerate(forks, 1)))
    return MemberEvidence(
        name, named=True, pod=Known(UP, "pods"), server=Known(replace(server, **facts), "psql")
    )


def standby(name: str, end: int, *forks: int, **facts: Any) -> MemberEvidence:
    """A server that streams its timeline."""
    usual = {
        "current": None,
        "received": Lsn(end),
        "receiver": Receiver("streaming", len(forks) + 1, "pg-rw"),
    }
    return writer(name, end, *forks, in_recovery=True, **usual | facts)


def down(name: str, files: Reading[FileFacts]) -> MemberEvidence:
    return MemberEvidence(name, named=True, pod=Absent("no pod"), server=Absent("no pod"), files=files)


def stopped(name: str, end: int, *forks: int, state: str = "in archive recovery") -> MemberEvidence:
    at = Position(len(forks) + 1, Lsn(end), tuple(Fork(line, Lsn(at)) for line, at in enumerate(forks, 1)))
    return down(
        name, Known(FileFacts(ControlFacts("7", state, at.timeline, Lsn(0), Lsn(0), 16), at), "files")
    )


def compared(
    member: MemberEvidence,
    fork: int,
    *,
    own: int | Reading[Tally] = NOTHING,
    lacks: int | Reading[Tally] = NOTHING,
    alike: Reading[bool] = SAME,
    to: str = "pg-1",
) -> MemberEvidence:
    """The member with the commits that it has and lacks past the fork."""
    mine, theirs = (Known(Tally(one, ""), "WAL") if isinstance(one, int) else one for one in (own, lacks))
    return replace(member, comparisons=(*member.comparisons, Comparison(to, Lsn(fork), mine, theirs, alike)))


def seen(*members: MemberEvidence, **facts: Any) -> Evidence:
    cluster = cluster_of("pg-1", *(one.name for one in members if one.name != "pg-1"))
    return Evidence(Known(replace(cluster, **facts), "api"), Known(len(members), "api"), members)


#: was promoted at 0/50
PRIMARY = writer("pg-1", 0x80, 0x50)
#: has gone on with timeline 1
FORMER = stopped("pg-2", 0x60, state="shut down")
