"""Loading a dump as an unprivileged role gives the same result as loading it with psql."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.events import Warned

from tests.engines.sql.postgresql.support.postgres_kit import Postgres

pytestmark = pytest.mark.servers

#: Objects that depend on who loads them, in what order, and under which settings.
CONTENT = """
CREATE ROLE clerk LOGIN PASSWORD 'of-clerk'; CREATE ROLE tenant LOGIN;
CREATE DATABASE shop OWNER clerk STRATEGY file_copy;
ALTER DATABASE shop SET timezone = 'America/New_York';
ALTER DATABASE shop SET default_text_search_config = 'pg_catalog.german';
ALTER DATABASE shop SET shop.rate = '3';
\\connect shop
ALTER SCHEMA public OWNER TO pg_database_owner;
REVOKE ALL ON SCHEMA public FROM PUBLIC; GRANT USAGE ON SCHEMA public TO tenant;
CREATE SCHEMA extensions; CREATE EXTENSION pgcrypto SCHEMA extensions;
CREATE EXTENSION postgres_fdw SCHEMA extensions;
SET SESSION AUTHORIZATION clerk;
CREATE FUNCTION day_of(timestamptz) RETURNS date LANGUAGE sql IMMUTABLE AS 'SELECT $1::date';
CREATE FUNCTION rated(int) RETURNS int LANGUAGE sql IMMUTABLE
  AS $$SELECT $1 * pg_catalog.current_setting('shop.rate')::int$$;
CREATE TABLE orders (id int, at timestamptz, day date GENERATED ALWAYS AS (day_of(at)) STORED,
  rate int GENERATED ALWAYS AS (rated(id)) STORED, body text);
INSERT INTO orders (id, at, body) VALUES (1, '2026-03-01 03:30+00', 'Die Häuser');
CREATE INDEX ON orders (day_of(at));
CREATE MATERIALIZED VIEW per_day AS SELECT at::date AS day, to_tsvector(body) AS words FROM orders;
CREATE TABLE z_allowed (code text PRIMARY KEY); INSERT INTO z_allowed VALUES ('a');
CREATE FUNCTION is_allowed(text) RETURNS boolean LANGUAGE sql STABLE
  AS 'SELECT EXISTS (SELECT FROM z_allowed WHERE code = $1)';
CREATE TABLE items (code text, CONSTRAINT allowed CHECK (is_allowed(code)), CHECK (code <> 'x'));
INSERT INTO items VALUES ('a');
CREATE MATERIALIZED VIEW looked_up AS SELECT is_allowed('a');
COMMENT ON CONSTRAINT allowed ON items IS 'looks up';
CREATE TABLE heirs (more int) INHERITS (items); INSERT INTO heirs VALUES ('a', 1);
CREATE TABLE bills (tenant text, amount int); INSERT INTO bills VALUES ('tenant', 5), ('other', 900);
ALTER TABLE bills ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON bills USING (tenant = current_user);
GRANT SELECT ON bills TO tenant;
RESET SESSION AUTHORIZATION;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
GRANT USAGE ON FOREIGN SERVER far TO clerk;
CREATE USER MAPPING FOR clerk SERVER far OPTIONS (user 'clerk', password 'of-clerk');
SET SESSION AUTHORIZATION clerk;
CREATE FOREIGN TABLE away (lanname text) SERVER far
  OPTIONS (schema_name 'pg_catalog', table_name 'pg_language');
