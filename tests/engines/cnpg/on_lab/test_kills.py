"""A repair on real servers is killed at each of its acts, and the next command finishes it."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import (
    CLUSTER,
    Tool,
    Writer,
    everything_is_well,
    kill_at,
    of,
    picture,
    returning,
    settle,
    tool,
)

pytestmark = [pytest.mark.servers, pytest.mark.sweep(2), pytest.mark.timeout(900)]

#: The announcement of each act, in order; reseeding a healthy member runs them all.
ACTS = (
    "fence {member}",
    "pause reconciliation",
    "delete pod {member}",
    "start a helper pod",
    "read the position",
    "clone {primary}",
    "replace the data",
    "delete the helper pod",
    "resume reconciliation",
    "remove our fence",
    "wait until {member} streams",
    "delete the old data",
)
#: the last act that can be undone
LAST_REVERSIBLE = ACTS.index("clone {primary}")
PLACES = [pytest.param(place, id=act.replace(" ", "-")) for place, act in enumerate(ACTS)]
JOURNAL = "hasteward-cnpg-pg"
#: The exit code of a run with insufficient evidence, and how often it is retried.
UNKNOWN, ASKED_AGAIN = 21, 3
RESEED = ("repair", *CLUSTER, "--yes", "--force", "--no-escrow")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab.up(volume_size="512Mi", time_scale=0.3) as running:
        yield running


@pytest.fixture(scope="module")
def hasteward(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Tool:
    return tool(lab, tmp_path_factory.mktemp("tool"))


@dataclass
class Everywhere:
    """Fires once when each act in `begun` starts, and once when each in `done` completes."""

    done: tuple[str, ...]
    begun: tuple[str, ...] = ("",)
    points: list[str] = field(default_factory=list)
    last: str = ""

    def __call__(self, line: str) -> bool:
        if not line.startswith("heal: "):
            return False
        act = line.removeprefix("heal: ").partition(" (")[0].strip()
        ended = act == "done" or act.startswith("done: ")
        if ended:
            act = act.removeprefix("done").removeprefix(": ") or self.last
        self.last = act
        point = f"{act}: done" if ended else act
        if not act.startswith(self.done if ended else self.begun) or point in self.points:
            return False
        self.points.append(point)
        return True


def killed_everywhere(lab: Lab, hasteward: Tool, argv: tuple[str, ...], strikes: Everywhere) -> list[str]:
    """Kill one resumed run after another, then let the last one finish."""
    asked_again = 0
    while True:
        before = len(strikes.points)
        code, said = kill_at(hasteward, argv, strikes)
        if code == UNKNOWN and asked_again < ASKED_AGAIN:
            # After an undo the member is still starting and cannot be fully read yet.
            asked_again += 1
            time.sleep(10)
            continue
        if len(strikes.points) == before:
            break
    print(f"killed at {before} points: {'; '.join(strikes.points)}")
    assert code == 0, (lab.primary, "".join(said))
    assert JOURNAL not in picture(lab)["configmaps"]
    return strikes.points


def verify(lab: Lab, hasteward: Tool, done: tuple[str, ...]) -> None:
    before, primary, writer = picture(lab), lab.primary, Writer(lab, lab.primary)
    member = next(name for name in sorted(lab.pods, reverse=True) if name != primary)
    with writer.at_work():
        argv = (*RESEED, "-i", member.rpartition("-")[2])
        told = tuple(act.format(member=member, primary=primary) for act in done)
        assert len(killed_everywhere(lab, hasteward, argv, Everywhere(told))) >= len(ACTS)
    lab.wait_ready(timeout=120)
    everything_is_well(lab, writer.acknowledged if lab.primary == primary else [], lab.primary)
    assert picture(lab) == before


def test_a_repair_killed_at_each_of_its_acts_in_turn_is_ended_by_one_command(
    lab: Lab, hasteward: Tool
) -> None:
    """A late kill may skip an act, so there are two more kill points than acts."""
    verify(lab, hasteward, ("replace the data", "wait until"))


@pytest.mark.long
def test_a_repair_killed_whenever_an_act_begins_or_is_done_is_ended_by_one_command(
    lab: Lab, hasteward: Tool
) -> None:
    verify(lab, hasteward, ACTS[LAST_REVERSIBLE + 1 :])


@pytest.mark.long
@pytest.mark.sweep(2)
@pytest.mark.parametrize("place", PLACES)
def test_a_repair_killed_at_an_act_is_ended_by_the_next_command(
    lab: Lab, hasteward: Tool, place: int
) -> None:
    print(f"point {place + 1} of {len(ACTS)}")
    before = picture(lab)
    primary = lab.primary
    member = next(name for name in sorted(lab.pods, reverse=True) if name != primary)
    writer = Writer(lab, primary)
    with writer.at_work():
        act = ACTS[place].format(member=member, primary=primary)
        argv = (*RESEED, "-i", member.rpartition("-")[2])
        _, said = kill_at(hasteward, argv, of(act), 0.1 * (place % 4))
        assert of(act)(said[-1]), said
        code, answer = hasteward("undo", *CLUSTER)
        if code != 0:
            assert place >= LAST_REVERSIBLE, answer["said"]
            (error,) = answer["errors"]
            assert error["code"] == "undo.forward_only", error
            assert "hasteward repair -e cnpg -c pg -n db" in error["hint"]
            code, answer = hasteward("repair", *CLUSTER, "--yes", "--heal-timeout", "200")
            assert code == 0, answer["said"]
        lab.wait_ready(timeout=120)
    # On a busy machine the operator sometimes fails over, which loses unreplicated commits.
    stayed = lab.primary == primary
    everything_is_well(lab, writer.acknowledged if stayed else [], lab.primary)
    assert picture(lab) == before


def test_a_run_of_two_members_killed_between_them_is_ended_by_one_command(tmp_path: Path) -> None:
    """The operator recreates the first pod only once the second runs; `repair` finishes both."""
    scenario = next(each for each in load.all_scenarios() if each.name == "two-members-down")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        before, hasteward, writer = picture(lab), tool(lab, tmp_path), Writer(lab)
        with writer.at_work():
            lab.operator_up()
            settle(hasteward)
            kill_at(hasteward, ("repair", *CLUSTER, "--yes"), of("wait until pg-3 streams"))
            assert JOURNAL in picture(lab)["configmaps"]
            code, answer = hasteward("undo", *CLUSTER)
            assert (code, answer["errors"][0]["code"]) == (21, "undo.forward_only")
            code, answer = hasteward("repair", *CLUSTER, "--yes", "--heal-timeout", "200")
            assert code == 0, answer["said"]
        everything_is_well(lab, writer.acknowledged)
        assert picture(lab) == before


@dataclass(frozen=True)
class OtherRepair:
    """A repair with acts that the reseed above lacks, and a scenario that needs it."""

    scenario: str
    acts: tuple[str, ...]
    flags: tuple[str, ...] = ()
    #: the member whose volume is nearly full
    full: str = ""


OTHERS = (
    OtherRepair(
        "diverged-replica-ready",
        ("capture the data directory of pg-3", "rewind pg-3", "rename the rewound data of pg-3"),
        ("-i", "3", "--force"),
    ),
    OtherRepair(
        "wal-recycled-yet-ready",
        ("delete the data of pg-3", "clone pg-1", "rename the clone to the data directory of pg-3"),
        full="pg-3",
    ),
    OtherRepair(
        "diverged-replica-fenced",
        ("delete the PVCs of pg-3", "resume reconciliation", "lift the fence"),
        ("-i", "3", "--force"),
    ),
    OtherRepair("empty-pgdata", ("annotate pod pg-2", "wait until")),
    OtherRepair("slot-name-prefix", ("delete pod pg-2", "wait until pg-2 streams")),
)


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(other, marks=() if other.scenario == "diverged-replica-ready" else pytest.mark.long)
        for other in OTHERS
    ],
    ids=lambda each: each.scenario,
)
def test_the_acts_of_other_treatments_are_ended_by_one_command_too(
    other: OtherRepair, tmp_path: Path
) -> None:
    scenario = next(each for each in load.all_scenarios() if each.name == other.scenario)
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        if other.full:
            lab.fill(other.full, 20_000_000)
        before, hasteward, writer = picture(lab), tool(lab, tmp_path), Writer(lab, lab.primary)
        with writer.at_work(), returning(lab):
            settle(hasteward, *other.flags)
            argv = ("repair", *CLUSTER, "--yes", *other.flags)
            points = killed_everywhere(lab, hasteward, argv, Everywhere(other.acts, other.acts))
        missed = [act for act in other.acts if not any(point.startswith(act) for point in points)]
        assert missed == []
        everything_is_well(lab, writer.acknowledged, writer.primary)
        assert picture(lab) == before


#: The steps that free space on a full primary; between the first and the last its WAL is moved away.
SPACE = (
    "create a temporary volume",
    "move the WAL of pg-1",
    "recover pg-1",
    "move the rest of the WAL",
    "remove our fence of pg-1",
    "resume reconciliation",
)


@pytest.mark.parametrize(
    "act", [pytest.param(act, marks=() if act == "recover pg-1" else pytest.mark.long) for act in SPACE]
)
def test_a_full_primary_loses_nothing_wherever_its_relief_is_killed(act: str, tmp_path: Path) -> None:
    scenario = next(
        each for each in load.all_scenarios() if each.name == "primary-disk-full-after-checkpoint"
    )
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        lab.operator_up()
        before, hasteward = picture(lab), tool(lab, tmp_path)
        _, said = kill_at(hasteward, ("repair", *CLUSTER, "--yes"), of(act), 0.3)
        assert of(act)(said[-1]), said
        for _ in range(ASKED_AGAIN):
            code, answer = hasteward("repair", *CLUSTER, "--yes", "--heal-timeout", "200")
            if code == 0:
                break
            time.sleep(10)
        assert code == 0, answer["said"]
        assert lab.primary == "pg-1"
        rows = "SELECT mark, count(DISTINCT n) FROM lab_ledger GROUP BY mark ORDER BY mark"
        assert lab.psql("pg-1", rows).splitlines()[1] == "during|1000"
        lab.psql("pg-1", "CREATE TABLE acknowledged (n int)")
        everything_is_well(lab, [])
        assert picture(lab) == before
