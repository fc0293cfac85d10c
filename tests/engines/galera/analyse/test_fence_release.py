"""Stopped members are left to the operator only if it would overwrite nothing that exists nowhere else."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Known
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.fence_release import (
    DataAtRisk,
    data_at_risk,
    evidence_against_operator,
    is_down,
    would_stop_all,
)
from hasteward_galera.evidence import Evidence, MemberEvidence, SetFacts

from tests.engines.galera.support.galera_evidence import (
    NOTHING,
    damaged,
    empty,
    files,
    member,
    pod,
    recovering,
    seen,
    serving,
    stopped,
    unfinished,
    unjoined,
    waiting,
)

UP = serving(0, 10, "a")


def stake(evidence: Evidence) -> DataAtRisk | None:
    return data_at_risk(evidence, decide_authority(evidence))


def test_a_cluster_is_not_down_while_a_server_is_primary_or_silent() -> None:
    assert is_down(seen(serving(0, 10, primary=False), member(1)))
    assert not is_down(seen(UP, member(1)))
    assert not is_down(seen(member(0, pod=pod())))


@pytest.mark.parametrize(
    ("other", "why"),
    [
        (stopped(1, 9), ""),
        (unfinished(1), ""),
        (member(1), "no member is proven to have the data of all others"),
        (unjoined(1), "that of db-1 cannot be compared"),
        (stopped(1, 9, safe=True), "it would start from db-1, which has safe_to_bootstrap but lacks data"),
    ],
)
def test_the_operator_may_recover_only_if_it_is_proven_to_keep_everything(
    other: MemberEvidence, why: str
) -> None:
    lost = DataAtRisk(f"the operator's recovery may overwrite data that only one member has: {why}")

    assert stake(seen(stopped(0, 10), other)) == (lost if why else None)


@pytest.mark.parametrize(
    ("other", "gated", "kept_out"),
    [
        (stopped(1, 9), True, False),
        (member(1, files=files(uuid="V", schemas=())), True, False),
        (stopped(1, 9, "b"), False, True),
        (damaged(1), False, True),
        (member(1), True, True),
        (member(1), False, False),  # it was compared before its stop
    ],
)
def test_a_member_that_may_have_more_does_not_join(
    other: MemberEvidence, gated: bool, kept_out: bool
) -> None:
    stateful_set = Known(SetFacts(2, 1, deletes_claims=False, gated=gated), "api")
    lost = DataAtRisk("joining would overwrite db-1, which may have data that the others lack", ("db-1",))

    assert stake(replace(seen(UP, replace(other, pod=NOTHING)), stateful_set=stateful_set)) == (
        lost if kept_out else None
    )


def test_a_resumed_operator_stops_a_serving_cluster_unless_it_has_just_started_it() -> None:
    assert would_stop_all(recovering(UP, suspended=True))
    assert not would_stop_all(recovering(UP, suspended=True, bootstrap_seconds=30))
    assert not would_stop_all(recovering(stopped(0, 10), suspended=True))
    assert not would_stop_all(seen(UP, suspended=True))


UNREAD = member(2, pod=NOTHING)
FLAG = "it would start from db-0, which has safe_to_bootstrap but "


@pytest.mark.parametrize(
    ("evidence", "sign"),
    [
        (seen(member(0), member(1), UNREAD), ""),
        (seen(stopped(0, 10), stopped(1, 9), UNREAD), ""),
        (seen(stopped(0, 10, safe=True), stopped(1, 9), UNREAD), ""),
        (seen(stopped(0, 10, safe=True), stopped(1, 9)), ""),
        (seen(waiting(0, -1), waiting(1, -1), UNREAD), ""),
        (seen(stopped(0, 9, safe=True), stopped(1, 10)), FLAG + "lacks data"),
        (seen(stopped(0, 9, safe=True), stopped(1, 10), UNREAD), FLAG + "may lack data"),
        (seen(stopped(0, 10, "a"), stopped(1, 9, "b"), UNREAD), "that of db-1 cannot be compared"),
        (seen(stopped(0, 10), unjoined(1), UNREAD), "that of db-1 cannot be compared"),
        (seen(stopped(0, 10), damaged(1)), "that of db-1 cannot be compared"),
        (seen(empty(0), member(1), UNREAD), "it may start from db-0, without data of the cluster"),
        (seen(waiting(0, 10), waiting(1, 10, uuid="V"), UNREAD), "the members have different histories"),
        (seen(waiting(0, 10, "a"), waiting(1, 9, "b"), UNREAD), "each member may lack data that another has"),
        (
            seen(stopped(0, 10, safe=True), member(1), UNREAD, forced_pod="db-1"),
            "it would start from db-1 without a check (forceClusterBootstrapInPod)",
        ),
    ],
)
def test_only_what_was_seen_is_evidence_against_the_operator(evidence: Evidence, sign: str) -> None:
    assert evidence_against_operator(evidence, decide_authority(evidence)) == sign
