"""A restore drill of a Galera cluster, on a single MariaDB server from its image."""

from __future__ import annotations

from pathlib import Path

import pytest
from drills import Drills

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def test_a_galera_cluster_is_verified_in_a_pod(tmp_path: Path) -> None:
    with Lab.up(part="mariadb", volume_size="512Mi") as lab:
        lab.mariadb(
            "db-0",
            "CREATE DATABASE shop; CREATE TABLE shop.t (n INT PRIMARY KEY); INSERT INTO shop.t VALUES (1)",
        )
        drills = Drills(lab, tmp_path, "-e", "galera", "-c", "db", "-n", "db").saved()

        data = drills.verify()["data"]

        assert (data["verdict"], data["differences"]) == ("verified", [])


def test_a_snapshot_of_the_go_program_is_restored_by_the_command_of_its_readme(tmp_path: Path) -> None:
    with Lab.up(part="mariadb", volume_size="512Mi") as lab:
        lab.mariadb("db-0", "CREATE DATABASE shop; CREATE TABLE shop.t (n INT PRIMARY KEY) SELECT 1 AS n")
        drills = Drills(lab, tmp_path, "-e", "galera", "-c", "db", "-n", "db")
        cheap_repository(tmp_path / "repository", "x")
        options = "-u root --all-databases --single-transaction --routines --triggers --events"
        dump = lab.exec("db-0", ["sh", "-c", f'MYSQL_PWD="$MARIADB_ROOT_PASSWORD" mariadb-dump {options}'])
        tags = ("engine=galera", "cluster=db", "namespace=db", "type=backup")
        snapshot = drills.saved_by_go(dump.stdout.decode(), "db/db/mysqldump.sql", *tags)
        lab.mariadb("db-0", "DELETE FROM shop.t")

        drills.hasteward("restore", *drills.where, "--snapshot", snapshot, "--yes")

        assert lab.mariadb("db-1", "SET wsrep_sync_wait = 1; SELECT * FROM shop.t") == "1"
