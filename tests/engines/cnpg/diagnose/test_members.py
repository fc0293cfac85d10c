"""The health and the remedy of members in rare states."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Health, Known, Remediation
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.operator import blocking_fences, rewound_at_start
from hasteward_cnpg.evidence.cluster import MemberEvidence, Trouble
from hasteward_cnpg.evidence.lsn import Lsn

from tests.engines.cnpg.support.evidence_kit import UP
from tests.engines.cnpg.support.wal_evidence import (
    FAILED,
    FORMER,
    PRIMARY,
    compared,
    down,
    seen,
    standby,
    stopped,
    writer,
)

REPLICA = standby("pg-2", 0x80, 0x50, replayed=Lsn(0x80))


def test_a_second_writer_casts_doubt_on_the_primary_before_its_first_commit() -> None:
    second = compared(writer("pg-2", 0x60), 0x50, own=0)

    assert analyse(seen(PRIMARY, REPLICA)).doubt == ""
    assert analyse(seen(PRIMARY, second)).doubt == "two members accept writes: pg-1, pg-2"
    assert analyse(seen(PRIMARY, down("pg-2", FAILED))).doubt.startswith("pg-2 could not be read")


@pytest.mark.parametrize(
    ("member", "health", "line"),
    [
        (replace(REPLICA, named=False), Health.HEALTHY, "the Cluster's status does not list it"),
        (
            replace(REPLICA, pod=Known(replace(UP, terminating=True), "pods")),
            Health.DOWN,
            "its server answered",
        ),
        (standby("pg-2", 0x80, 0x50), Health.UNDETERMINABLE, "its replay position"),
    ],
)
def test_a_replica_that_streams_is_left_alone_and_what_is_odd_is_said(
    member: MemberEvidence, health: Health, line: str
) -> None:
    found = analyse(seen(PRIMARY, member)).assessments[1]

    assert (found.health, found.remediation) == (health, Remediation.NONE)
    assert line in (*found.evidence, *found.missing)


@pytest.mark.parametrize(
    ("member", "why"),
    [
        (compared(stopped("pg-2", 0x60, 0x40), 0x40, own=0), "under the primary's timeline number"),
        (
            replace(compared(FORMER, 0x50, own=0), troubles=frozenset({Trouble.NO_CHECKPOINT})),
            "is incomplete",
        ),
    ],
)
def test_a_member_is_cloned_where_pg_rewind_would_do_nothing_or_fail(
    member: MemberEvidence, why: str
) -> None:
    found = analyse(seen(PRIMARY, member)).assessments[1]

    assert found.remediation is Remediation.RESEED
    assert found.reason.endswith(why)


def test_a_former_primary_is_named_as_endangered_only_if_the_cluster_names_another() -> None:
    evidence = seen(PRIMARY, FORMER)
    standing = analyse(evidence).standing

    assert rewound_at_start(evidence, standing, "pg-2") == ("pg-2",)
    assert rewound_at_start(replace(evidence, cluster=FAILED), standing, "pg-2") == ()


@pytest.mark.parametrize(
    ("own", "what"), [(0, "no commits"), (2, "commits of its own, which are captured first")]
)
def test_before_a_rewind_it_is_said_which_commits_it_takes_back(own: int, what: str) -> None:
    found = analyse(seen(PRIMARY, compared(FORMER, 0x50, own=own, lacks=1))).assessments[1]

    assert found.reason == f"its WAL diverged from the primary's with {what}, and is readable"
    assert found.evidence[-1] == f"has diverged: timeline 1: {own} commits in 16 B of WAL after 0/50"


def test_only_a_replica_cluster_has_a_standby_as_its_designated_primary() -> None:
    assert [analyse(seen(standby("pg-1", 0x80), source=source)).designated for source in ("main", "")] == [
        "pg-1",
        "",
    ]


def test_a_fence_of_all_endangers_a_former_primary_whoever_it_is_lifted_for() -> None:
    evidence = seen(PRIMARY, FORMER, fenced=frozenset("*"))

    assert rewound_at_start(evidence, analyse(evidence).standing, "pg-1") == ("pg-2",)


def test_only_fenced_members_keep_the_operator_from_creating_a_pod() -> None:
    assert blocking_fences(seen(PRIMARY, REPLICA, fenced=frozenset({"pg-2"})), "pg-3") == ("pg-2",)
