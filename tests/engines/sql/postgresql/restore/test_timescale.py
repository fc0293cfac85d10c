"""A real TimescaleDB, whose tables are described by rows of its own catalog. Fetched, never committed."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop, summary
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, drill

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(1), pytest.mark.timeout(1800)]

CONTENT = """
CREATE ROLE meter LOGIN; CREATE DATABASE meter OWNER meter;
\\connect meter
CREATE SCHEMA ts; GRANT USAGE ON SCHEMA ts TO PUBLIC; CREATE EXTENSION timescaledb SCHEMA ts;
SET ROLE meter;
CREATE TABLE units (name varchar(9) PRIMARY KEY CHECK (name IN ('kWh', 'm3')));
INSERT INTO units VALUES ('m3');
CREATE TABLE readings (at timestamptz, meter int, unit varchar(9) REFERENCES units, PRIMARY KEY (meter, at));
SELECT ts.create_hypertable('readings', 'at', 'meter', 2);
CREATE INDEX ON readings (unit); GRANT SELECT ON readings TO PUBLIC;
INSERT INTO readings SELECT timestamptz '2025-01-01' + n * interval '1 day', n, 'm3'
  FROM generate_series(1, 20) n;
"""
LOOK = """
SELECT count(*) FROM readings; SHOW timescaledb.restoring;
SELECT hypertable_name, num_chunks, owner FROM timescaledb_information.hypertables;
"""
SCHEDULER = """
DO $$ BEGIN FOR i IN 1..600 LOOP
  PERFORM pg_stat_clear_snapshot();
  EXIT WHEN EXISTS (SELECT FROM pg_stat_activity WHERE datname = 'meter' AND backend_type ~ 'Scheduler');
  PERFORM pg_sleep(0.1);
END LOOP; END $$;
SELECT count(*) FROM pg_stat_activity WHERE datname = 'meter' AND backend_type ~ 'Scheduler';
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory(prefix="hst-", dir="/tmp") as folder:
        Path(folder).chmod(0o755)  # the servers have users of their own
        argv = [Path(__file__).parents[5] / "tools" / "fetch-timescaledb", folder]
        done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=900)
        if done.returncode:
            pytest.skip(f"TimescaleDB cannot be had: {done.stderr[-200:]}")
        settings = "-c shared_preload_libraries=timescaledb -c timescaledb.telemetry_level=off"
        made = Postgres(Path(folder, "usr/lib/postgresql/17/bin"), settings=settings)
        try:
            made.psql(CONTENT)
            yield made
        finally:
            made.stop()


@pytest.mark.parametrize("as_superuser", [False, True])
def test_a_hypertable_is_verified_and_comes_back_with_its_jobs_running(
    server: Postgres, keep: Any, as_superuser: bool
) -> None:
    keeper, before = keep(server), server.psql(LOOK, "meter")
    keeper.backup()
    server.psql("DELETE FROM readings", "meter")

    result = drill(keeper, programs=str(server.programs), as_superuser=as_superuser)
    keeper.restore(as_superuser=as_superuser, keep_old=False)

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())
    assert server.psql(LOOK, "meter") == before
    assert server.psql(SCHEDULER) == "1"
    new_chunk = "INSERT INTO readings VALUES ('2030-01-01', 1, 'm3') RETURNING meter"
    assert server.psql(f"BEGIN; SET ROLE meter; {new_chunk}; ROLLBACK", "meter") == "1"


def test_the_jobs_of_a_copy_are_not_scheduled(server: Postgres, keep: Any) -> None:
    # The edition that Debian has lacks add_job().
    jobs = "_timescaledb_config.bgw_job"
    columns = (
        "application_name, schedule_interval, max_runtime, max_retries, retry_period, proc_schema, proc_name"
    )
    values = "'retention', '1 day', '0', 0, '1 day', 'public', 'expire'"
    server.psql(f"INSERT INTO {jobs} ({columns}) VALUES ({values})", "meter")  # noqa: S608  constants
    keeper = keep(server)
    keeper.backup()
    server.psql(f"DELETE FROM {jobs} WHERE id >= 1000", "meter")  # noqa: S608  constants

    (line,) = keeper.restore("meter", rename="copy").outcome.switched_off

    assert line.startswith("jobs of TimescaleDB in copy: SELECT alter_job(")
    assert server.psql(f"SELECT scheduled FROM {jobs} WHERE id >= 1000", "copy") == "f"  # noqa: S608  constants
    server.psql("DROP DATABASE copy WITH (FORCE)")


def test_the_rows_of_chunks_return_through_their_hypertable(
    server: Postgres, keep: Any, tmp_path: Path
) -> None:
    shop = Shop(server, keep(server), tmp_path / "back.sql")
    shop.create(
        "CREATE TABLE m (at date PRIMARY KEY, v int); SELECT create_hypertable('m', 'at');"
        "INSERT INTO m VALUES ('2020-01-01', 1), ('2021-01-01', 2)",
        extensions="CREATE EXTENSION timescaledb",
    )
    backup = shop.backup()
    shop.sql("SELECT drop_chunks('m', date '2020-06-01'); UPDATE m SET v = 0")

    result = shop.compare(backup, changed=("m.v",))
    shop.apply()

    assert summary(result) == {"m": (1, 1, 0)}
    assert shop.sql("SELECT v FROM m ORDER BY at") == "1\n2"
