"""Triage during a change of primary, and the commands that end a stuck switchover."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward.domain.reading import Known, Unread
from hasteward.domain.report import Authority
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.plugin import plugin
from hasteward_testing.clock import VirtualClock

from tests.engines.cnpg.support.cnpg_kit import (
    CLUSTER,
    LocalKubernetes,
    Server,
    caught_up,
    context_for,
    objects_for,
)
from tests.engines.cnpg.support.hidden_model import BEGINNING, PODS, Event, Sight, played, shown

DOWN = Sight(running=False, pod=PODS[5])
FENCED = replace(DOWN, fenced=True)
UNFENCE = "kubectl annotate clusters.postgresql.cnpg.io pg -n db cnpg.io/fencedInstances-"
SPLIT: tuple[Event, ...] = (
    *BEGINNING,
    ("promote", "pg-3", "pg-3", 1),
    ("write", "pg-3", "pg-3", 1),
    ("write", "pg-1", "pg-1", 1),
)


def remedies(evidence: Evidence) -> dict[str, str]:
    return {one.id: one.remedy for one in report(CLUSTER, evidence).diagnoses}


def test_a_cluster_in_initdb_is_being_created_and_in_no_switchover() -> None:
    facts = parse_cluster({"status": {"targetPrimary": "pg-1", "instanceNames": ["pg-1"]}})
    first = MemberEvidence(
        "pg-1", named=True, pod=Unread("no pod"), server=Unread("no pod"), seeding="its Job runs"
    )

    found = report(CLUSTER, Evidence(Known(facts, "api"), Known(0, "api"), (first,)))

    assert found.authority_reason == "the cluster is being created and has no primary yet"
    assert [one.id for one in found.diagnoses] == ["cnpg-being-created", "cnpg-member-returning"]


def test_a_switchover_that_waits_for_a_fenced_primary_ends_with_the_fence() -> None:
    found = remedies(shown(played(BEGINNING), (FENCED, Sight(), Sight()), target="pg-2"))

    assert found["cnpg-switchover-stuck"] == UNFENCE


@pytest.mark.parametrize(("events", "cancelled"), [(BEGINNING, True), (SPLIT, False)])
def test_a_switchover_to_a_member_that_is_down_is_cancelled_unless_that_was_promoted(
    events: tuple[Event, ...], cancelled: bool
) -> None:
    found = remedies(shown(played(events), (Sight(), Sight(), DOWN), target="pg-3"))

    assert ("--subresource=status" in shlex.split(found["cnpg-switchover-stuck"])) is cancelled


@pytest.mark.parametrize(("events", "lifted"), [(BEGINNING, True), (SPLIT, False)])
def test_a_fence_is_lifted_only_if_the_member_loses_nothing_by_starting(
    events: tuple[Event, ...], lifted: bool
) -> None:
    found = remedies(shown(played(events), (Sight(), Sight(), FENCED)))

    assert (found["cnpg-member-fenced"] == UNFENCE) is lifted


@pytest.mark.parametrize("third", [Sight(), DOWN, FENCED, Sight(recycled=True)])
def test_in_a_split_no_finding_of_the_engine_takes_a_side(third: Sight) -> None:
    found = remedies(shown(played(SPLIT), (Sight(), Sight(streaming=False), third)))

    assert "hasteward repair -e cnpg -c pg -n db" in found.values()
    assert not [remedy for remedy in found.values() if {"-i", "--force", "--promote"} & {*remedy.split()}]


def test_a_standby_without_a_receiver_is_on_the_timeline_that_it_has_replayed(pristine: Path) -> None:
    """Its pg_control still has the old timeline, on which its WAL would look diverged."""
    primary = Server("pg-1", pristine).start()
    standby = Server("pg-2").follow(primary).start()
    servers = {"pg-1": primary, "pg-2": standby}
    try:
        primary.stop()
        (primary.data / "standby.signal").touch()
        primary.start().psql("SELECT pg_promote(); CREATE TABLE t AS SELECT 1")
        standby.wait_for("SELECT to_regclass('t') IS NOT NULL")
        caught_up(servers)
        standby.psql("ALTER SYSTEM SET primary_conninfo = ''; SELECT pg_reload_conf()")
        standby.wait_for("SELECT count(*) = 0 FROM pg_stat_wal_receiver")
        primary.psql("INSERT INTO t VALUES (2)")
        assert standby.psql("SELECT min_recovery_end_timeline FROM pg_control_recovery()") == "1"

        api = LocalKubernetes(servers, objects_for(["pg-1", "pg-2"], "pg-1"))
        found = plugin.triage(replace(context_for(api), clock=VirtualClock()), CLUSTER)
    finally:
        standby.remove()
        primary.remove()

    assert found.authority is Authority.PROVABLE, found.authority_reason
    assert (found.assessments[1].details["timeline"], found.assessments[1].branch) == (2, None)
