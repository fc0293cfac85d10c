"""Runs `repair` on every broken cluster of the lab, on real PostgreSQL under write load.

A repaired cluster has every row; one that is refused or left alone is unchanged.
"""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run
from hasteward_lab.scenarios.model import Scenario, Write

from tests.engines.cnpg.support.real_kit import (
    CLUSTER,
    SETTLES_WITHIN,
    Tool,
    Writer,
    captured_rows,
    everything_is_well,
    picture,
    returning,
    tool,
)

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

UNHEALTHY, REFUSED = 20, 21


@dataclass(frozen=True)
class Healed:
    """Expect a repair: `by` maps members to remediations; `asked` holds the flags of successive commands."""

    by: dict[str, str]
    asked: tuple[tuple[str, ...], ...] = ((),)
    captured: tuple[int, ...] = ()
    #: the primary's disk is full: writes fail until the user frees space, and the report says so
    full: bool = False
    #: the repair itself frees the space
    relieved: bool = False


@dataclass(frozen=True)
class Refused:
    """Expect a refusal with this error code."""

    code: str


@dataclass(frozen=True)
class Left:
    """Expect no repair, for the reason `why`; "" if the cluster is healthy."""

    why: str = ""


FENCED = Left("it is fenced: without the fence it starts, and with -i it is reseeded")
FULL = Left("its volume is full: enlarge spec.storage.size of the Cluster")
BLIND = Refused("gate.undeterminable")
DEAD = Refused("plan.no_primary")
#: A tuple lists outcomes that depend on timing; none of them changes anything.
End = Healed | Refused | Left | tuple[Refused | Left, ...]
ENDS: dict[str, End] = {
    # After half a minute it becomes apparent that the operator is down too.
    "all-members-down": (DEAD, Refused("plan.no_operator")),
    "claim-lost-operator-down": (Refused("plan.no_operator"), Refused("gate.no_donor")),
    "committed-past-last-checkpoint": Refused("gate.diverged"),
    "corrupt-pg-control": Healed({"pg-2": "reseed"}),
    "crash-looping-not-a-child": Healed(
        # The operator recreates pg-2's pod only once pg-3 runs, so the second run waits for it again.
        {"pg-2": "restart", "pg-3": "reseed"},
        (("-i", "2", "--force"), ()),
        captured=(2,),
    ),
    "diverged-fork-recycled": Healed({"pg-3": "reseed"}, (("-i", "3", "--force"),), captured=(3,)),
    "diverged-replica-fenced": Healed({"pg-3": "reseed"}, (("-i", "3", "--force"),), captured=(3,)),
    "diverged-replica-ready": Healed({"pg-3": "rewind"}, (("-i", "3", "--force"),), captured=(3,)),
    "empty-pgdata": Healed({"pg-2": "reseed"}),
    "exec-forbidden": Left(),
    "failover-done-all-well": Left(),
    "fence-held-by-others": FENCED,
    "fence-list-is-no-json": Left(),
    "fenced-all": (BLIND, FENCED),
    "fenced-primary-freezes-the-operator": DEAD,
    "fenced-replica": FENCED,
    "fenced-replica-refuses-logins": Left("it is fenced, so it is only reseeded if you name it"),
    "frozen-primary": BLIND,
    # Its container keeps restarting, and may be running during the triage.
    "full-replica-freezes-the-operator": (FULL, BLIND),
    "hibernated": Left("the cluster is hibernated"),
    "idle-divergence": Healed({"pg-3": "rewind"}),
    "join-job-pending": Left("is to seed it, and cannot be scheduled"),
    "lost-checkpoint-panic": BLIND,
    "missing-history-file": BLIND,
    "new-timeline-old-controldata": Refused("gate.leader_not_primary"),
    "numbers-count-up": Left(),
    "one-way-partition": Refused("heal.member_well"),
    "pgdata-group-access": Healed({"pg-2": "rewind"}),
    "primary-disk-full-after-checkpoint": Healed({"pg-1": "relief"}, relieved=True),
    "primary-disk-full-pinned-wal": Healed({"pg-3": "restart"}, full=True),
    "primary-stopped-by-slot": Refused("gate.retained"),
    "promoted-partitioned-replica": Healed({"pg-2": "rewind"}, (("-i", "2", "--force"),), captured=(2,)),
    "receiver-certificate-rejected": Healed({"pg-3": "restart"}),
    "reconciliation-disabled": Refused("plan.reconciliation_off"),
    "replay-paused": Left(),
    "replica-disk-full": FULL,
    "replica-refuses-logins": Healed({"pg-3": "reseed"}),
    "replica-unschedulable": (BLIND, Left("its pod cannot be scheduled")),
    "rewind-impossible": BLIND,
    "shadowing-auto-conf": Healed({"pg-3": "rewind"}),
    "slot-lost": Healed({"pg-3": "reseed"}),
    "slot-name-prefix": Healed({"pg-2": "restart"}),
    "stale-backup-label": BLIND,
    "stale-replica-promoted": Refused("gate.leader_not_primary"),
    "stale-restore-highest-timeline": Healed({"pg-3": "rewind"}),
    "stopped-primary-ahead": Refused("gate.leader_not_primary"),
    "switchover-stuck": BLIND,
    "two-members-down": Healed({"pg-2": "restart", "pg-3": "restart"}),
    "two-promoted-to-one-timeline": BLIND,
    "unrelated-pod-with-label": Left(),
    "wal-recycled-yet-ready": Healed({"pg-3": "reseed"}),
}


def primary_of(lab: Lab) -> str:
    return str(lab.cluster_object()["status"]["currentPrimary"])


