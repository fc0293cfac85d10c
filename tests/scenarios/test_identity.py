# ruff: noqa: S608 - statements of a test
"""A cluster that is recreated under its old name can be restored from the old backup, with a notice."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def postgres(lab: Lab, sql: str) -> str:
    return lab.psql(lab.primary, sql, "app")


def mariadb(lab: Lab, sql: str) -> str:
    script = "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -uroot -NB"
    done = lab.exec(lab.pods[0], ["sh", "-c", script], sql.encode())
    assert done.returncode == 0, done.stderr
    return done.stdout.decode().strip()


@pytest.mark.parametrize(
    ("engine", "part", "ask", "fill"),
    [
        ("cnpg", "postgres", postgres, "CREATE TABLE t AS SELECT 'old' AS whose"),
        ("galera", "mariadb", mariadb, "CREATE DATABASE app; CREATE TABLE app.t AS SELECT 'old' AS whose"),
    ],
)
def test_a_cluster_made_anew_gets_the_backup_of_the_lost_one(
    engine: str, part: str, ask: Callable[[Lab, str], str], fill: str, tmp_path: Path
) -> None:
    with Lab.up(part=part, members=1) as lost, Hasteward.on(lost, tmp_path) as hasteward:
        hasteward("init")
        name = lost.pods[0].rpartition("-")[0]
        where = ("-e", engine, "-c", name, "-n", "db")
        ask(lost, fill)
        hasteward.json("backup", *where)
        (kept,) = hasteward.json("get", "backups")["backups"]
        assert len(kept["identity"]) == 2
        environment = hasteward.environment
    with Lab.up(part=part, members=1) as anew, Hasteward(tmp_path, environment) as hasteward:
        environment["KUBECONFIG"] = str(anew.kubeconfig)

        answer = hasteward.answer("restore", *where, "--yes")

        assert "snapshot.other_cluster" in {one["code"] for one in answer["warnings"]}
        table = "t" if engine == "cnpg" else "app.t"
        assert ask(anew, f"SELECT whose FROM {table}") == "old"
        # The cluster now holds data, and only the local state records where it came from.
        hasteward.json("restore", *where, "--yes")
        refused = hasteward.answer(
            "restore", *where, "--yes", status=21, XDG_STATE_HOME=str(tmp_path / "none")
        )
        assert refused["errors"][0]["code"] == "snapshot.other_cluster"
        hasteward.json("backup", *where)
        ask(anew, f"UPDATE {table} SET whose = 'new'")
        assert hasteward.answer("restore", *where, "--yes")["warnings"] == []
        assert ask(anew, f"SELECT whose FROM {table}") == "old"
