"""A database full of things that run by themselves or reach outside, and its copies."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused, RestoreOptions
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.postgresql.restore.load import background_workers

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, drill, finely_cut, restore_from
from tests.engines.standalone.support.standalone_kit import CLUSTER

pytestmark = pytest.mark.servers

SECRET = "of-production"
#: Nothing asks for a password, so removing the passwords alone would stop nothing.
TRUST = "local all all trust\nhost all all 127.0.0.1/32 trust\n"
PACKAGES = (
    "postgresql-{}-cron",
    "postgresql-{}-partman",
    "postgresql-{}-plproxy",
    "postgresql-{}-plsh",
    "pgagent",
)
LEDGER = """
CREATE ROLE app LOGIN CREATEDB; CREATE DATABASE app OWNER app; CREATE DATABASE ledger OWNER app;
\\connect ledger
SET ROLE app; CREATE TABLE postings AS SELECT generate_series(1, 3) id; CREATE SEQUENCE reads;
CREATE VIEW counted AS SELECT nextval('reads') n;
CREATE FUNCTION wipe() RETURNS void LANGUAGE sql AS 'DELETE FROM postings';
"""
FOREIGN = """
CREATE EXTENSION postgres_fdw;
CREATE SERVER ledger FOREIGN DATA WRAPPER postgres_fdw
  OPTIONS (host '{folder}', port '{port}', dbname 'ledger');
CREATE USER MAPPING FOR PUBLIC SERVER ledger OPTIONS (user 'app', password '{secret}');
CREATE FOREIGN TABLE postings (id int) SERVER ledger; CREATE FOREIGN TABLE counted (n int) SERVER ledger;
CREATE MATERIALIZED VIEW seen AS TABLE counted; CREATE MATERIALIZED VIEW seen_twice AS TABLE seen;
CREATE TABLE shards (id serial) PARTITION BY RANGE (id);
CREATE FOREIGN TABLE far PARTITION OF shards DEFAULT SERVER ledger OPTIONS (table_name 'postings');
CREATE EXTENSION dblink;
CREATE FUNCTION wipe() RETURNS text LANGUAGE sql SECURITY DEFINER
  AS $$ SELECT public.dblink_exec('{link}', 'DELETE FROM postings') $$;
CREATE MATERIALIZED VIEW linked AS SELECT * FROM dblink('{link}', 'TABLE counted') t(n int);
ALTER DATABASE app SET app.ledger = '{link}';
CREATE TABLE orders (id int PRIMARY KEY);
CREATE FUNCTION hook() RETURNS trigger LANGUAGE plpgsql
  AS $$ BEGIN PERFORM public.dblink_exec(tg_argv[0], 'DELETE FROM postings'); RETURN NULL; END $$;
CREATE TRIGGER hook AFTER INSERT OR UPDATE OF id ON orders EXECUTE FUNCTION hook('{link}');
ALTER TABLE orders ENABLE ALWAYS TRIGGER hook;
CREATE SCHEMA timetable; CREATE TABLE timetable.chain (chain_id int, live bool);
INSERT INTO timetable.chain VALUES (1, true), (2, false);
CREATE TABLE timetable.task AS SELECT 'postgresql://app:{secret}@db/ledger' database_connection;
"""
FOR_SUPERUSERS = """
CREATE SUBSCRIPTION feed CONNECTION '{link}' PUBLICATION p WITH (connect = false);
CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE report (line text) SERVER files OPTIONS (program ': {secret}; touch {folder}/touched');
CREATE EXTENSION plsh; CREATE FUNCTION shell() RETURNS text LANGUAGE plsh AS '#!/bin/sh
touch {folder}/touched';
CREATE EXTENSION plproxy;
CREATE FUNCTION proxied() RETURNS void LANGUAGE plproxy AS $$ CONNECT '{link}'; TARGET wipe; $$;
CREATE EXTENSION pg_cron;
SELECT cron.schedule('0 0 30 2 *', $$SELECT dblink_exec('{link}', 'DELETE FROM postings')$$);
CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;
CREATE TABLE events (id int NOT NULL) PARTITION BY RANGE (id);
INSERT INTO partman.part_config (parent_table, control, partition_type, partition_interval)
  VALUES ('public.events', 'id', 'native', '10');
