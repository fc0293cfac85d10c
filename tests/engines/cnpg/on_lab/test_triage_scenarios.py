"""Triage on every broken cluster of the lab: it may be undeterminable, but never wrong."""

from __future__ import annotations

import pytest

from hasteward_lab.conformance import triaged
from hasteward_lab.scenarios import load, run
from hasteward_lab.scenarios.model import Scenario

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

ALL = load.all_scenarios()
#: Scenarios whose evidence is gone, so that "undeterminable" is correct.
UNKNOWABLE = {
    "missing-history-file": "nothing tells any more where the timelines part",
    "diverged-fork-recycled": "the WAL that held its commits is gone",
    "two-promoted-to-one-timeline": "the histories are equal, and nothing tells where the WAL differs",
    "frozen-primary": "the primary answers nobody, and its files are in use",
    "join-job-pending": "no node has room for the helper pod either",
    "replica-unschedulable": "no node has room for the helper pod either",
    "pgdata-group-access": "its container may be started while its files are read",
}
#: Scenarios that a member's server cannot decide, but its files or the primary can.
TOLD_BY_FILES = {
    "corrupt-pg-control": "the WAL beside a broken control file is whole",
    "replica-refuses-logins": "the primary streams to it",
    "fenced-replica-refuses-logins": "the primary streams to it",
}
#: Members with unreplayed WAL, or that were created after the scenario's expectation was recorded.
FURTHER = {"replay-paused": {"pg-3"}, "numbers-count-up": {"pg-4"}, "corrupt-pg-control": {"pg-2"}}


def verify(scenario: Scenario) -> None:
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        plain, deep = triaged(lab, "cnpg"), triaged(lab, "cnpg", "--deep")
    truth = "provable" if scenario.name in TOLD_BY_FILES else scenario.expect.authority
    assert plain["authority"] in {truth, "undeterminable"}, plain["authorityReason"]
    wanted = {truth, "undeterminable"} if scenario.name in UNKNOWABLE else {truth}
    assert deep["authority"] in wanted, deep["authorityReason"]
    if deep["authority"] != "undeterminable":
        assert set(deep["newest"]) <= set(scenario.expect.newest) | FURTHER.get(scenario.name, set())
        assert deep["newest"] or not scenario.expect.newest
    for member in deep["members"]:
        # A streaming member is never repaired, and the only holder of the latest data never overwritten.
        expected = scenario.expect.members.get(member["member"])
        streams = expected is None or expected.streaming
        if streams and deep["authority"] == "provable":
            assert member["remediation"] in {"none", "wait"}, member
        if [member["member"]] == scenario.expect.newest:
            assert member["remediation"] not in {"rewind", "reseed"}, member


@pytest.mark.long
@pytest.mark.sweep(3)
@pytest.mark.parametrize("scenario", ALL, ids=lambda each: each.name)
def test_triage_matches_the_true_state(scenario: Scenario) -> None:
    verify(scenario)
