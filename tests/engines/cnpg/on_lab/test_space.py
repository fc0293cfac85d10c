"""A primary whose archive fails until its volume is full, on real PostgreSQL, while clients write."""

from __future__ import annotations

import os
import subprocess
import tarfile
from pathlib import Path

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import (
    CLUSTER,
    Writer,
    everything_is_well,
    kill_at,
    of,
    picture,
    tool,
    unused,
)

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(600)]

#: A missing archiver plugin, and little WAL retained for other reasons.
SPEC = {
    "plugins": [{"name": "gone.example.com", "isWALArchiver": True}],
    "postgresql": {
        "parameters": {"wal_keep_size": "0", "min_wal_size": "32MB", "max_wal_size": "48MB"},
    },
}
SEGMENTS = 8


def test_wal_that_fills_the_volume_because_no_archive_takes_it_is_saved_and_removed_while_clients_write(
    tmp_path: Path,
) -> None:
    with Lab.up(volume_size="400Mi", time_scale=0.3) as lab:
        lab.client.call("PATCH", lab.cluster_path, {"spec": SPEC})
        lab.wait(lambda: lab.psql("pg-1", "SHOW wal_keep_size") == "0", 30)
        for _ in range(SEGMENTS):
            lab.psql("pg-1", "SELECT pg_logical_emit_message(false, 'lab', 'x'); SELECT pg_switch_wal()")
            lab.psql("pg-1", "CHECKPOINT")
        lab.fill("pg-1", 4_000_000)
        before, hasteward, writer = picture(lab), tool(lab, tmp_path), Writer(lab)
        with writer.at_work():
            refused, answer = hasteward("repair", *CLUSTER)
            assert (refused, answer["errors"][0]["code"]) == (21, "gate.yes")
            code, answer = hasteward("repair", *CLUSTER, "--yes")

        assert code == 0, answer["said"]
        assert [(one["member"], one["remediation"]) for one in answer["data"]["treated"]] == [
            ("pg-1", "relief")
        ]
        assert "hasteward backup -e cnpg -c pg -n db --method native" in answer["said"]
        everything_is_well(lab, writer.acknowledged)
        assert picture(lab) == before
        (saved,) = [
            one
            for one in hasteward("get", "backups")[1]["data"]["backups"]
            if one["path"] == "db/pg/1-wal.tar" and one["proven"]
        ]
        path = tmp_path / "wal.tar"
        raw = ("-i", "1", "--raw", "--snapshot", saved["id"], "-o", str(path))
        done = hasteward.hasteward("export", *CLUSTER, *raw)
        assert done.returncode == 0, done.stderr
        with tarfile.open(path) as archive:
            assert len(archive.getnames()) >= SEGMENTS - 2


@pytest.mark.long
def test_a_primary_whose_fence_was_removed_while_it_was_full_serves_after_its_relief(tmp_path: Path) -> None:
    """Undoing a relief removes the fence; the instance manager then never starts the server."""
    with Lab.up(volume_size="400Mi", time_scale=0.3) as lab:
        for _ in range(SEGMENTS):
            lab.psql("pg-1", "SELECT pg_logical_emit_message(false, 'lab', 'x'); SELECT pg_switch_wal()")
        lab.psql("pg-1", "CREATE TABLE acknowledged AS SELECT 1 AS n")
        hasteward = tool(lab, tmp_path, "repair")
        lab.fence("pg-1")
        lab.wait(lambda: not any("postgres" in line for line in lab.processes("pg-1")), 60)
        lab.fill("pg-1", 4_000_000)
        lab.unfence("pg-1")

        code, answer = hasteward("repair", *CLUSTER, "--yes")

        assert code == 0, answer["said"]
        everything_is_well(lab, [1])
        assert not unused(lab) & {"create persistentvolumeclaims", "delete persistentvolumeclaims"}


@pytest.mark.long
def test_the_printed_commands_end_the_freeze_that_a_full_replica_causes(tmp_path: Path) -> None:
    """The operator resizes no volume while a server has stopped for lack of space."""
    scenario = next(one for one in load.all_scenarios() if one.name == "full-replica-freezes-the-operator")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        hasteward = tool(lab, tmp_path)
        found = hasteward("triage", *CLUSTER, "--deep")[1]["data"]["diagnoses"]
        (full,) = [one for one in found if one["id"] == "cnpg-disk-full"]

        environment = os.environ | {"KUBECONFIG": str(lab.kubeconfig)}
        for command in full["remedy"].splitlines():
            subprocess.run(["sh", "-c", command], env=environment, check=True)

        lab.wait(lambda: hasteward("triage", *CLUSTER)[0] == 0, 120)


def test_the_slot_of_an_absent_replica_is_given_up_by_a_run_that_is_killed_and_finished(
    tmp_path: Path,
) -> None:
    scenario = next(one for one in load.all_scenarios() if one.name == "primary-stopped-by-slot")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        lab.client.call(
            "PATCH", "/apis/storage.k8s.io/v1/storageclasses/lab", {"allowVolumeExpansion": False}
        )
        lab.operator_up()
        hasteward = tool(lab, tmp_path)
        (refusal,) = hasteward("repair", *CLUSTER)[1]["errors"]
        assert (refusal["code"], "kubectl" in refusal["hint"]) == ("gate.retained", False), refusal
        chosen = (*refusal["hint"].partition(": hasteward ")[2].split(), "--yes")

        code, lines = kill_at(hasteward, chosen, of("drop the copies"))
        assert code == -9, lines
        code, answer = hasteward("repair", *CLUSTER, "--yes")

        assert code == 0, answer["said"]
        treated = [(one["member"], one["remediation"]) for one in answer["data"]["treated"]]
        assert treated == [("pg-3", "reseed")]
        everything_is_well(lab, [1])


@pytest.mark.long
def test_a_replica_without_a_node_is_given_up_unread_but_not_overwritten(tmp_path: Path) -> None:
    scenario = next(one for one in load.all_scenarios() if one.name == "primary-stopped-by-slot")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        for name in ("pg-3", "hasteward-pg-3"):
            lab.add_fault("unschedulable", name=name)
        lab.client.call("DELETE", "/api/v1/namespaces/db/pods/pg-3")
        lab.operator_up()
        hasteward, chosen = tool(lab, tmp_path), ("repair", *CLUSTER, "-i", "3", "--force", "--yes")

        code, answer = hasteward(*chosen)

        assert code == 20, answer["said"]
        assert answer["data"]["before"]["authority"] == "undeterminable"
        assert lab.psql("pg-1", "INSERT INTO acknowledged VALUES (2) RETURNING n").startswith("2")
        lab.wait(lambda: lab.psql("pg-2", "SELECT sum(n) FROM acknowledged") == "3", 60)
        assert hasteward(*chosen)[1]["errors"][0]["code"] == "gate.undeterminable"
