"""A restore names the roles that lose access, and ``--owner`` gives the data to a role of the target."""

from __future__ import annotations

import re
from typing import Any

import pytest

from hasteward import InvalidInput, Refused, RestoreOptions, Warned
from hasteward_sql import lost_access

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, restore_from
from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD, Steward

pytestmark = pytest.mark.servers

PRODUCTION = """
CREATE ROLE live LOGIN PASSWORD 'secret'; CREATE ROLE migrator; CREATE ROLE analyst LOGIN PASSWORD 'secret';
CREATE ROLE tenant LOGIN PASSWORD 'secret' IN ROLE live; CREATE ROLE reader;
CREATE DATABASE shop OWNER live STRATEGY file_copy;
REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO analyst, reader;
ALTER ROLE live IN DATABASE shop SET work_mem = '7MB';
ALTER ROLE analyst IN DATABASE shop SET work_mem = '8MB';
\\connect shop
CREATE EXTENSION postgres_fdw; GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO live;
CREATE SCHEMA "a TO b" AUTHORIZATION migrator; CREATE TABLE of_postgres (n int);
SET ROLE migrator; CREATE TABLE "a TO b".versions (n int); GRANT SELECT ON "a TO b".versions TO live;
SET ROLE live;
CREATE TYPE state AS ENUM ('new'); CREATE DOMAIN amount AS int; CREATE COLLATION plain (locale = 'C');
CREATE TABLE orders (id serial PRIMARY KEY, item text); INSERT INTO orders (item) VALUES ('live');
CREATE TABLE notes (n int); CREATE STATISTICS pairs ON id, item FROM orders; SELECT lo_create(7);
CREATE VIEW items AS SELECT item FROM orders; CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM orders;
CREATE FUNCTION first() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1';
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw; CREATE PUBLICATION few FOR TABLE notes;
GRANT SELECT ON orders TO reader, analyst; GRANT UPDATE (item) ON orders TO reader;
GRANT USAGE ON SEQUENCE orders_id_seq TO reader;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader, analyst;
ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON orders TO live USING (true);
CREATE POLICY few ON notes AS RESTRICTIVE TO tenant USING (n > 0);
"""
STAGING = """
DROP DATABASE shop; DROP ROLE live, migrator, analyst, tenant;
CREATE ROLE stage LOGIN; CREATE ROLE developer LOGIN IN ROLE stage;
CREATE DATABASE shop OWNER stage STRATEGY file_copy;
\\connect shop
SET ROLE stage; CREATE TABLE orders (id int, item text); INSERT INTO orders VALUES (1, 'stale');
GRANT SELECT ON orders TO reader;
"""
OWNERS = """
SELECT string_agg(DISTINCT refobjid::regrole::text, ' ') FROM pg_shdepend
WHERE deptype = 'o' AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
"""
ROLES = "SELECT rolname, rolcanlogin, rolpassword FROM pg_authid WHERE oid > 16383 ORDER BY 1"
AS_STAGE = "SET ROLE stage; BEGIN; ALTER TABLE orders ADD note text; ROLLBACK; SELECT item FROM orders"


@pytest.fixture
def staging(clean: Postgres, keeper: Steward) -> Postgres:
    """A staging server, and a backup of production, which had other roles."""
    clean.psql(PRODUCTION)
    keeper.backup()
    clean.psql(STAGING)
    return clean


def refresh(keeper: Steward, **options: Any) -> None:
    keeper.reporter.events.clear()
    restore_from(keeper, RestoreOptions(databases=("shop",), from_cluster=CLUSTER, **options))


def planned_losses(keeper: Steward) -> list[str]:
    return [
        note
        for note in keeper.approval.plans[-1].notes
        if re.search("loses? (access|its current)|gets back", note)
    ]


def reported_losses(keeper: Steward) -> list[str]:
    warnings = [event for event in keeper.reporter.events if isinstance(event, Warned)]
    keeper.reporter.events.clear()
    return [warning.text for warning in warnings if warning.code == "restore.access"]


