"""Moving to a newer major version: the application works, and what does not carry over is named."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hasteward import HostRef, Refused, Warned
from hasteward_sql.postgresql.facts.upgrade import Upgrade

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, exported, programs_of
from tests.engines.standalone.support.standalone_kit import Steward

OWNER = b'BEGIN;\nALTER SCHEMA public OWNER TO "postgres";\n'
#: a prefix under which only the programs on the PATH are found
OWN_PROGRAMS = (
    "unshare",
    *(["--map-root-user"] if os.getuid() else []),
    "--mount",
    "sh",
    "-c",
    'mount -t tmpfs none /usr/lib/postgresql && exec "$@"',
    "sh",
)
CONTENT = r"""
CREATE ROLE reader LOGIN PASSWORD 'x';
SET password_encryption = md5;
CREATE ROLE app LOGIN CREATEROLE PASSWORD 'x' IN ROLE pg_monitor;
ALTER ROLE app SET operator_precedence_warning = on;
ALTER ROLE app SET work_mem = '7MB';
CREATE DATABASE closed;
CREATE DATABASE shop;
ALTER DATABASE shop SET operator_precedence_warning = off;
\connect closed
REVOKE CREATE ON SCHEMA public FROM PUBLIC;
\connect shop
CREATE EXTENSION pg_trgm;
GRANT EXECUTE ON FUNCTION pg_start_backup(text, boolean, boolean) TO app;
CREATE SCHEMA private;
CREATE TABLE private.prices (id serial);
INSERT INTO private.prices DEFAULT VALUES;
CREATE MATERIALIZED VIEW private.total AS SELECT count(*) FROM private.prices;
SET ROLE app;
CREATE TYPE span AS RANGE (subtype = float8);
CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE PROCEDURE nothing(n int) LANGUAGE sql AS 'SELECT 1';
CREATE TABLE orders (id serial PRIMARY KEY, name text) PARTITION BY RANGE (id);
CREATE TABLE first_orders PARTITION OF orders DEFAULT;
CREATE TRIGGER noted AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION noted();
CREATE TABLE lines (id int GENERATED ALWAYS AS IDENTITY, of_order int REFERENCES orders CHECK (id > 0));
CREATE VIEW names AS SELECT name FROM orders;
INSERT INTO orders (name) VALUES ('a');
INSERT INTO lines (of_order) VALUES (1);
SELECT lo_from_bytea(0, 'large');
"""


@pytest.mark.parametrize(
    ("upgrade", "section", "opened"),
    [
        (Upgrade(14, 15), OWNER, True),
        (Upgrade(14, 15), OWNER + b'REVOKE ALL ON SCHEMA public FROM PUBLIC, "postgres";\n', False),
        (Upgrade(14, 15), b"BEGIN;\n", False),
        (Upgrade(15, 18), OWNER, False),
        (Upgrade(14, 14), OWNER, False),
    ],
)
def test_public_is_opened_only_if_it_was_open(upgrade: Upgrade, section: bytes, opened: bool) -> None:
    assert (b"GRANT CREATE" in upgrade.rights(section, "tag")) == opened


def test_only_counts_that_the_versions_disagree_on_are_not_compared() -> None:
    counts = {"tables": 1, "functions": 2, "triggers": 3}
    assert Upgrade(14, 18).comparable_counts(counts) == {"tables": 1, "functions": 2}
    assert Upgrade(14, 18).comparable_counts(None) is None


@pytest.fixture(scope="module", params=["12", "13"])
def old(request: pytest.FixtureRequest) -> Iterator[Postgres]:
    """A filled server, from conda-forge unless a variable such as POSTGRES_12_BIN names its programs."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        programs = os.environ.get(f"POSTGRES_{request.param}_BIN")
        if not programs:
            if not shutil.which("micromamba"):
                pytest.skip("no micromamba")
            create = ["micromamba", "create", "-qy", "-p", f"{folder}/env", "-c", "conda-forge"]
            subprocess.run([*create, f"postgresql={request.param}", "tzdata"], check=True)
            programs = f"{folder}/env/bin"
        server = Postgres(Path(programs))
        try:
            server.psql(CONTENT)
            yield server
        finally:
            server.stop()


@pytest.fixture
def mover(old: Postgres, keep: Callable[[Postgres], Steward]) -> Steward:
    """hasteward on the old server, with only that server's programs."""
    steward = keep(old)
    steward.via = HostRef((*OWN_PROGRAMS, *old.prefix))
    return steward


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
class TestOldServers:
    @pytest.mark.parametrize("major", ["15", "18", "19"])
    def test_the_application_works_on_the_new_server(self, mover: Steward, major: str) -> None:
        mover.backup()
        new = Postgres(programs_of(major))
        try:
            mover.via = HostRef(new.prefix)
            mover.restore()
            work = "TABLE private.total; SET ROLE app; CREATE TABLE migrated (); TABLE names"
            assert new.psql(work, "shop") == "1\na"
            assert new.psql("SELECT has_schema_privilege('app', 'public', 'CREATE')", "closed") == "f"
            role = "SELECT rolconfig, pg_has_role(oid, 'pg_monitor', 'USAGE') FROM pg_roles"
            assert new.psql(f"{role} WHERE rolname = 'app'") == "{work_mem=7MB}|t"
        finally:
            new.stop()
        notes = "\n".join(mover.approval.plans[-1].notes)
        assert "says scram-sha-256: app;" in notes
        assert "role app had the setting operator_precedence_warning=on" in notes
        assert "database shop had the setting operator_precedence_warning=off" in notes
        assert "extension pg_trgm goes from version" in notes
        assert "the collation C.UTF-8" in notes
        assert ("CREATEROLE lets app" in notes) == (major != "15")
        assert "pg_start_backup" in str(
            [event for event in mover.reporter.events if isinstance(event, Warned)]
        )

    @pytest.mark.parametrize("programs", ["own", "18"])
    def test_a_backup_verifies_and_exports(self, old: Postgres, mover: Steward, programs: str) -> None:
        if programs != "own":
            mover.via = HostRef((*old.prefix, f"PATH={programs_of(programs)}:/usr/bin:/bin"))
        mover.backup()
        mover.via = HostRef(old.prefix)
        mover.verify(programs=str(old.programs))
        assert "1\ta\n" in exported(mover, "shop", table="orders")

    def test_a_backup_needs_no_superuser(self, mover: Steward) -> None:
        Path(str(mover.options["secret_file"])).write_text("x")
        mover.backup(db_user="reader", databases=("closed",))

    def test_the_way_back_needs_a_safe_psql(self, old: Postgres, mover: Steward) -> None:
        before = old.content("shop")["shop"]
        mover.backup()
        if old.psql("SHOW server_version").startswith("12"):
            with pytest.raises(Refused, match="restrict"):
                mover.restore("shop")
        mover.via = HostRef(old.prefix)
        old.psql("DROP TABLE lines", "shop")
        mover.restore("shop", table="lines")
        assert old.psql("TABLE lines", "shop") == "1|1"
        mover.restore("shop")
        mover.undo()
        mover.restore("shop", keep_old=False)
        mover.discard(force=True)
        assert old.content("shop")["shop"] == before
