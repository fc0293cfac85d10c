"""Scaling a Galera cluster raises no alert, and what holds a new member up is named."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

import pytest

from hasteward_lab.conformance import Hasteward
from hasteward_lab.mariadb import hand

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(1200)]

WHERE = ("-e", "galera", "-c", "db", "-n", "db")


def states_until(tool: Hasteward, is_done: Callable[[tuple[str, int]], bool]) -> set[str]:
    """The states in ``get status`` until it shows a state and a number of members that end the wait."""
    states = set()
    deadline = time.monotonic() + 400
    while True:
        row = tool("get", "status", "-n", "db").stdout.splitlines()[1].split()
        states.add(row[3])
        if is_done((row[3], int(row[4].partition("/")[2]))):
            return states
        assert time.monotonic() < deadline, tool("triage", *WHERE).stdout


@pytest.mark.denied("hasteward-view")
def test_scaling_down_and_up_again_behind_a_quota(tmp_path: Path) -> None:
    with hand.well(time_scale=1.0) as lab, Hasteward.on(lab, tmp_path) as tool:
        lab.client.call("PATCH", lab.cluster_path, {"spec": {"replicas": 2, "replicasAllowEvenNumber": True}})
        assert states_until(tool, lambda row: row == ("healthy", 2)) <= {"healthy", "changing"}
        assert "galera-pvc-retained" in tool.said("triage", *WHERE)

        for claim in ("storage-db-2", "galera-db-2"):
            lab.client.call("DELETE", f"/api/v1/namespaces/db/persistentvolumeclaims/{claim}")
        quota = {"metadata": {"name": "tight"}, "spec": {"hard": {"persistentvolumeclaims": "4"}}}
        lab.client.call("POST", "/api/v1/namespaces/db/resourcequotas", quota)
        lab.client.call("PATCH", lab.cluster_path, {"spec": {"replicas": 3}})
        lab.wait(lambda: any(event["reason"] == "FailedCreate" for event in lab.get("events")), 120)

        for role in ("view", "admin"):
            findings = tool.answer("triage", *WHERE, status=20, HASTEWARD_CONTEXT=role)["data"]["diagnoses"]
            (missing,) = (finding for finding in findings if finding["id"] == "galera-member-missing")
            assert missing["summary"] == (
                "db-2 is missing: ResourceQuota tight is too small"
                " (persistentvolumeclaims: 2 needed, 4 of 4 used)"
            )
        assert tool.shell(missing["remedy"]).returncode == 0
        assert states_until(tool, lambda row: row == ("healthy", 3)) <= {"healthy", "changing"}
