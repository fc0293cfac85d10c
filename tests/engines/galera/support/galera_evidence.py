"""Evidence of members by their positions. A view is written as letters, one for each process in it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import Absent, Known, Unread
from hasteward_galera.evidence import (
    ClaimFacts,
    ClusterFacts,
    Condition,
    Evidence,
    FileFacts,
    Grastate,
    LastStop,
    MemberEvidence,
    PodFacts,
    Position,
    Recovered,
    ServerFacts,
    SetFacts,
    View,
)
from hasteward_galera.resources import ZERO

FAILED, NOTHING = Unread("timed out"), Absent("nothing there")
NO_SOCKET = Unread("ERROR 2002 (HY000)")


def pod(**facts: Any) -> Known[PodFacts]:
    ready = PodFacts("Running", terminating=False, running=True, ready=True, reason="", restarts=0, uid="p")
    return Known(replace(ready, **facts), "api")


def view(nodes: str, uuid: str = "U") -> View | None:
    """Process a is of db-0, b of db-1, and so on; a capital is another start of the same member."""
    names = frozenset(f"db-{ord(node) - ord('a')}" for node in nodes.lower())
    return View(uuid, frozenset(nodes), names) if nodes else None


def position(uuid: str, seqno: int) -> Position | None:
    return Position(uuid, seqno) if uuid != ZERO and seqno >= 0 else None


def member(number: int, **facts: Any) -> MemberEvidence:
    """A member that is down, and of which nothing else was read."""
    ended, claim = pod(running=False, ready=False), Known(ClaimFacts("Bound", "c"), "api")
    return replace(
        MemberEvidence(f"db-{number}", number, ended, claim, FAILED, FAILED, FAILED, FAILED), **facts
    )


def serving(number: int, seqno: int, nodes: str = "abc", uuid: str = "U", **facts: Any) -> MemberEvidence:
    server = ServerFacts(
        "11",
        uuid,
        seqno,
        primary=True,
        state="Synced",
        ready=True,
        connected=True,
        size=len(nodes),
        node="",
        position=position(uuid, seqno),
        view=view(nodes, uuid),
    )
    return member(number, pod=pod(), server=Known(replace(server, **facts), "query"))


def files(
    seqno: int = -1, nodes: str = "", uuid: str = "U", *, safe: bool = False, **facts: Any
) -> Known[FileFacts]:
    saved = Grastate(uuid, seqno, safe, position(uuid, seqno))
    return Known(
        replace(FileFacts(saved, view(nodes, uuid), transfer=False, schemas=("shop",)), **facts), "files"
    )


def innodb(seqno: int, nodes: str = "", uuid: str = "U") -> Known[Recovered]:
    return Known(Recovered(position(uuid, seqno), view(nodes, uuid)), "wsrep-recover")


def stopped(
    number: int, seqno: int, nodes: str = "abc", uuid: str = "U", *, safe: bool = False
) -> MemberEvidence:
    return member(number, files=files(uuid=uuid, safe=safe), recovered=innodb(seqno, nodes, uuid))


def waiting(number: int, seqno: int, nodes: str = "", uuid: str = "U", **facts: Any) -> MemberEvidence:
    """A restarted server without a socket, whose log says where the server before it stopped."""
    stop = LastStop(uuid, position(uuid, seqno), view=view(nodes, uuid), **facts)
    return member(number, pod=pod(ready=False), server=NO_SOCKET, last_stop=stop)


def damaged(number: int, seqno: int = -1, nodes: str = "") -> MemberEvidence:
    return member(number, files=files(seqno, nodes), recovered=Absent("corrupt page"))


def unjoined(number: int) -> MemberEvidence:
    return stopped(number, -1, "", ZERO)


def unfinished(number: int) -> MemberEvidence:
    return member(number, files=files(uuid=ZERO, transfer=True))


def empty(number: int) -> MemberEvidence:
    return member(number, files=NOTHING)


def seen(*members: MemberEvidence, **facts: Any) -> Evidence:
    count = len(members)
    cluster = ClusterFacts(
        count,
        "mariadb",
        suspended=False,
        primary="db-0",
        conditions={},
        recovery_enabled=True,
        forced_pod="",
        shared_volume=False,
        secret=("", ""),
    )
    stateful_set = Known(SetFacts(count, 0, deletes_claims=False), "api")
    return Evidence(replace(cluster, **facts), stateful_set, Known(count, "api"), members)


def recovering(
    *members: MemberEvidence, seconds: float = 0, reason: str = "", message: str = "", **facts: Any
) -> Evidence:
    """GaleraReady has been False for `seconds`; `reason` and `message` are those of Ready."""
    conditions = {
        "GaleraReady": Condition("False", "", "", seconds),
        "Ready": Condition("False", reason, message),
    }
    return seen(*members, conditions=conditions, **facts)
