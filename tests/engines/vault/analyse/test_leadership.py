"""A leader is proven by its Raft configuration, and a majority by more than half of the voters."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Absent, Forbidden, Known, NotRecreated
from hasteward_vault.analyse.leadership import (
    Quorum,
    awaited_pod,
    is_capturable,
    is_held_back,
    is_joining,
    is_peer,
    is_removed,
    is_stranded,
    lacks_token,
    leads,
)
from hasteward_vault.evidence import EmptyStore, Illegible, MemberEvidence, RaftLog

from tests.engines.vault.support.vault_evidence import FAILED, claimant, member, peer, pod, seen, server


@pytest.mark.parametrize(
    ("voters", "reached", "text"),
    [
        (3, 3, "3 of 3 voters reached, 2 needed: may lose 1 more"),
        (1, 1, "1 of 1 voter reached, 1 needed: may lose 0 more"),
        (4, 2, "2 of 4 voters reached, 3 needed: the majority is lost"),
    ],
)
def test_half_of_the_voters_is_no_majority(voters: int, reached: int, text: str) -> None:
    assert str(Quorum(voters, reached)) == text


def test_a_server_leads_only_if_its_configuration_marks_itself() -> None:
    assert leads(claimant(0, peer(0, leader=True), peer(1)))
    assert not leads(claimant(0, peer(0), peer(1, leader=True)))
    assert not leads(server(0, active=True))


@pytest.mark.parametrize(
    ("name", "address", "of_pod", "same"),
    [
        ("bao-1", "elsewhere:8201", "", True),
        ("4f2a", "bao-1.bao.vault.svc:8201", "", True),
        ("4f2a", "bao-1:8201", "", True),
        ("4f2a", "10.0.0.1:8201", "10.0.0.1", True),
        ("4f2a", "[fd00::1]:8201", "fd00::1", True),
        ("4f2a", "10.0.0.10:8201", "10.0.0.1", False),
        ("bao-10", "bao-10.bao:8201", "", False),
        ("4f2a", ":8201", "", False),
    ],
)
def test_a_peer_is_recognized_by_its_whole_id_host_name_or_address(
    name: str, address: str, of_pod: str, same: bool
) -> None:
    assert (
        is_peer(peer(1, id=name, address=address), member(1, pod=pod(address=of_pod) if of_pod else FAILED))
        is same
    )


@pytest.mark.parametrize(
    ("evidence", "expected"),
    [
        pytest.param(server(1), True, id="a standby"),
        pytest.param(server(1, active=True), False, id="it claims to lead"),
        pytest.param(replace(server(1), deleted=("raft.db",)), False, id="its files are deleted"),
        pytest.param(replace(server(1), pod=pod(terminating=True)), False, id="its pod is terminating"),
        pytest.param(replace(server(1), pod=FAILED), False, id="its pod is unread"),
        pytest.param(member(1, log=Known(RaftLog((), 3, 50), "files")), True, id="only its files were read"),
        pytest.param(member(1, log=Illegible("no position")), True, id="its files are illegible"),
        pytest.param(member(1, log=FAILED), False, id="neither server nor files were read"),
    ],
)
def test_a_capture_needs_data_that_is_on_the_volume_and_within_reach(
    evidence: MemberEvidence, expected: bool
) -> None:
    assert is_capturable(evidence) is expected


def test_joining_is_told_from_a_lost_store_by_the_port_of_raft() -> None:
    leader = server(0, leader_cluster_address="https://bao-0:8201")
    joining = replace(server(1, sealed=True), log=EmptyStore("no data"), ports=frozenset({8200, 8201}))

    assert is_joining(joining, leader)
    assert not is_joining(joining, None)
    assert not is_joining(replace(joining, ports=frozenset({8200, 201})), leader)
    assert not is_joining(replace(joining, log=Illegible("truncated")), leader)
    assert not is_joining(replace(joining, status=FAILED), leader)
    assert not is_joining(replace(joining, status=server(1).status), leader)


def test_only_a_denial_is_blamed_on_the_token() -> None:
    assert lacks_token(seen(member(0, raft=Forbidden("permission denied")), member(1)))
    assert not lacks_token(seen(member(0, raft=FAILED)))


def test_only_the_server_itself_says_that_it_was_removed() -> None:
    members = (server(0, removed=True), server(0), member(0), None)

    assert list(map(is_removed, members)) == [True, False, False, False]


def test_a_member_is_stranded_if_it_has_a_volume_and_its_pod_waits_for_another() -> None:
    waiting = NotRecreated("in order", "bao-0")
    stranded = member(1, pod=Absent("no pod"), claim=Known("pv", "api"), not_recreated=waiting)
    members = (
        stranded,
        replace(stranded, claim=Absent("no PVC")),
        replace(stranded, pod=pod()),
        replace(stranded, not_recreated=NotRecreated("scaled down")),
        replace(stranded, not_recreated=None),
    )

    assert list(map(awaited_pod, members)) == ["bao-0", "bao-0", "bao-0", "", ""]
    assert list(map(is_held_back, members)) == [True, True, False, False, False]
    assert list(map(is_stranded, members)) == [True, False, False, False, False]
