"""The result of a repair says what has happened."""

from __future__ import annotations

from typing import Any

import pytest
from killed_repairs import kill_repair

from hasteward import Remediation, Target
from hasteward.ports.kubernetes import LEASES
from hasteward_commands.repair.wording import treatment_line

REPAIR = ("repair", "-e", "toy", "-c", "box", "-n", "db")


@pytest.mark.parametrize(
    ("flag", "verb"), [("--no-escrow", "Finished"), ("--no-escrow", "Took back"), ("--unpause", "Undid")]
)
def test_it_says_whether_an_interrupted_repair_was_finished_or_undone(cli: Any, flag: str, verb: str) -> None:
    run = kill_repair(cli.machine, past_return=verb == "Finished")
    cli.machine.kubernetes.remove(LEASES, "db", "hasteward-toy-box")

    done = cli(*REPAIR, flag)

    assert done.code == 0, done.err
    assert f"{verb} the reseed of box-3 that run {run} had begun" in done.out


def test_unpause_takes_no_member(cli: Any) -> None:
    assert "--unpause repairs no member" in cli(*REPAIR, "--unpause", "-i", "3").err


@pytest.mark.parametrize(
    ("remediation", "serving", "line"),
    [
        ("bootstrap", ["db-0", "db-1"], "Started the cluster from db-0; db-1 joined it"),
        ("bootstrap", [], "Started the cluster from db-0, but it is not healthy yet"),
        ("promote", ["db-0"], "Promoted db-0"),
    ],
)
def test_the_member_whose_data_stays_is_not_called_repaired(
    remediation: str, serving: list[str], line: str
) -> None:
    assert treatment_line(Target("db-0", 0, Remediation(remediation), ""), serving) == line
