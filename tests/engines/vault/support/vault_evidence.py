"""Evidence of Raft servers, which tests of decisions modify one field at a time."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import Absent, Known, Unread
from hasteward_vault.evidence import (
    AutopilotPeer,
    Evidence,
    MemberEvidence,
    Peer,
    PodFacts,
    Raft,
    SetFacts,
    Status,
)

FAILED = Unread("timed out")


def peer(number: int, **facts: Any) -> Peer:
    return replace(Peer(f"bao-{number}", f"bao-{number}.bao:8201", voter=True, leader=False), **facts)


def pod(**facts: Any) -> Known[PodFacts]:
    running = PodFacts("Running", terminating=False, running=True, reason="", restarts=0, address="", uid="p")
    return Known(replace(running, **facts), "api")


def member(number: int, **facts: Any) -> MemberEvidence:
    """A member that runs and does not answer."""
    return replace(
        MemberEvidence(f"bao-{number}", number, pod(), FAILED, FAILED, Absent("a standby")), **facts
    )


def server(number: int, **facts: Any) -> MemberEvidence:
    """A standby that follows bao-0."""
    status = Status(
        initialized=True,
        sealed=False,
        version="2",
        storage="raft",
        seal="shamir",
        shares=1,
        threshold=1,
        cluster_id="c",
        active=False,
        active_since="",
        leader_cluster_address="bao-0",
        committed=50,
        applied=50,
    )
    return member(number, status=Known(replace(status, **facts), "status"))


def claimant(number: int, *peers: Peer, watched: tuple[AutopilotPeer, ...] = ()) -> MemberEvidence:
    """A server that claims to lead, with its configuration."""
    raft = Raft(peers, Known(watched, "autopilot"), FAILED)
    return replace(server(number, active=True), raft=Known(raft, "configuration"))


def seen(*members: MemberEvidence) -> Evidence:
    return Evidence(
        SetFacts("bao", len(members), {}, "openbao", "/data", "data"), Known(len(members), "api"), members
    )