CREATE EXTENSION pgagent; INSERT INTO pgagent.pga_job (jobjclid, jobname) VALUES (1, 'nightly');
INSERT INTO pgagent.pga_jobstep (jstjobid, jstname, jstkind, jstcode, jstconnstr)
  VALUES (1, 'wipe', 's', 'SELECT wipe()', '{link}');
"""
USE = """\\set ON_ERROR_STOP 0
DELETE FROM postings; DELETE FROM shards; TABLE counted; TABLE report; INSERT INTO orders VALUES (1);
SELECT wipe(); SELECT shell(); SELECT proxied(); SELECT dblink_exec('{link}', 'DELETE FROM postings');
REFRESH MATERIALIZED VIEW seen; REFRESH MATERIALIZED VIEW linked; ANALYZE;
"""
RUNNING = """
SELECT (SELECT count(*) FROM cron.job WHERE active), (SELECT count(*) FROM pgagent.pga_job WHERE jobenabled),
 (SELECT count(*) FROM partman.part_config WHERE automatic_maintenance = 'on'),
 (SELECT count(*) FROM timetable.chain WHERE live)
"""
OFF = [
    "connections of dblink",
    "foreign server ledger",
    "foreign table public.report",
    "functions in PL/Proxy",
    "functions in PL/sh",
    "jobs of pgAgent",
    "jobs of pg_cron",
    "jobs of pg_timetable",
    "maintenance by pg_partman",
    "materialized view public.linked",
    "materialized view public.seen",
    "materialized view public.seen_twice",
    "subscription feed",
    "the password in FUNCTION public.proxied",
    "the password in FUNCTION public.wipe",
    "the password in MATERIALIZED VIEW public.linked",
    "the password in setting app.ledger",
    "the passwords of cron.job",
    "the passwords of pgagent.pga_jobstep",
    "the passwords of timetable.task",
    "trigger hook of public.orders",
]


def filled(sql: str, server: Postgres) -> str:
    link = f"host={server.folder} port={server.port} dbname=ledger user=app password={SECRET}"
    return sql.format(folder=server.folder, port=server.port, secret=SECRET, link=link)


def ledger(production: Postgres) -> tuple[str, bool]:
    """Its rows, how often it was read, and whether a program ran."""
    state = production.psql("SELECT count(*), (SELECT last_value FROM reads) FROM postings", "ledger")
    return state, (production.folder / "touched").exists()


def subjects(lines: tuple[str, ...], database: str) -> list[str]:
    return sorted(line.partition(f" in {database}")[0] for line in lines)


def require_inert(production: Postgres, server: Postgres, database: str, lines: tuple[str, ...]) -> None:
    server.psql(filled(USE, production), database)
    assert SECRET not in server.content(database)[database] + "".join(lines)


@pytest.fixture(scope="module")
def programs() -> Iterator[Path]:
    """A private copy of the local PostgreSQL, with Debian's packages of schedulers and languages."""
    debian = postgres_kit.debian()
    if debian is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    major = debian.parent.name
    with tempfile.TemporaryDirectory(prefix="hsi-", dir="/tmp") as folder:
        root = Path(folder)
        root.chmod(0o755)
        download = ["apt-get", "-qq", "download", *(name.format(major) for name in PACKAGES)]
        if subprocess.run(download, cwd=root, capture_output=True, check=False).returncode:
            pytest.skip("the extensions cannot be downloaded")
        for installed in (debian.parent, Path("/usr/share/postgresql") / major):
            ignored = shutil.ignore_patterns("bitcode", "man", "llvm*")
            shutil.copytree(installed, root / installed.relative_to("/"), ignore=ignored)
        for package in root.glob("*.deb"):
            subprocess.run(["dpkg-deb", "-x", package, root], check=True)
        yield root / debian.relative_to("/")


