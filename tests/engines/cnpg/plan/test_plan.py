"""A plan checks for itself what it relies on, whatever has passed the gates."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from hasteward import ClusterRef, Known, Plan, Refused, Remediation, RepairPlan, Reversal, Step, Target
from hasteward_cnpg.evidence.cluster import ClaimState, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.evidence.wal import WalFacts
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import FreeSpace, MemberInputs, RepairInputs
from hasteward_cnpg.facts.timeline import NextTimeline
from hasteward_cnpg.plan.dump import dump_plan
from hasteward_cnpg.plan.promote import promotion_plan
from hasteward_cnpg.plan.repair import repair_plan, stop_plan

from tests.engines.cnpg.support.evidence_kit import UP
from tests.engines.cnpg.support.wal_evidence import (
    FAILED,
    FORMER,
    NOTHING,
    PRIMARY,
    RECYCLED,
    compared,
    down,
    seen,
    standby,
    stopped,
    writer,
)

CLUSTER = ClusterRef("cnpg", "db", "pg")
TRIAGE, REPAIR = f"hasteward triage {CLUSTER.flags} --deep", f"hasteward repair {CLUSTER.flags}"
HELPER = HelperFacts(
    "postgres", "", 26, 26, "pg", wal_volume=False, wal_mount="", pull_secrets=(), tolerations=()
)


def bound(member: MemberEvidence, **facts: Any) -> MemberEvidence:
    return replace(member, claim=Known(ClaimState.BOUND, "claims"), **facts)


def inputs(**facts: Any) -> RepairInputs:
    roomy = MemberInputs(
        "pod", "claim", active=True, helper=HELPER, free_space=Known(FreeSpace(2**40, 2**40), "df")
    )
    members = dict.fromkeys(("pg-1", "pg-2", "pg-3"), replace(roomy, **facts))
    return RepairInputs("run", members, (1, 28), (), "pg-ca", "pg-replication")


FIRST, SECOND = bound(PRIMARY), bound(compared(stopped("pg-2", 0x70, 0x50), 0x70))
PAIR, USUAL = seen(FIRST, SECOND), inputs()
#: five segments before the current one can go
FULL = {
    "troubles": frozenset({Trouble.DISK_FULL}),
    "full": ("storage",),
    "wal": Known(
        WalFacts(tuple(f"00000001{number:016X}" for number in range(6)), frozenset(), (), keep=0), "ls"
    ),
}


def planned(evidence: Evidence, how: str, *numbers: int, given: RepairInputs = USUAL) -> RepairPlan:
    targets = tuple(Target(f"pg-{number}", number, Remediation[how], "") for number in numbers)
    if how == "PROMOTE":
        return promotion_plan(CLUSTER, evidence, given, targets[0], NextTimeline(3))
    return repair_plan(CLUSTER, evidence, given, targets)


def kinds(plan: RepairPlan) -> list[str]:
    return [act.kind for treatment in plan.treatments for act in treatment.acts]


@pytest.mark.parametrize(
    ("evidence", "how", "code", "why", "hint"),
    [
        (replace(PAIR, cluster=FAILED), "RESEED", "no_cluster", "could not be read", TRIAGE),
        (seen(FIRST), "RESEED", "unknown_member", "pg-2 is no longer a member", TRIAGE),
        (
            seen(writer("pg-1", 0x80, ancestors=None), SECOND),
            "RESEED",
            "no_history",
            "can follow pg-1",
            REPAIR,
        ),
        (seen(FIRST, compared(FORMER, 0x50, own=1, lacks=0)), "RESEED", "ahead", "never overwritten", REPAIR),
        (
            seen(bound(writer("pg-1", 0x80, 0x50, lost_databases=("app",))), SECOND),
            "RESEED",
            "database_lost",
            "pg-1 has lost the files of database app, so pg-2 is not overwritten",
            TRIAGE,
        ),
        (seen(FIRST), "PROMOTE", "unknown_member", "pg-2 is no longer a member", TRIAGE),
        (seen(FIRST, SECOND, source="main"), "PROMOTE", "replica_cluster", "replica cluster of main", TRIAGE),
        (seen(FIRST, bound(down("pg-2", RECYCLED))), "PROMOTE", "no_recovery", "WAL is recycled", REPAIR),
        (seen(FIRST, bound(SECOND, seeding="a Job")), "PROMOTE", "no_claim", "pg-2 has no data yet", TRIAGE),
        (
            seen(replace(FIRST, claim=FAILED), SECOND),
            "PROMOTE",
            "no_claim",
            "PVC of pg-1 could not be read",
            TRIAGE,
        ),
        (seen(FIRST), "RELIEF", "no_space", "it is no longer a member", TRIAGE),
        (seen(FIRST, bound(SECOND, full=("storage",))), "RELIEF", "no_space", "enlarge spec.storage", TRIAGE),
    ],
)
def test_what_cannot_end_well_is_refused_before_the_first_step(
    evidence: Evidence, how: str, code: str, why: str, hint: str
) -> None:
    with pytest.raises(Refused, match=why) as refusal:
        planned(evidence, how, 2)

    assert (refusal.value.code, refusal.value.hint) == (f"plan.{code}", hint)


def test_a_member_without_a_volume_is_removed_before_a_promotion() -> None:
    with pytest.raises(Refused, match="pg-3 has no volume: remove it"):
        planned(seen(FIRST, SECOND, replace(down("pg-3", NOTHING), claim=NOTHING)), "PROMOTE", 2)


def test_no_server_is_stopped_for_a_helper_pod_without_an_image() -> None:
    with pytest.raises(Refused, match="no image is known for a helper pod on pg-1"):
        planned(PAIR, "PROMOTE", 2, given=inputs(helper=None))


def test_a_member_that_is_stopped_to_be_read_is_not_repaired_and_must_still_exist() -> None:
    evidence = seen(FIRST, bound(down("pg-2", FAILED), pod=Known(replace(UP, ready=False), "pods")))

    (treatment,) = stop_plan(CLUSTER, evidence, USUAL, patience=0).treatments

    assert (treatment.target.member, treatment.target.remediation) == ("pg-2", Remediation.NONE)
    with pytest.raises(Refused, match="pg-2 is no longer a member"):
        stop_plan(CLUSTER, evidence, replace(USUAL, members={}), patience=0)


def test_a_pod_that_the_operator_creates_once_the_others_are_ready_is_only_waited_for() -> None:
    assert kinds(planned(PAIR, "RESTART", 2, given=inputs(pod="", active=False))) == ["rejoin"]


def test_tablespaces_are_mounted_and_their_unknown_space_keeps_no_second_copy() -> None:
    plan = planned(PAIR, "RESEED", 2, given=replace(USUAL, tablespaces=("/tablespaces/cold/data",)))

    (pod,) = (json.loads(act.args["manifest"]) for act in plan.treatments[0].acts if act.kind == "helper")
    claims = [volume.get("persistentVolumeClaim", {}).get("claimName") for volume in pod["spec"]["volumes"]]
    assert [*filter(None, claims)] == ["pg-2", "pg-2-tbs-cold"]
    assert (kinds(plan)[-1], kinds(planned(PAIR, "RESEED", 2))[-1]) == ("rejoin", "discard")


def test_a_full_primary_makes_its_checkpoint_after_the_last_replica_streams_again() -> None:
    plan = planned(seen(bound(FIRST, **FULL), SECOND, standby("pg-3", 0x70, 0x50)), "RESTART", 2, 3)

    assert kinds(plan) == ["restart", "rejoin", "restart", "rejoin", "recycle"]


def test_a_full_primary_that_serves_is_not_stopped() -> None:
    assert kinds(planned(seen(bound(writer("pg-1", 0x58, segment_bytes=16), **FULL)), "RELIEF", 1)) == [
        "recycle"
    ]


def test_a_full_primary_without_a_pod_is_not_touched() -> None:
    with pytest.raises(Refused, match="pg-1 has no pod, so a failover is possible"):
        planned(seen(bound(stopped("pg-1", 0x58), **FULL)), "RELIEF", 1, given=inputs(pod=""))


@pytest.mark.parametrize(
    "primary",
    [
        bound(standby("pg-1", 0x58, segment_bytes=16), **FULL),
        bound(down("pg-1", FAILED), **FULL),
        bound(stopped("pg-1", 0x58), **FULL | {"full": ("tablespaces cold",)}),
        bound(
            stopped("pg-1", 0x58),
            **FULL | {"wal": Known(replace(FULL["wal"].value, special=("backup_label",)), "ls")},
        ),
    ],
    ids=["in-recovery", "unread", "another-volume", "backup-label"],
)
def test_no_wal_is_removed_where_a_checkpoint_is_not_known_to_help(primary: MemberEvidence) -> None:
    with pytest.raises(Refused, match="pg-1 gets no free space: its volume is full: enlarge"):
        planned(seen(primary), "RELIEF", 1)


def test_the_plan_of_a_dump_says_what_it_leaves_out_and_what_it_doubts() -> None:
    facts: dict[str, Any] = {"member": "pg-1", "why": "the primary", "databases": [("a", 100), ("b", 200)]}
    steps = (
        Step("read roles, memberships and tablespaces from pg-1 (the primary)"),
        Step("dump database a (about 100 B on disk)"),
        Step("dump database b (about 200 B on disk)"),
    )
    size = "about 300 B on disk in 2 databases; nothing is written in the pod"

    assert dump_plan(CLUSTER, **facts, excluded=[], doubt="") == Plan(
        "dump db/pg from pg-1", steps, notes=(size,)
    )
    assert dump_plan(CLUSTER, **facts, excluded=["c", "d"], doubt="pg-2 is down").notes == (
        size,
        "not dumped: c, d (closed to connections, or left by a restore)",
        "it is not proven that pg-1 has the latest data: pg-2 is down",
    )


def test_a_gap_in_the_archive_is_saved_first_and_shown_as_final() -> None:
    wal = replace(FULL["wal"].value, unarchived=frozenset(FULL["wal"].value.segments))
    primary = bound(writer("pg-1", 0x58, segment_bytes=16), **FULL | {"wal": Known(wal, "ls")})

    (treatment,) = planned(seen(primary), "RELIEF", 1).treatments

    assert [(act.kind, act.reversal) for act in treatment.acts] == [
        ("save-ready", Reversal.READ_ONLY),
        ("mark-saved", Reversal.FORWARD_ONLY),
        ("recycle", Reversal.READ_ONLY),
    ]


def test_a_lost_volume_is_left_only_to_an_operator_that_is_known_to_replace_it() -> None:
    evidence = seen(FIRST, replace(down("pg-2", NOTHING), claim=NOTHING))

    assert "the new member that replaces pg-2" in planned(evidence, "RESEED", 2).treatments[0].acts[-1].text
    with pytest.raises(Refused, match="version unknown"):
        planned(evidence, "RESEED", 2, given=replace(USUAL, version=None))


def test_nothing_is_cloned_from_a_primary_that_does_not_exist() -> None:
    with pytest.raises(Refused, match="the primary pg-1 does not accept writes, so there is nothing"):
        planned(seen(SECOND), "RESEED", 2)


def test_with_a_volume_for_wal_a_checkpoint_helps_only_if_that_is_the_full_one() -> None:
    primary, sizes = bound(writer("pg-1", 0x58, segment_bytes=16), **FULL), (("walStorage", "1Gi"),)

    assert kinds(planned(seen(replace(primary, full=("walStorage",)), sizes=sizes), "RELIEF", 1)) == [
        "recycle"
    ]
    with pytest.raises(Refused, match="gets no free space"):
        planned(seen(primary, sizes=sizes), "RELIEF", 1)


@pytest.mark.parametrize(("member", "empty"), [(SECOND, "no"), (bound(down("pg-2", NOTHING)), "yes")])
def test_a_member_that_was_found_empty_must_still_be_so_when_it_is_stopped(
    member: MemberEvidence, empty: str
) -> None:
    (treatment,) = planned(seen(FIRST, member), "RESEED", 2, given=replace(USUAL, version=None)).treatments

    assert [act.args["empty"] for act in treatment.acts if act.kind == "verify"] == [empty]


def test_a_replacement_that_gets_the_same_number_is_awaited_by_its_name() -> None:
    plan = planned(seen(FIRST, down("pg-2", NOTHING)), "RESEED", 2, given=replace(USUAL, version=(1, 30)))

    assert plan.treatments[0].acts[-1].text == "wait until pg-2 streams from pg-1"
