"""A killed repair leaves reconciliation paused, and the primary is lost. On real servers."""

from __future__ import annotations

from pathlib import Path

import pytest
from serving import Serving, Site, until

from hasteward_cnpg.resources import CLUSTERS
from hasteward_lab.lab import Lab
from hasteward_operator.policies.rules import PREFIX

from tests.engines.cnpg.support.real_kit import CLUSTER, PAUSE, Tool, everything_is_well, kill_at, of, tool

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def lose_the_primary_after_a_kill(lab: Lab, hasteward: Tool, *, act: str) -> None:
    lab.psql("pg-1", "CREATE TABLE acknowledged AS SELECT 1 AS n")
    code, output = kill_at(
        hasteward, ("repair", *CLUSTER, "--yes", "--force", "--no-escrow", "-i", "3"), of(act)
    )
    assert code == -9, output
    status = lab.cluster_object()["status"]
    lab.delete_pod("pg-1")
    lab.wait(lambda: "pg-1" not in lab.pods, 60)

    reason = hasteward("get", "status", "-n", "db")[1]["data"]["reasons"][0]

    assert (reason["summary"], reason["next"]) == ("failover is off", f"hasteward repair {' '.join(CLUSTER)}")
    assert "pg-1" not in lab.pods
    assert lab.cluster_object()["status"]["phase"] == status["phase"]


@pytest.mark.long
def test_the_operator_reports_the_pause_and_in_mode_repair_ends_it(tmp_path: Path) -> None:
    with Lab.up(volume_size="512Mi", time_scale=0.2) as lab:
        site = Site(lab, tmp_path, repositories=["near"], pruneSchedule="")

        def annotate(name: str, value: str) -> None:
            site.api.patch(CLUSTERS, "db", "pg", {"metadata": {"annotations": {PREFIX + name: value}}})

        def events() -> dict[str, str]:
            return {event["reason"]: event["message"] for event in lab.get("events")}

        annotate("policy", "default")
        with Serving(site, site.world) as operator:
            lose_the_primary_after_a_kill(lab, tool(lab, tmp_path), act="read the position")
            until(lambda: "FailoverOff" in events(), 60, events)
            assert "repair.paused" in str(operator.metrics())

            annotate("mode", "repair")

            until(lambda: bool({"RepairSucceeded", "RepairFailed"} & events().keys()), 240, events)
            until(lambda: "repair.paused" not in str(operator.metrics()), 60)
        print(*events().items(), sep="\n")
        assert PAUSE not in lab.cluster_object()["metadata"]["annotations"]
        lab.wait_ready("pg-1", "pg-2", "pg-3")
        everything_is_well(lab, [1], lab.primary)


def test_unpause_brings_a_primary_back_while_a_replica_has_no_data(tmp_path: Path) -> None:
    # with a tablespace, the old data is deleted before the clone
    spec = {"tablespaces": [{"name": "fast", "storage": {"size": "128Mi"}, "owner": {"name": "app"}}]}
    with Lab.up(volume_size="512Mi", time_scale=0.2, spec=spec) as lab:
        hasteward = tool(lab, tmp_path)
        lose_the_primary_after_a_kill(lab, hasteward, act="clone pg-1")

        code, answer = hasteward("repair", *CLUSTER, "--unpause")

        assert (code, len(answer["data"]["unpaused"])) == (0, 1), answer["said"]
        lab.wait(lambda: lab.primary == "pg-2", 90)
        lab.psql("pg-2", "INSERT INTO acknowledged VALUES (2)")
        code, answer = hasteward("repair", *CLUSTER)
        assert code == 0, answer["said"]
        everything_is_well(lab, [1, 2], "pg-2")