def test_a_refresh_and_its_undo_name_who_loses_the_database(staging: Postgres, keeper: Steward) -> None:
    refresh(keeper)

    owned = "the database, schema public, table public.orders"
    assert planned_losses(keeper) == [
        f"roles developer, stage lose access to shop: ownership of {owned}",
        "every role (PUBLIC) loses access to shop: CONNECT on the database",
    ]
    assert reported_losses(keeper) == planned_losses(keeper)
    assert re.fullmatch(
        r"to give the restored data to stage: hasteward restore .* --snapshot \w+ --owner stage",
        keeper.approval.plans[-1].notes[-1],
    )
    assert "live" in staging.psql(OWNERS, "shop")

    keeper.undo()

    assert "roles live, tenant lose access to shop: ownership of the database" in "\n".join(
        planned_losses(keeper)
    )
    assert reported_losses(keeper) == planned_losses(keeper)


def test_the_owner_gets_everything_and_no_login_comes_along(staging: Postgres, keeper: Steward) -> None:
    refresh(keeper, owner="stage")

    assert staging.psql(OWNERS, "shop") == "stage"
    assert staging.psql(AS_STAGE, "shop") == "live"
    assert staging.psql(ROLES).split() == ["developer|t|", "reader|f|", "stage|t|", "tenant|f|"]
    facts = """
    SELECT datdba::regrole, has_database_privilege('reader', oid, 'CONNECT')
      FROM pg_database WHERE datname = 'shop';
    SELECT has_table_privilege('reader', 'orders', 'SELECT'),
      has_column_privilege('reader', 'orders', 'item', 'UPDATE'),
      has_sequence_privilege('reader', 'orders_id_seq', 'USAGE'),
      has_foreign_data_wrapper_privilege('stage', 'postgres_fdw', 'USAGE');
    SELECT relowner::regrole FROM pg_class WHERE relname = 'of_postgres';
    SELECT defaclrole::regrole, defaclacl[1] FROM pg_default_acl;
    SELECT setconfig FROM pg_db_role_setting WHERE setrole = 'stage'::regrole;
    SELECT polroles::regrole[] FROM pg_policy ORDER BY polname; TABLE total
    """
    assert staging.psql(facts, "shop").splitlines() == [
        "stage|t",
        "t|t|t|t",
        "stage",
        "stage|reader=r/stage",
        "{work_mem=7MB}",
        "{tenant}",
        "{stage}",
        "1",
    ]
    notes = keeper.approval.plans[-1].notes
    assert "not restored: the privileges of analyst (no such role)" in notes
    assert "these SECURITY DEFINER routines will run as stage: public.first" in notes
    assert "as their owner, stage bypasses the row security of public.notes" in notes
    assert planned_losses(keeper) == ["every role (PUBLIC) loses access to shop: CONNECT on the database"]

    keeper.undo()

    assert staging.psql(AS_STAGE, "shop") == "stale"


def test_the_owner_gets_a_table_and_a_copy_but_no_live_table(staging: Postgres, keeper: Steward) -> None:
    with pytest.raises(InvalidInput, match="has no role 'stag'"):
        refresh(keeper, owner="stag")
    with pytest.raises(Refused, match="belongs to stage"):
        refresh(keeper, owner="reader", table="orders", replace_table=True)
    staging.psql("DROP TABLE orders", "shop")

    refresh(keeper, owner="developer", table="orders")
    refresh(keeper, owner="reader", table="orders", rename="earlier")

    owners = (
        "SELECT relowner::regrole FROM pg_class WHERE relname IN ('earlier', 'orders', 'orders_id_seq')"
        " ORDER BY relname"
    )
    assert staging.psql(owners, "shop").split() == ["reader", "developer", "developer"]
    assert staging.psql("SET ROLE developer; SELECT item FROM orders", "shop") == "live"


def test_a_copy_for_another_owner_leaves_the_former_owner_its_databases(
    app: Postgres, keeper: Steward
) -> None:
    app.psql("CREATE ROLE tester")
    app.psql(
        "CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';"
        " CREATE EVENT TRIGGER e ON sql_drop EXECUTE FUNCTION f()",
        "app",
    )
    keeper.backup()
    before = app.content("app")["app"]

    keeper.restore("app", rename="copy", owner="tester", as_superuser=True)

    assert app.psql(OWNERS, "copy") == "tester"
    assert app.psql("SELECT evtowner::regrole FROM pg_event_trigger", "copy") == "postgres"
    assert app.content("app")["app"] == before


