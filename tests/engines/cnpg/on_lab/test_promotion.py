"""``repair --promote N`` on real PostgreSQL: the cluster ends up with exactly that member's data."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import (
    CLUSTER,
    captured_rows,
    everything_is_well,
    kill_at,
    of,
    operator_returns,
    picture,
    tool,
)

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(600)]


@dataclass(frozen=True)
class Case:
    """A scenario, the member that is promoted, and whose data is given up and captured."""

    scenario: str
    member: int
    flags: tuple[str, ...] = ()
    lost: int = 0
    #: make this member the Cluster's primary first, or the operator would fail over to another
    failed_over: str = ""
    #: keep the operator down until reconciliation is paused, or it would rewind the member first
    late: bool = False


AHEAD = Case("stopped-primary-ahead", 1)
CASES = (
    Case("stale-replica-promoted", 3),
    Case("committed-past-last-checkpoint", 1, ("--force",), lost=2, failed_over="pg-2"),
    Case("promoted-partitioned-replica", 2, ("--force",), lost=1, late=True),
)


def ledger(lab: Lab, member: str) -> dict[str, str]:
    """The acknowledged rows on a member, by their mark."""
    rows = lab.psql(member, "SELECT mark, count(*) FROM lab_ledger GROUP BY mark")
    return dict(line.split("|") for line in rows.splitlines())


def verify(case: Case, folder: Path, killed_at: tuple[str, ...] = ()) -> None:
    """Run the promotion, killing one run at each act in `killed_at`; the last run finishes it."""
    scenario = next(each for each in load.all_scenarios() if each.name == case.scenario)
    name = f"pg-{case.member}"
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        before, hasteward = picture(lab), tool(lab, folder, "repair")
        if case.failed_over:
            named = {"currentPrimary": case.failed_over, "targetPrimary": case.failed_over}
            lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": named})
        if not case.late:
            lab.operator_up()
        argv = ("repair", *CLUSTER, "--yes", "--promote", str(case.member), *case.flags)
        for act in killed_at:
            _, said = kill_at(hasteward, argv, of(act), 0.3)
            assert of(act)(said[-1]), "".join(said)
        with operator_returns(lab, late=True):
            code, answer = hasteward(*argv)
        assert code == 0, answer["said"]
        lab.psql(name, "CREATE TABLE acknowledged (n int)")
        everything_is_well(lab, [], name)
        assert sorted(ledger(lab, name)) == scenario.expect.members[name].marks
        assert picture(lab) == before
        if case.lost:
            lost = scenario.expect.members[f"pg-{case.lost}"].marks
            assert sorted(captured_rows(hasteward, case.lost, folder)) == lost


def test_a_stopped_primary_that_is_ahead_is_promoted(tmp_path: Path) -> None:
    verify(AHEAD, tmp_path)


def test_a_promotion_that_is_killed_is_ended_by_the_same_command(tmp_path: Path) -> None:
    """Before the new primary starts it is undone, and its operator must not rewind it then."""
    verify(AHEAD, tmp_path, ("start a helper pod on the volumes of pg-1", "recover pg-1", "remove the fence"))


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(
            case, marks=() if case.scenario == "committed-past-last-checkpoint" else pytest.mark.long
        )
        for case in CASES
    ],
    ids=lambda each: each.scenario,
)
def test_a_member_is_promoted(case: Case, tmp_path: Path) -> None:
    verify(case, tmp_path)
