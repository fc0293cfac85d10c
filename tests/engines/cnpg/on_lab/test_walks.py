"""From every broken cluster of the lab, what hasteward prints after ``next:`` leads to a healthy one."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.model import Scenario
from hasteward_lab.scenarios.patient import patient_of
from hasteward_lab.walker import Patient, Walk, every_choice

from tests.engines.cnpg.support.real_kit import SETTLES_WITHIN, returning, update_status

pytestmark = [pytest.mark.servers, pytest.mark.sweep(2), pytest.mark.timeout(2400)]

#: The operator would discard a diverged branch at once, so it returns only after the repair has begun.
SPLIT = {
    "committed-past-last-checkpoint",
    "crash-looping-not-a-child",
    "idle-divergence",
    "promoted-partitioned-replica",
    "stale-replica-promoted",
    "stale-restore-highest-timeline",
    "stopped-primary-ahead",
    "two-promoted-to-one-timeline",
}
#: containers that only the lab holds down, and no repair replaces: a kubelet would start them
LIFTED = {"all-members-down": ("pg-1",)}
#: The manually promoted member; the operator's own failover could pick either one.
PROMOTED = {"missing-history-file": "pg-2"}
#: with probes ten times as fast, a busy machine gets its servers killed
TIME_SCALE = 0.4


def unhurried(scenario: Scenario) -> Scenario:
    steps = [
        step.model_copy(update={"wait": step.wait.model_copy(update={"within": step.wait.within * 5})})
        if step.wait
        else step
        for step in scenario.steps
    ]
    return scenario.model_copy(update={"time_scale": TIME_SCALE, "steps": steps})


@contextlib.contextmanager
def broken(scenario: Scenario, folder: Path) -> Iterator[Patient]:
    """Reach the scenario, then restore network, nodes and operator, which no command can fix."""
    with patient_of(unhurried(scenario), folder) as (lab, patient), contextlib.ExitStack() as stack:
        lab.clear_faults()
        if primary := PROMOTED.get(scenario.name):
            update_status(lab, currentPrimary=primary, targetPrimary=primary)
        if scenario.name in SPLIT:
            stack.enter_context(returning(lab, after_helper=True))
        else:
            for member in LIFTED.get(scenario.name, ()):
                lab.start(member)
            lab.chaos.heal()
            lab.operator_up()
        patient.hasteward.patience = 900
        # until then the advice is to wait
        deadline = time.monotonic() + 2 * SETTLES_WITHIN  # a switchover gets two minutes
        while "cnpg-member-returning" in patient.hasteward("triage", *patient.where).stdout:
            assert time.monotonic() < deadline
            time.sleep(5)
        yield patient


@pytest.mark.long
def test_followers_are_cloned_if_the_promotion_itself_recycles_the_wal_at_the_fork(tmp_path: Path) -> None:
    """The diverged member keeps its WAL only as long as it may not archive it."""
    scenario = next(each for each in load.all_scenarios() if each.name == "diverged-fork-recycled")
    steps = [step for step in scenario.steps if not (step.run and "archive_status" in step.run.script)]
    with broken(scenario.model_copy(update={"steps": steps}), tmp_path) as patient:
        walk = Walk(patient, choice=1)
        walk.run()

    assert "pg-3 no longer has the WAL from" in walk.transcript[-1]


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(scenario, marks=() if scenario.name == "stale-replica-promoted" else pytest.mark.long)
        for scenario in load.all_scenarios()
    ],
    ids=lambda each: each.name,
)
def test_the_advice_leads_to_a_healthy_cluster(scenario: Scenario, tmp_path: Path) -> None:
    for walk in every_choice(lambda: broken(scenario, tmp_path)):
        print("\n\n".join(walk.transcript))  # shown with -rP
