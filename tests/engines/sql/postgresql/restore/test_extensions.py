"""Extensions that depend on their database's name, which differs while a restore loads it."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_kit import Postgres

pytestmark = pytest.mark.servers

#: Stubs with the relevant behaviour of two common extensions: pg_cron and the PostGIS geocoder.
PECULIAR = {
    "pg_cron": """
DO $$ BEGIN
  IF current_database() NOT IN (current_setting('cron.database_name'), 'contrib_regression') THEN
    RAISE EXCEPTION 'can only create extension in database %', current_setting('cron.database_name');
  END IF;
END $$;
CREATE SCHEMA cron; CREATE TABLE cron.job (jobid bigserial PRIMARY KEY, command text, username text,
  database text DEFAULT current_database(), active boolean DEFAULT true);
SELECT pg_catalog.pg_extension_config_dump('cron.job', '');
SELECT pg_catalog.pg_extension_config_dump('cron.job_jobid_seq', '');
""",
    "guide": """
CREATE SCHEMA guide;
SELECT set_config('search_path', 'guide, ' || reset_val, false) FROM pg_settings WHERE name = 'search_path';
CREATE FUNCTION sounds(citext) RETURNS citext LANGUAGE sql IMMUTABLE AS 'SELECT $1';
""",
}
CONTENT = """
CREATE ROLE app LOGIN; CREATE DATABASE app OWNER app STRATEGY file_copy;
\\connect app
CREATE EXTENSION pg_cron; CREATE EXTENSION citext; CREATE EXTENSION guide;
INSERT INTO cron.job (command, username) VALUES ('DELETE FROM t', 'app');
CREATE INDEX ON cron.job (username);  -- no dump holds an index that was added to a table of an extension
CREATE TABLE public.t AS SELECT guide.sounds('a') AS v; ALTER TABLE public.t OWNER TO app;
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    """A private copy of the local PostgreSQL with two extra extensions."""
    debian = postgres_kit.debian()
    if debian is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    major, root = debian.parent.name, Path(tempfile.mkdtemp(prefix="hsx-", dir="/tmp"))
    root.chmod(0o755)
    # PostgreSQL locates its other files relative to its binaries.
    programs, share = root / "lib/postgresql" / major / "bin", root / "share/postgresql" / major
    for there, here, how in (
        (debian, programs, "-r"),
        (debian.parent / "lib", programs.parent / "lib", "-rs"),
        (Path("/usr/share/postgresql") / major, share, "-rs"),
    ):
        here.parent.mkdir(parents=True, exist_ok=True)
        subprocess.run(["cp", how, str(there), str(here)], check=True)
    for name, script in PECULIAR.items():
        for file in (share / "extension").glob(f"{name}[.-]*"):
            file.unlink()
        control = "default_version = '1'\nrelocatable = false\nschema = pg_catalog\n"
        control += "requires = 'citext'\n" if "citext" in script else ""
        (share / "extension" / f"{name}.control").write_text(control)
        (share / "extension" / f"{name}--1.sql").write_text(script)
    made = Postgres(programs, settings="-c cron.database_name=app")
    yield made
    made.stop()
    shutil.rmtree(root)


@pytest.mark.long
@pytest.mark.parametrize(
    ("live", "as_superuser"),
    [(True, False), (False, True)],
    ids=["beside the live one", "under its own name"],
)
def test_an_extension_that_looks_at_its_database_comes_back(
    server: Postgres, keep: Any, live: bool, as_superuser: bool
) -> None:
    server.psql(CONTENT)
    keeper, before = keep(server), server.content("app")
    jobs = server.psql("TABLE cron.job", "app")
    keeper.backup()
    server.psql("DELETE FROM cron.job; DROP TABLE t", "app")
    if not live:
        server.psql("DROP DATABASE app")

    (line,) = keeper.restore(as_superuser=as_superuser, keep_old=False).outcome.switched_off

    assert "preload pg_cron" in line  # the stub has no scheduler
    assert server.content("app") == before
    assert server.psql("TABLE cron.job", "app") == jobs
    server.wipe()


def test_the_jobs_of_a_copy_arrive_switched_off(server: Postgres, keep: Any) -> None:
    server.psql(CONTENT)
    server.psql("INSERT INTO cron.job (command, active) VALUES ('VACUUM', false)", "app")
    keeper, jobs = keep(server), "SELECT database, active FROM cron.job ORDER BY jobid"
    keeper.backup()

    (line,) = keeper.restore("app", rename="copy").outcome.switched_off

    assert (server.psql(jobs, "app"), server.psql(jobs, "copy")) == ("app|t\napp|f", "copy|f\ncopy|f")
    server.psql(line.partition(": ")[2], "copy")
    assert server.psql(jobs, "copy") == "copy|t\ncopy|f"
    server.wipe()
