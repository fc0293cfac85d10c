"""A primary keeps serving while a replica's repair has paused the operator. On real servers."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.lab import Lab

from tests.engines.cnpg.support.real_kit import CLUSTER, everything_is_well, kill_at, of, tool

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

REPAIR = ("repair", *CLUSTER, "--yes", "--force", "--no-escrow", "-i", "2")


def missed_fetches(lab: Lab) -> int:
    """How often a probe of the primary has not reached the API server."""
    return lab.chaos.log("pg-1").count('"apiServerReachable":false')


def was_killed(lab: Lab) -> bool:
    return any("failed liveness probe" in event["message"] for event in lab.get("events"))


def test_the_primary_commits_without_the_api_server_after_a_repair_was_killed(tmp_path: Path) -> None:
    synchronous = {"method": "any", "number": 1, "dataDurability": "preferred"}
    # As in a real cluster, the fenced pod is still Ready when the pause begins.
    probes = {"readiness": {"failureThreshold": 30}}
    spec = {"postgresql": {"synchronous": synchronous}, "probes": probes}
    with Lab.up(members=2, volume_size="512Mi", spec=spec) as lab:
        hasteward = tool(lab, tmp_path, "repair")
        lab.psql("pg-1", "CREATE TABLE acknowledged AS SELECT 1 AS n")
        code, output = kill_at(hasteward, REPAIR, of("start a helper pod"))
        assert code == -9, output

        lab.chaos.partition("pg-1", "api")
        missed_before = missed_fetches(lab)
        lab.wait(lambda: was_killed(lab) or missed_fetches(lab) > missed_before + 5, 60)

        assert not was_killed(lab)
        assert lab.psql("pg-1", "SHOW synchronous_standby_names") == ""
        lab.psql("pg-1", "INSERT INTO acknowledged VALUES (2)")
        lab.chaos.heal()
        code, answer = hasteward("repair", *CLUSTER)
        assert code == 0, answer["said"]
        everything_is_well(lab, [1, 2])
        assert "pg-2" in lab.psql("pg-1", "SHOW synchronous_standby_names")