CREATE MATERIALIZED VIEW cached AS SELECT * FROM away;
RESET SESSION AUTHORIZATION;
CREATE SCHEMA b AUTHORIZATION tenant;
SET SESSION AUTHORIZATION tenant;
CREATE MATERIALIZED VIEW b.mine AS SELECT tenant, amount, current_user::text AS me FROM bills;
CREATE MATERIALIZED VIEW b.later AS SELECT * FROM b.mine WITH NO DATA;
RESET SESSION AUTHORIZATION;
CREATE MATERIALIZED VIEW a_all AS SELECT count(*) AS bills FROM bills JOIN b.mine USING (tenant);
"""
TABLES = ("orders", "per_day", "items", "heirs", "bills", "b.mine", "a_all", "cached", "looked_up")


def rows(server: Postgres) -> dict[str, str]:
    return {name: server.psql(f"SELECT * FROM {name} ORDER BY 1", "shop") for name in TABLES}  # noqa: S608


@pytest.mark.parametrize("as_superuser", [False, pytest.param(True, marks=pytest.mark.long)])
def test_rows_and_objects_are_what_they_were(clean: Postgres, keeper: Any, as_superuser: bool) -> None:
    clean.psql(CONTENT % (clean.folder, clean.port))
    before, held = clean.content("shop"), rows(clean)
    keeper.backup()

    keeper.restore(as_superuser=as_superuser)

    assert rows(clean) == held
    assert clean.content("shop") == before
    assert set(keeper.reporter.warnings()) <= {"restore.as_superuser"}


@pytest.mark.long
def test_any_number_of_tables_fits_into_the_locks_of_a_server(clean: Postgres, keep: Any) -> None:
    """psql commits after each statement; a single transaction would fail with "out of shared memory"."""
    # The lock table is sized by the number of possible processes, and can also use spare shared memory.
    processes = "-c max_connections=10 -c max_wal_senders=0 -c max_worker_processes=0"
    few = Postgres(clean.programs, settings=f"-c max_locks_per_transaction=10 {processes}")
    clean.psql(
        "CREATE ROLE app; CREATE ROLE who; CREATE DATABASE app STRATEGY file_copy;\n\\connect app\n"
        "SELECT format('CREATE TABLE %1$I (); ALTER TABLE %1$I OWNER TO app; GRANT SELECT ON %1$I TO who', n)"
        " FROM generate_series(1, 1000) n \\gexec"
    )
    try:
        with pytest.raises(AssertionError, match="out of shared memory"):
            few.psql(
                "SELECT 'CREATE TABLE ' || string_agg(format('t%s (n int)', n), '; CREATE TABLE ')"
                " FROM generate_series(1, 1000) n \\gexec"
            )
        keeper, there = keep(clean), keep(few)
        keeper.backup()
        there.repository = keeper.repository

        there.restore()

        granted = "SELECT count(*) FROM pg_class WHERE relacl::text LIKE '%who=r/app%'"
        assert few.psql(granted, "app") == "1000"
    finally:
        few.stop()


def test_a_schema_public_that_was_made_anew_stays_closed(clean: Postgres, keeper: Any) -> None:
    """The usual way to empty a database; unlike the original, this schema grants nothing to PUBLIC."""
    clean.psql(
        "CREATE ROLE who; CREATE DATABASE app STRATEGY file_copy;\n\\connect app\n"
        "DROP SCHEMA public; CREATE SCHEMA public"
    )
    keeper.backup()

    keeper.restore()

    assert clean.psql("SELECT has_schema_privilege('who', 'public', 'USAGE')", "app") == "f"


def test_options_that_only_a_superuser_may_give_are_named_at_backup(clean: Postgres, keeper: Any) -> None:
    clean.psql(
        """CREATE DATABASE app STRATEGY file_copy;\n\\connect app
        CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
        CREATE FOREIGN TABLE log (line text) SERVER files OPTIONS (filename 'log.csv');
        CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw;
        CREATE USER MAPPING FOR postgres SERVER far OPTIONS (sslcert 'a', sslkey 'b');
        CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (password_required 'off');
        CREATE FUNCTION custom() RETURNS int LANGUAGE sql SET app.tenant = 'x' AS 'SELECT 1';
        CREATE FUNCTION plain() RETURNS int LANGUAGE sql SET timezone = 'UTC'
          SET plpgsql.check_asserts = off AS 'SELECT 1'"""
    )

    keeper.backup()

    (told,) = (one.text for one in keeper.reporter.events if isinstance(one, Warned))
    assert told.partition("--as-superuser: ")[2].split("; ") == [
        "foreign table public.log (file_fdw)",
        "function public.custom() (with settings of a superuser)",
        "user mapping for server far with a certificate",
        "user mapping for server far without a password",
    ]


@pytest.mark.long
def test_a_table_keeps_its_tablespace(clean: Postgres, keeper: Any) -> None:
    """Also if it is in pg_default while its database has another default tablespace."""
    clean.psql(
        "SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION '';"
        "CREATE DATABASE app TABLESPACE fast STRATEGY file_copy;\n\\connect app\n"
        "CREATE TABLE here (n int); CREATE TABLE there (n int) TABLESPACE pg_default"
    )
    try:
        before = clean.content("app")
        keeper.backup()
        clean.psql("DROP TABLE here, there", "app")

        keeper.restore(keep_old=False)

        assert clean.content("app") == before
    finally:
        clean.psql("DROP DATABASE app; DROP TABLESPACE fast")


def test_names_of_the_whole_server_keep_their_bytes_in_a_database_of_another_encoding(
    clean: Postgres, keeper: Any
) -> None:
    clean.psql(
        "CREATE ROLE müller; CREATE DATABASE bücher OWNER müller TEMPLATE template0 ENCODING LATIN1"
        " LOCALE 'C' STRATEGY file_copy; ALTER DATABASE bücher SET shop.name = 'Größe ☃';"
        "REVOKE ALL ON DATABASE bücher FROM PUBLIC"
    )
    clean.psql(
        "SET client_encoding = 'UTF8'; CREATE TABLE größe AS SELECT 'ä' AS a;"
        "CREATE MATERIALIZED VIEW m AS TABLE größe;"
        "SELECT format('ALTER TABLE m OWNER TO %s; ALTER TABLE größe OWNER TO %1$s', datdba::regrole)"
        " FROM pg_database WHERE datname = current_database() \\gexec",
        "bücher",
    )
    before = clean.content("bücher")
    keeper.backup()

    keeper.restore(keep_old=False)

    assert clean.content("bücher") == before
    assert not keeper.reporter.warnings()


def test_a_text_of_the_whole_server_in_another_encoding_is_named_at_backup(
    clean: Postgres, keeper: Any
) -> None:
    """psql silently drops such bytes from its output."""
    clean.psql("CREATE DATABASE old TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' STRATEGY file_copy")
    clean.psql("SET client_encoding = 'UTF8'; COMMENT ON DATABASE old IS 'Bücher'", "old")

    keeper.backup()

    (told,) = (one.text for one in keeper.reporter.events if isinstance(one, Warned))
    assert told.startswith("the comment on database old: ")