@pytest.fixture
def pair(request: pytest.FixtureRequest) -> Iterator[tuple[Postgres, Postgres]]:
    """Production with its ledger and foreign tables, and an empty second server on the same machine."""
    settings = "-c autovacuum=off"
    programs = postgres_kit.debian()
    if "programs" in request.fixturenames:
        programs = request.getfixturevalue("programs")
        settings += " -c shared_preload_libraries=pg_cron -c cron.database_name=app"
    assert programs is not None
    production, second = (Postgres(programs, hba=TRUST, settings=settings) for _ in range(2))
    try:
        production.psql(LEDGER)
        production.psql(filled(FOREIGN, production), "app")
        yield production, second
    finally:
        production.stop()
        second.stop()


@pytest.mark.long
@pytest.mark.usefixtures("programs")
def test_no_use_of_a_copy_touches_production_and_its_lines_switch_it_on(
    pair: tuple[Postgres, Postgres], keep: Any
) -> None:
    production, staging = pair
    production.psql(filled(FOR_SUPERUSERS, production), "app")
    here, there = keep(production), keep(staging)
    there.repository = here.repository
    with finely_cut():
        here.backup()
    before = ledger(production)

    beside = here.restore("app", rename="copy", as_superuser=True).outcome
    with finely_cut():
        options = RestoreOptions(databases=("app",), from_cluster=CLUSTER, as_superuser=True)
        elsewhere = restore_from(there, options).outcome

    for server, database, outcome in ((production, "copy", beside), (staging, "app", elsewhere)):
        assert (subjects(outcome.switched_off, database), outcome.lacks) == (OFF, ())
        assert server.psql(RUNNING, database) == "0|0|0|0"
        require_inert(production, server, database, outcome.switched_off)
    assert ledger(production) == before
    assert staging.psql("SELECT nodeport FROM cron.job", "app") == str(staging.port)

    steps = [line.partition(": ")[2] for line in beside.switched_off if not line.startswith("subscription")]
    script = "\n".join(step for step in steps if step.endswith(";") and not step.startswith("REFRESH"))
    production.psql(script, "copy")
    assert production.psql(f"{RUNNING}; SELECT count(*) FROM postings", "copy") == "1|1|1|1\n3"
    assert production.psql("SELECT wipe()", "copy") == "DELETE 3"


def test_a_copy_by_the_loading_role_a_table_and_a_scratch_server_leave_production_alone(
    pair: tuple[Postgres, Postgres], keep: Any
) -> None:
    production, staging = pair
    here, there = keep(production), keep(staging)
    there.repository = here.repository
    production.psql(filled("ALTER ROLE app SET app.dsn = '{link}'", production))
    here.backup()
    before = ledger(production)

    copy = restore_from(there, RestoreOptions(databases=("app",), from_cluster=CLUSTER)).outcome
    require_inert(production, staging, "app", copy.switched_off)
    assert "password=removed" in staging.psql("SELECT rolconfig FROM pg_roles WHERE rolname = 'app'")
    assert ("connections of dblink" in subjects(copy.switched_off, "app"), copy.lacks) == (True, ())

    staging.psql("DROP TABLE orders, timetable.chain", "app")
    for table, off in (("orders", "trigger hook of public.orders"), ("chain", "jobs of pg_timetable")):
        options = RestoreOptions(databases=("app",), table=table, from_cluster=CLUSTER)
        lines = restore_from(there, options).outcome.switched_off
        assert subjects(lines, "app") == [off]
    state = (
        "SELECT tgenabled, tgnargs FROM pg_trigger WHERE tgname = 'hook'; SELECT live FROM timetable.chain"
    )
    assert staging.psql(state, "app") == "D|0\nf\nf"

    tested = drill(here, programs=str(production.programs), as_superuser=True)
    assert (tested.result, ledger(production)) == (VerdictResult.VERIFIED, before)
    assert "verify.lacks" not in here.reporter.warnings(), "a real restore can fill the views"


