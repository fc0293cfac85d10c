"""CloudNativePG and a bare PostgreSQL restore each other's backups."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.pod_kit import SECRET, PostgresPod, answers

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
CNPG = ("-e", "cnpg", "-n", "db", "-c", "pg")
PASSWORDS = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname IN ('postgres', 'shop') ORDER BY 1"


def test_data_goes_both_ways_and_each_side_keeps_its_passwords(tmp_path: Path) -> None:
    with Lab.up(members=1, volume_size="512Mi") as lab:
        login = {"password": base64.b64encode(standalone_kit.PASSWORD.encode()).decode()}
        lab.client.call(
            "POST", "/api/v1/namespaces/db/secrets", {"metadata": {"name": SECRET}, "data": login}
        )
        lab.client.call("POST", "/api/v1/namespaces/db/pods", dict(PostgresPod.manifest))
        lab.wait(lambda: answers(lab, PostgresPod.pod, PostgresPod.knock), 300)
        bare, hasteward = PostgresPod(lab), Hasteward.on(lab, tmp_path)
        cheap_repository(hasteward.repository)
        lab.psql("pg-1", "CREATE ROLE shop LOGIN PASSWORD 'production'")
        lab.psql("pg-1", "CREATE DATABASE shop OWNER shop")
        lab.psql("pg-1", "SET ROLE shop; CREATE TABLE t AS SELECT generate_series(1, 3) AS n", "shop")
        bare.sql("CREATE ROLE shop LOGIN PASSWORD 'staging'")
        passwords = lab.psql("pg-1", PASSWORDS), bare.sql(PASSWORDS)

        hasteward.json("backup", *CNPG)
        there = hasteward.json("restore", *bare.where, "--from-cluster", "cnpg/db/pg", "--yes")
        bare.sql("INSERT INTO t VALUES (4)", "shop")
        hasteward.json("backup", *bare.where)
        back = ("--from-cluster", "standalone/db/shop", "--database", "shop", "--as", "tried")
        hasteward.json("restore", *CNPG, *back)

        assert any("cnpg/db/pg" in one and "into standalone/db/shop" in one for one in there["plan"]["notes"])
        assert [lab.psql("pg-1", "SELECT sum(n) FROM t", one) for one in ("shop", "tried")] == ["6", "10"]
        assert (lab.psql("pg-1", PASSWORDS), bare.sql(PASSWORDS)) == passwords
