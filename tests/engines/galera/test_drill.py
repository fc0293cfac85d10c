"""A restore drill of a Galera cluster, on a single MariaDB server from its image."""

from __future__ import annotations

from pathlib import Path

import pytest
from drills import Drills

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