@pytest.mark.long
@pytest.mark.usefixtures("programs")
def test_an_undo_says_if_it_has_ended_the_scheduler_of_pg_cron(
    pair: tuple[Postgres, Postgres], keep: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(background_workers, "_WAIT_SECONDS", 3)
    server, _ = pair
    keeper = keep(server)
    server.psql("CREATE EXTENSION pg_cron", "app")
    keeper.backup()
    keeper.restore("app", as_superuser=True)

    keeper.undo()

    # Newer versions of pg_cron start it again.
    runs = server.psql("SELECT datname FROM pg_stat_activity WHERE backend_type ~ '^pg_cron'") == "app"
    assert runs or "undo.jobs_off" in keeper.reporter.warnings()


def test_a_replacement_reaches_its_own_ledger(pair: tuple[Postgres, Postgres], keep: Any) -> None:
    production, replacement = pair
    here, there = keep(production), keep(replacement)
    there.repository = here.repository
    production.psql("DROP MATERIALIZED VIEW linked, seen_twice, seen; DROP TABLE shards", "app")
    here.backup()
    before = ledger(production)

    outcome = there.restore().outcome
    replacement.psql("DELETE FROM postings", "app")

    assert outcome.switched_off == ()
    assert (ledger(production), replacement.psql("TABLE postings", "ledger")) == (before, "")


def test_a_login_that_is_no_superuser_makes_an_inert_copy_or_is_refused(
    pair: tuple[Postgres, Postgres], keep: Any
) -> None:
    production, _ = pair
    keeper = keep(production)
    production.psql("CREATE EXTENSION postgres_fdw; CREATE EXTENSION dblink", "template1")
    production.psql("GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO app", "template1")
    production.psql("DROP DATABASE app WITH (FORCE); CREATE DATABASE app OWNER app")
    owned = filled(FOREIGN, production).partition("CREATE EXTENSION dblink")[0]
    production.psql(
        owned.replace("CREATE EXTENSION postgres_fdw;", "").replace("PUBLIC", "CURRENT_USER"), "app"
    )
    for name in (
        "SERVER ledger",
        "TABLE postings",
        "TABLE counted",
        "TABLE seen",
        "TABLE seen_twice",
        "TABLE shards",
        "TABLE far",
    ):
        production.psql(f"ALTER {name} OWNER TO app", "app")
    keeper.backup()
    with pytest.raises(Refused, match="could reach other servers through dblink"):
        keeper.restore("app", rename="copy", db_user="app")
    for database in ("app", "template1"):
        production.psql("DROP EXTENSION dblink", database)
    keeper.backup()
    before = ledger(production)

    lines = keeper.restore("app", rename="copy", db_user="app").outcome.switched_off

    views = ["materialized view public.seen", "materialized view public.seen_twice"]
    assert subjects(lines, "copy") == ["foreign server ledger", *views]
    require_inert(production, production, "copy", lines)
    assert ledger(production) == before


@pytest.mark.long
def test_a_login_trigger_of_a_copy_never_fires(keep: Any) -> None:
    server = Postgres(postgres_kit.programs_of("18"))
    try:
        server.psql("CREATE DATABASE app")
        server.psql(
            "CREATE TABLE logins (database name);"
            " CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql"
            " AS 'BEGIN IF current_database() <> ''app'' THEN INSERT INTO public.logins VALUES (''copy'');"
            " END IF; END'; CREATE EVENT TRIGGER note ON login EXECUTE FUNCTION note();"
            " ALTER EVENT TRIGGER note ENABLE ALWAYS",
            "app",
        )
        keeper = keep(server)
        keeper.backup()

        lines = keeper.restore("app", rename="copy", as_superuser=True).outcome.switched_off

        assert lines == ("login trigger note in copy: ALTER EVENT TRIGGER note ENABLE ALWAYS;",)
        assert server.psql("TABLE logins", "copy") == ""
    finally:
        server.stop()
