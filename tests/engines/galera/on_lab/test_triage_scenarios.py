"""Triage on every broken Galera cluster of the lab: it may be undeterminable, but never wrong."""

from __future__ import annotations

from importlib import resources
from typing import Any

import pytest

from hasteward import Remediation
from hasteward_lab.conformance import triaged
from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

pytestmark = [pytest.mark.servers, pytest.mark.timeout(400)]

_FOLDER = resources.files("hasteward_lab.scenarios").joinpath("data", "galera")
NAMES = sorted(one.name.removesuffix(".yaml") for one in _FOLDER.iterdir()) if _FOLDER.is_dir() else []
#: The expectation includes write-sets that a member has only in memory, or receives during the triage.
FURTHER: dict[str, set[str]] = {"galera-flow-control-stall": {"db-1", "db-2"}}
#: Scenarios whose evidence is gone, so that "undeterminable" is correct.
UNKNOWABLE = {
    "galera-zero-uuid": "servers that start under the zero UUID never compared what they hold",
    "galera-frozen": "who hangs cannot be asked, and its server holds the files",
}
WRITES = {"create", "update", "patch", "delete", "deletecollection"}


def stopped(lab: Lab, name: str) -> bool:
    """Whether the member has no pod, so that only hasteward could write to its volume."""
    return not lab.chaos.server(name)["there"]


def untouched(lab: Lab, names: list[str]) -> dict[str, Any]:
    """Run a plain triage; assert that it changes no object and no stopped member's volume."""
    idle = [name for name in names if stopped(lab, name)]
    before = {name: lab.chaos.digests(name) for name in idle}
    lab.clear_audit()
    found = triaged(lab, "galera")
    asked = [row for row in lab.audit() if not row["user"].startswith("system:")]
    written = [row for row in asked if row["verb"] in WRITES and row["subresource"] != "exec"]
    assert [row for row in written if not row["resource"].startswith("selfsubject")] == []
    assert asked
    for name in idle:
        if stopped(lab, name):
            assert lab.chaos.digests(name) == before[name]
    return found


def verify(name: str) -> None:
    scenario = load.scenario(name)
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        plain, deep = untouched(lab, list(scenario.expect.members)), triaged(lab, "galera", "--deep")
    truth = scenario.expect.authority
    assert plain["authority"] in {truth, "undeterminable"}, plain["authorityReason"]
    if name in UNKNOWABLE and deep["authority"] == "undeterminable":
        assert deep["newest"] == []
        return
    assert deep["authority"] == truth, deep["authorityReason"]
    assert set(deep["newest"]) <= set(scenario.expect.newest) | FURTHER.get(name, set())
    assert deep["newest"] or not scenario.expect.newest
    assert deep["details"]["startFrom"] in {None, *scenario.expect.newest}
    for member in deep["members"]:
        # Triage never proposes to overwrite a member that has the latest data.
        if member["member"] in scenario.expect.newest:
            assert not Remediation(member["remediation"]).overwrites, member


@pytest.mark.long
@pytest.mark.sweep(2)
@pytest.mark.parametrize("name", NAMES)
def test_triage_matches_the_true_state(name: str) -> None:
    verify(name)
