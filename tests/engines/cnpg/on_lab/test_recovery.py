"""Point-in-time recovery through the command line, on real servers with a real archive."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.postgres.archived import archive_folder, archived_lab, base_backup, switch_wal

from tests.console.support.running_console import kubectl
from tests.engines.cnpg.support.real_kit import CLUSTER, Tool, kill_at, tool

pytestmark = pytest.mark.servers

#: autovacuum would commit in between
SPEC = {"postgresql": {"parameters": {"track_commit_timestamp": "on", "autovacuum": "off"}}}
PASSWORDS = "SELECT rolname, rolpassword FROM pg_authid ORDER BY 1"


@pytest.fixture
def lab() -> Iterator[Lab]:
    with archived_lab(spec=SPEC, volume_size="2Gi") as made:
        fill(made)
        yield made


@pytest.fixture
def hasteward(lab: Lab, tmp_path: Path) -> Tool:
    return tool(lab, tmp_path)


def sql(lab: Lab, text: str) -> str:
    return lab.psql(lab.primary, text, "app")


def fill(lab: Lab) -> None:
    # a backup's end is known only to the second
    sql(lab, "SELECT pg_sleep(1)")
    sql(lab, "CREATE TABLE t (n serial PRIMARY KEY); ALTER TABLE t OWNER TO app")


def commit(lab: Lab) -> tuple[datetime, str]:
    """Add a row; the time of its commit, and a moment after it."""
    sql(lab, "INSERT INTO t SELECT count(*) + 1 FROM t")
    time, moment = sql(lab, "SELECT timestamp, now() FROM pg_last_committed_xact()").split("|")
    return datetime.fromisoformat(time), moment


def succeeds(hasteward: Tool, *argv: str) -> Any:
    status, answer = hasteward(*argv, *CLUSTER)
    assert status == 0, str(answer["errors"])
    return answer["data"]


def fails(hasteward: Tool, *argv: str) -> Any:
    status, answer = hasteward(*argv, *CLUSTER)
    assert status != 0, answer
    return answer["errors"][0]


def restored(hasteward: Tool, moment: str, *flags: str) -> datetime:
    data = succeeds(hasteward, "restore", "--at", moment, "--database", "app", *(flags or ["--yes"]))
    return datetime.fromisoformat(data["recovery"]["lastCommit"])


def scratch_objects(lab: Lab) -> list[str]:
    kinds = ("Cluster ", "Pod ", "PersistentVolumeClaim ", "Lease ")
    return [key for key in lab.objects() if "-recovery-" in key and key.startswith(kinds)]


def kept(hasteward: Tool) -> dict[str, str]:
    return {row["name"]: row["kind"] for row in succeeds(hasteward, "get", "kept")["kept"]}


def test_a_moment_is_restored_exactly_or_refused(lab: Lab, hasteward: Tool) -> None:
    time, moment = commit(lab)
    commit(lab)
    plan = succeeds(hasteward, "restore", "--at", moment, "--database", "app", "--dry-run")["plan"]

    assert restored(hasteward, moment, "--confirm", plan["token"]) == time
    assert sql(lab, "TABLE t") == "1"
    assert not list(archive_folder(lab).glob("wals/00000002*"))

    switch_wal(lab).unlink()
    error = fails(hasteward, "restore", "--at", commit(lab)[1], "--yes")
    assert (error["code"], sql(lab, "TABLE t"), scratch_objects(lab)) == ("recovery.not_reached", "1\n2", [])


@pytest.mark.long
def test_an_existing_table_goes_back_and_its_later_rows_are_kept(lab: Lab, hasteward: Tool) -> None:
    time, moment = commit(lab)
    commit(lab)

    assert restored(hasteward, moment, "--table", "t", "--force", "--yes") == time

    assert (sql(lab, "TABLE t"), list(kept(hasteward).values())) == ("1", ["replaced"])
    succeeds(hasteward, "undo", "--yes")
    succeeds(hasteward, "discard", "--yes")
    assert (sql(lab, "TABLE t"), kept(hasteward)) == ("1\n2", {})


def test_a_dropped_table_and_a_dropped_database_come_back(lab: Lab, hasteward: Tool) -> None:
    time, moment = commit(lab)
    sql(lab, "DROP TABLE t")
    assert restored(hasteward, moment, "--table", "public.t") == time

    time, moment = commit(lab)
    switch_wal(lab)
    lab.psql("pg-1", "DROP DATABASE app")
    assert restored(hasteward, moment) == time

    backup = base_backup(lab)
    moment = lab.psql("pg-1", "SELECT clock_timestamp() FROM pg_sleep(1)")
    lab.psql("pg-1", "DROP DATABASE app")
    assert restored(hasteward, moment) == datetime.fromisoformat(backup["stoppedAt"])
    assert (sql(lab, "TABLE t"), scratch_objects(lab)) == ("1\n2", [])


@pytest.mark.long
def test_a_kept_server_is_isolated_and_needs_no_primary(lab: Lab, hasteward: Tool, tmp_path: Path) -> None:
    sql(lab, "CREATE SUBSCRIPTION s CONNECTION 'host=/nowhere' PUBLICATION p WITH (connect = false)")
    sql(lab, "ALTER SUBSCRIPTION s ENABLE")
    passwords, moment = sql(lab, PASSWORDS), commit(lab)[1]
    commit(lab)
    switch_wal(lab)
    lab.stop("pg-1")

    name = succeeds(hasteward, "restore", "--at", moment, "--keep-server")["recovery"]["server"]

    workers = "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'logical|archiver'"
    assert lab.psql(f"{name}-1", f"TABLE t; {workers}; {PASSWORDS}", "app") == f"1\n0\n{passwords}"
    assert b"rejects connection" in lab.exec(f"{name}-1", ["psql", "-wh", "127.0.0.1", "app", "app"]).stderr
    (tmp_path / "repair").mkdir()
    assert fails(tool(lab, tmp_path / "repair", "repair"), "discard", "--yes")["code"] == "recovery.forbidden"
    assert kept(hasteward) == {name: "recovered"}
    succeeds(hasteward, "discard", name, "--yes")
    assert scratch_objects(lab) == []


@pytest.mark.long
def test_a_killed_run_is_cleaned_up_and_a_live_one_spared(lab: Lab, hasteward: Tool) -> None:
    argv = ("restore", *CLUSTER, "--at", commit(lab)[1], "--keep-server")
    hold = archive_folder(lab) / "hold"
    hold.touch()
    command = [sys.executable, "-m", "hasteward.cli.main", "verify", *CLUSTER, "--method", "native"]
    with subprocess.Popen(command, env=hasteward.environment) as verify:
        try:
            lab.wait(lambda: bool(kept(hasteward)), 90)
            kill_at(hasteward, argv, lambda line: "is Running" in line)
            assert list(kept(hasteward).values()) == ["leftover"] * 2
        finally:
            hold.unlink()
    assert verify.returncode == 0

    name = hasteward(*argv)[1]["data"]["recovery"]["server"]

    assert kept(hasteward) == {name: "recovered"}
    assert all(name in key for key in scratch_objects(lab))


def test_the_plugin_recovers_either_side_of_a_switchover(tmp_path: Path) -> None:
    spec = SPEC | {"walStorage": {"size": "2Gi"}}
    with archived_lab(plugin=True, members=2, spec=spec, volume_size="1Gi") as lab:
        hasteward = tool(lab, tmp_path)
        fill(lab)
        before = commit(lab)
        lab.promote("pg-2")
        lab.wait(lambda: lab.primary == "pg-2" and hasteward("triage", *CLUSTER)[0] == 0, 120)

        for (time, moment), rows in ((commit(lab), "1\n2"), (before, "1")):
            assert (restored(hasteward, moment), sql(lab, "TABLE t")) == (time, rows)

        # as if the archive had been begun after the switchover
        next(archive_folder(lab).glob("wals/00000002.history*")).unlink()
        sql(lab, "CHECKPOINT")
        base_backup(lab)
        sql(lab, "SELECT pg_sleep(1)")
        time, moment = commit(lab)
        commit(lab)
        assert (restored(hasteward, moment), sql(lab, "TABLE t")) == (time, "1\n2")


def test_what_can_be_known_is_refused_in_the_plan(lab: Lab, hasteward: Tool, tmp_path: Path) -> None:
    argv = ("restore", "--dry-run", "--at", commit(lab)[1])
    (tmp_path / "repair").mkdir()
    repairer = tool(lab, tmp_path / "repair", "repair")

    assert fails(repairer, *argv)["code"] == "recovery.forbidden"
    assert succeeds(repairer, "triage")["recovery"].startswith("point-in-time recovery from ")
    assert kept(repairer) == {}
    assert fails(hasteward, *argv[:-1], "1 hour ago")["code"] == "recovery.outside_window"
    assert fails(hasteward, *argv, "--scratch-setting", "port=1")["code"] == "recovery.not_admitted"
    lab.exec(
        "pg-1",
        [
            "sh",
            "-c",
            'chmod u+w "$PGDATA"/*.auto.conf; echo archive_mode=on >>"$PGDATA/postgresql.auto.conf"',
        ],
    )
    assert fails(hasteward, *argv)["code"] == "recovery.not_isolated"


def test_status_counts_only_the_archived_commits(lab: Lab, hasteward: Tool) -> None:
    def survives_until() -> datetime:
        (row,) = hasteward("get", "status", "-n", lab.namespace)[1]["data"]["clusters"]
        assert row["possibleLoss"]["place"] == "the archive in barmanObjectStore"
        return datetime.fromisoformat(row["possibleLoss"]["since"])

    switch_wal(lab)
    first, _ = commit(lab)
    sql(lab, "SELECT pg_sleep(2)")
    last, _ = commit(lab)
    assert abs((survives_until() - first).total_seconds()) < 0.001

    sql(lab, "SELECT pg_sleep(1)")
    switch_wal(lab)
    assert survives_until() > last


@pytest.mark.long
def test_status_reports_a_removed_archive_if_it_was_asked_for(lab: Lab, hasteward: Tool) -> None:
    def status(**annotations: str) -> tuple[list[str], list[str]]:
        """The codes of the reasons and of the notes, after the Cluster has got these annotations."""
        pairs = [f"{name}={value}" for name, value in annotations.items()]
        if pairs:
            kubectl(lab, "annotate", "cluster.postgresql.cnpg.io", "pg", "-n", lab.namespace, *pairs)
        data = hasteward("get", "status", "-n", lab.namespace)[1]["data"]
        return [reason["code"] for reason in data["reasons"]], [note["code"] for note in data["notes"]]

    assert status() == ([], [])
    assert status(**{"cnpg.io/skipWalArchiving": "enabled"}) == ([], ["recovery.off"])
    assert status(**{"clinic.hasteward.prplanit.com/point-in-time": "true"}) == (["recovery.lost"], [])


@pytest.mark.long
@pytest.mark.parametrize("level", ["1.31", "1.30"])
def test_the_plugins_pod_outlives_the_dump_and_its_failure_is_read(level: str, tmp_path: Path) -> None:
    with archived_lab(plugin=True, level=level, spec=SPEC, volume_size="1Gi") as lab:
        hasteward = tool(lab, tmp_path)
        fill(lab)
        time, moment = commit(lab)
        commit(lab)
        assert (restored(hasteward, moment), sql(lab, "TABLE t")) == (time, "1")

        switch_wal(lab).unlink()
        error = fails(hasteward, "restore", "--at", commit(lab)[1], "--yes")
        assert (error["code"], scratch_objects(lab)) == ("recovery.not_reached", [])


@pytest.mark.long
def test_the_plan_shows_an_unknown_database_and_a_small_quota(lab: Lab, hasteward: Tool) -> None:
    lab.psql("pg-1", "CREATE DATABASE gone")
    backup = succeeds(hasteward, "backup")["snapshot"][:8]
    argv = ("restore", "--dry-run", "--at", commit(lab)[1], "--database")
    lab.psql("pg-1", "DROP DATABASE gone")

    assert f"backup {backup} has it" in str(succeeds(hasteward, *argv, "gone")["plan"]["notes"])
    assert "database apq is unknown" in str(succeeds(hasteward, *argv, "apq")["plan"]["notes"])
    assert "--snapshot" not in fails(hasteward, *argv, "app", "--table", "public.t")["hint"]

    quota = {"metadata": {"name": "team"}, "spec": {"hard": {"pods": "1", "requests.storage": "3Gi"}}}
    lab.client.call("POST", f"/api/v1/namespaces/{lab.namespace}/resourcequotas", quota)
    error = fails(hasteward, *argv, "app")
    assert (error["code"], backup in error["hint"]) == ("recovery.not_admitted", True)
    assert "--snapshot" not in fails(hasteward, *argv, "apq")["hint"]
    subprocess.run(shlex.split(error["hint"].splitlines()[0]), env=hasteward.environment, check=True)
    succeeds(hasteward, *argv, "app")


@pytest.mark.long
def test_a_failing_archive_names_a_time_that_can_be_restored(lab: Lab, hasteward: Tool) -> None:
    def plan_while_archiver_retries(moment: str) -> Any:
        with ThreadPoolExecutor() as pool:
            run = pool.submit(lambda: hasteward("restore", *CLUSTER, "--dry-run", "--at", moment))
            while not run.done():
                sql(lab, "SELECT pg_reload_conf(), pg_sleep(1)")
            return run.result()[1]

    time, _ = commit(lab)
    commit(lab)
    switch_wal(lab)
    late = commit(lab)[1]
    obstacle = archive_folder(lab) / "wals" / sql(lab, "SELECT pg_walfile_name(pg_current_wal_lsn())")
    obstacle.mkdir()
    sql(lab, "SELECT pg_switch_wal()")
    lab.wait(
        lambda: sql(lab, "SELECT last_failed_time > last_archived_time FROM pg_stat_archiver") == "t", 60
    )

    (error,) = plan_while_archiver_retries(late)["errors"]

    assert error["code"] == "recovery.archiver"
    reachable = error["hint"].split("'")[1]
    assert reachable in str(plan_while_archiver_retries(reachable)["data"]["plan"]["notes"])
    assert restored(hasteward, reachable, "--as", "past") == time
    obstacle.rmdir()
    assert plan_while_archiver_retries(late)["errors"] == []


@pytest.mark.long
def test_the_rows_of_a_moment_are_compared_with_the_live_ones(lab: Lab, hasteward: Tool) -> None:
    _, moment = commit(lab)
    sql(lab, "DELETE FROM t; INSERT INTO t VALUES (8), (9)")

    (database,) = succeeds(hasteward, "diff", "--rows", "--at", moment, "--database", "app")["databases"]

    counts = database["tables"][0]["counts"]
    assert (counts["missing"], counts["new"]) == (1, 2)
    assert (sql(lab, "TABLE t"), scratch_objects(lab)) == ("8\n9", [])