def test_a_login_without_privileges_needs_no_role_of_production(app: Postgres, keeper: Steward) -> None:
    app.psql("CREATE ROLE analyst; GRANT SELECT ON t TO analyst", "app")
    keeper.backup()
    password = PASSWORD.replace("'", "''")
    app.psql(
        f"DROP DATABASE app; DROP ROLE app, analyst; CREATE ROLE admin LOGIN CREATEDB PASSWORD '{password}';"
        " CREATE ROLE other; CREATE ROLE stage ROLE admin; CREATE DATABASE app OWNER stage STRATEGY file_copy"
    )
    with pytest.raises(Refused, match="admin cannot give objects to other"):
        keeper.restore("app", owner="other", db_user="admin")

    keeper.restore("app", owner="stage", db_user="admin")

    assert app.psql(OWNERS, "app") == "stage"
    assert planned_losses(keeper) == []


def test_only_privileges_that_the_backup_lacks_are_named(
    app: Postgres, keeper: Steward, monkeypatch: pytest.MonkeyPatch
) -> None:
    app.psql("CREATE ROLE reader; CREATE ROLE clerk LOGIN IN ROLE reader; CREATE ROLE late")
    app.psql("GRANT SELECT ON t TO reader; SET ROLE app; CREATE TABLE counted (n serial)", "app")
    keeper.backup()
    app.psql("SET ROLE app; CREATE TABLE newer (n serial); GRANT ALL ON newer, newer_n_seq TO reader", "app")

    keeper.restore("app")

    assert (planned_losses(keeper), reported_losses(keeper)) == ([], [])
    later = (
        "GRANT INSERT ON t TO reader; GRANT USAGE ON counted_n_seq TO clerk;"
        " CREATE TABLE newer (); GRANT SELECT ON newer TO late"
    )
    late = "role late loses access to app: all its privileges, which are on table public.newer"
    losses = [
        "role clerk loses access to app: INSERT on table public.t; USAGE on sequence public.counted_n_seq",
        late,
        "role reader loses access to app: INSERT on table public.t",
    ]
    app.psql(later, "app")

    keeper.restore("app")

    assert (planned_losses(keeper), reported_losses(keeper)) == (losses, losses)
    app.psql(later, "app")
    monkeypatch.setattr(lost_access, "READ_AHEAD", 0)

    keeper.restore("app")

    assert (planned_losses(keeper), reported_losses(keeper)) == ([late], losses)


def test_a_database_that_cannot_be_entered_is_still_replaced(app: Postgres, keeper: Steward) -> None:
    keeper.backup()
    app.psql(
        "CREATE ROLE other; ALTER DATABASE app OWNER TO other; ALTER DATABASE app ALLOW_CONNECTIONS false"
    )

    keeper.restore("app", keep_old=False)

    assert planned_losses(keeper) == [
        "role other loses access to app: ownership of the database",
        "role app gets back what it has lost in app: ownership of the database",
        "cannot tell who loses access to the objects of app: it allows no connections",
    ]


def test_lost_settings_and_extensions_are_named_and_a_new_owner_keeps_the_settings(
    app: Postgres, keeper: Steward
) -> None:
    app.psql("CREATE ROLE api; SET ROLE app; CREATE EXTENSION citext", "app")
    keeper.backup()
    app.psql("ALTER ROLE api IN DATABASE app SET search_path = one, 'T w o'")

    keeper.restore("app")

    losses = [
        "role app loses access to app: ownership of extension citext",
        "role api loses its current settings in app: search_path",
    ]
    assert (planned_losses(keeper), reported_losses(keeper)) == (losses, losses)
    keeper.undo()
    assert reported_losses(keeper) == []

    keeper.restore("app", owner="app")

    assert reported_losses(keeper) == losses[:1]
    assert "but these extensions belong to a superuser, not to app: citext" in keeper.approval.plans[-1].notes
    settings = """
    SELECT setconfig[1] FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase
    WHERE datname = 'app' AND setrole = 'api'::regrole
    """
    assert app.psql(settings) == 'search_path=one, "T w o"'