def pods(lab: Lab, but: dict[str, str]) -> dict[str, str]:
    return {
        row["metadata"]["name"]: row["metadata"]["uid"]
        for row in lab.get("pods")
        if row["metadata"]["name"] not in but
    }


def healed(lab: Lab, scenario: Scenario, end: Healed, folder: Path) -> None:
    before, others, primary = picture(lab), pods(lab, end.by), primary_of(lab)
    hasteward, writer = tool(lab, folder), Writer(lab, primary)
    treated: dict[str, str] = {}
    with contextlib.nullcontext() if end.full or end.relieved else writer.at_work():
        for flags in end.asked:
            command = ("repair", *CLUSTER, "--yes", "--heal-timeout", "120", *flags)
            with returning(lab, after_helper=scenario.name == "promoted-partitioned-replica"):
                code, answer = asked(hasteward, command)
            if code == 1:
                # On a busy machine the primary sometimes goes down; the same command resumes the repair.
                lab.wait_ready(primary, timeout=120)
                code, answer = hasteward(*command)
            assert code == (UNHEALTHY if end.full else 0) or flags != end.asked[-1], answer["said"]
            treated |= {one["member"]: one["remediation"] for one in answer["data"]["treated"]}
    assert treated == end.by
    if end.full:
        assert "cnpg-disk-full" in {one["id"] for one in answer["data"]["after"]["diagnoses"]}
        lab.fill(primary, -1)
    if end.full or end.relieved:
        lab.psql(primary, "CREATE TABLE acknowledged (n int)")
        rows = "SELECT mark, count(*), count(DISTINCT n) FROM lab_ledger GROUP BY mark"
        marks = {line.partition("|")[0] for line in lab.psql(primary, rows).splitlines()}
        assert marks == set(scenario.expect.members[primary].marks or ())
    everything_is_well(lab, writer.acknowledged, primary)
    assert (picture(lab), pods(lab, end.by)) == (before, others)
    listed = hasteward("get", "backups")[1]["data"]["backups"]
    for ordinal in end.captured:
        path = f"db/pg/{ordinal}-pgdata.tar"
        assert path in {one["path"] for one in listed if one["proven"]}
        lost = scenario.expect.members[f"pg-{ordinal}"].marks
        assert captured_rows(hasteward, ordinal, folder) == dict.fromkeys(
            lost, Write.model_fields["rows"].default
        )


def asked(hasteward: Tool, command: tuple[str, ...]) -> tuple[int, dict[str, Any]]:
    """Run a command, retrying while a server is stopping or starting."""
    begun = time.monotonic()
    while True:
        code, answer = hasteward(*command)
        if (
            not (ended(BLIND, code, answer) or waits(code, answer))
            or time.monotonic() - begun > SETTLES_WITHIN
        ):
            return code, answer
        time.sleep(5)


def waits(code: int, answer: dict[str, Any]) -> bool:
    """Whether the run repaired nothing because a member may still recover by itself."""
    data = answer["data"]
    return code == UNHEALTHY and bool(data["waiting"]) and not data["treated"] and not data["settled"]


def ended(end: Refused | Left, code: int, answer: dict[str, Any]) -> bool:
    """Whether the run had this outcome."""
    match end:
        case Refused(wanted):
            if code != REFUSED or [error["code"] for error in answer["errors"]] != [wanted]:
                return False
            (error,) = answer["errors"]
            # A refusal has the evidence in its message, the rule in its code, and the next command in its
            # hint.
            assert error["message"]
            assert any(word in error["hint"] for word in ("hasteward ", "kubectl ")), error
            return True
        case Left(why):
            if code != (UNHEALTHY if why else 0) or answer["data"]["treated"]:
                return False
            return any(why in line for line in (*answer["data"]["skipped"], *answer["data"]["waiting"]))


def untouched(lab: Lab, ends: tuple[Refused | Left, ...], folder: Path) -> None:
    before, hasteward, begun = picture(lab), tool(lab, folder), time.monotonic()
    with returning(lab) if Refused("heal.member_well") in ends else contextlib.nullcontext():
        while True:
            code, answer = hasteward("repair", *CLUSTER, "--yes")
            if any(ended(end, code, answer) for end in ends):
                break
            # A member that may recover by itself gets a grace period of half a minute.
            assert waits(code, answer), answer["said"]
            assert time.monotonic() - begun < SETTLES_WITHIN, answer["said"]
            time.sleep(5)
    assert picture(lab) == before


def verify(scenario: Scenario, folder: Path) -> None:
    end = ENDS[scenario.name]
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        if isinstance(end, Healed):
            healed(lab, scenario, end, folder)
        else:
            untouched(lab, end if isinstance(end, tuple) else (end,), folder)


def test_every_scenario_has_an_expected_outcome() -> None:
    assert sorted(ENDS) == sorted(scenario.name for scenario in load.all_scenarios())


#: One scenario for each repair or refusal that otherwise only long tests take on real servers.
GUARDS = {
    "claim-lost-operator-down",
    "committed-past-last-checkpoint",
    "diverged-replica-fenced",
    "fenced-primary-freezes-the-operator",
    "primary-stopped-by-slot",
    "reconciliation-disabled",
    "stopped-primary-ahead",
    "two-promoted-to-one-timeline",
    "wal-recycled-yet-ready",
}


@pytest.mark.sweep(3)
@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(scenario, marks=() if scenario.name in GUARDS else pytest.mark.long)
        for scenario in load.all_scenarios()
    ],
    ids=lambda each: each.name,
)
def test_a_scenario_has_its_expected_outcome(scenario: Scenario, tmp_path: Path) -> None:
    verify(scenario, tmp_path)
