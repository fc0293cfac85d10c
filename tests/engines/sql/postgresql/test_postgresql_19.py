"""What PostgreSQL 19 has added comes back, and what it has removed does not stop a move to it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import Warned
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, programs_of
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = [pytest.mark.servers, pytest.mark.full_setup]

PUBLISHED = r'''
CREATE ROLE app; CREATE DATABASE app OWNER app;
\connect app
SET ROLE app;
CREATE TABLE t (id serial PRIMARY KEY, n int CONSTRAINT positive CHECK (n > 0) NOT ENFORCED);
CREATE TABLE "it's, TABLE ONLY a.b) WITH %I" ();
CREATE TABLE parent (); CREATE TABLE heir () INHERITS (parent);
INSERT INTO t (n) VALUES (-1);
RESET ROLE;
CREATE PUBLICATION tables FOR ALL TABLES;
CREATE PUBLICATION sequences FOR ALL SEQUENCES;
CREATE PUBLICATION everything FOR ALL TABLES, ALL SEQUENCES WITH (publish = 'insert');
CREATE PUBLICATION "nearly ""all""" FOR ALL SEQUENCES,
  ALL TABLES EXCEPT (TABLE "it's, TABLE ONLY a.b) WITH %I", ONLY parent);
CREATE PUBLICATION most FOR ALL TABLES EXCEPT (TABLE t);
ALTER DATABASE app SET session_preload_libraries = NULL; ALTER ROLE app SET search_path = NULL;
'''
SUBSCRIBED = r"""
CREATE ROLE app IN ROLE pg_create_subscription; CREATE DATABASE app OWNER app;
\connect app
CREATE EXTENSION postgres_fdw;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '/nonexistent');
GRANT USAGE ON FOREIGN SERVER far TO app;
CREATE USER MAPPING FOR app SERVER far OPTIONS (user 'app', password 'x');
SET ROLE app;
CREATE SUBSCRIPTION feed SERVER far PUBLICATION p
  WITH (connect = false, slot_name = NONE, wal_receiver_timeout = '5s');
"""
OLD_STRINGS = r"""
ALTER DATABASE app SET standard_conforming_strings = off; ALTER DATABASE app SET escape_string_warning = off;
ALTER ROLE app SET standard_conforming_strings = 'No'; ALTER ROLE app SET work_mem = '7MB';
ALTER ROLE app IN DATABASE app SET standard_conforming_strings = on;
INSERT INTO t VALUES (3, E'back\\slash');
CREATE FUNCTION old() RETURNS text LANGUAGE sql SET standard_conforming_strings = off SET work_mem = '8MB'
  SET escape_string_warning = off AS $$SELECT '
    SET escape_string_warning TO off'$$;
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    started = Postgres(programs_of("19"))
    yield started
    started.stop()


@pytest.fixture
def newest(server: Postgres) -> Iterator[Postgres]:
    yield server
    if "app" in server.names():
        server.psql("DROP SUBSCRIPTION IF EXISTS feed", "app")
    server.wipe()


def test_the_new_kinds_of_publications_and_empty_lists_in_settings_come_back(
    newest: Postgres, keep: Any
) -> None:
    newest.psql(PUBLISHED)
    before = newest.content("app")
    keeper = keep(newest)
    keeper.backup()
    assert keeper.reporter.warnings() == []
    assert keeper.verify(programs=str(newest.programs)).result is VerdictResult.VERIFIED
    newest.psql("DROP DATABASE app; DROP ROLE app")

    keeper.restore()

    assert newest.content("app") == before


def test_a_subscription_through_a_foreign_server_comes_back(newest: Postgres, keep: Any) -> None:
    newest.psql(SUBSCRIBED)
    before = newest.content("app")
    keeper = keep(newest)
    keeper.backup()
    newest.psql("DROP SUBSCRIPTION feed;\n\\connect postgres\nDROP DATABASE app", "app")

    keeper.restore(as_superuser=True)

    assert newest.content("app") == before


def test_a_reader_saves_large_objects_though_the_server_warns_of_its_password(
    newest: Postgres, keep: Any
) -> None:
    tomorrow = newest.psql("SELECT now() + '1 day'")
    newest.psql(
        f"CREATE ROLE reader LOGIN PASSWORD {literal(PASSWORD)} VALID UNTIL '{tomorrow}'"
        " IN ROLE pg_read_all_data; CREATE DATABASE app;\n\\connect app\nSELECT lo_from_bytea(4242, 'large')"
    )
    keeper = keep(newest)
    assert keeper.gaps(db_user="reader") == {}
    newest.psql("DROP DATABASE app")

    keeper.restore()

    assert newest.psql("SELECT encode(lo_get(4242), 'escape')", "app") == "large"


def test_settings_that_19_rejects_are_left_out_and_named(
    app: Postgres, keeper: Any, newest: Postgres, keep: Any
) -> None:
    if app.psql("SELECT current_setting('server_version_num')::int >= 190000") == "t":
        pytest.skip("the source must be older than PostgreSQL 19")
    app.psql(OLD_STRINGS, "app")
    keeper.backup()
    there = keep(newest)
    there.repository = keeper.repository

    there.restore()

    assert newest.psql("SELECT v FROM t WHERE id = 3", "app") == "back\\slash"
    assert newest.psql("SELECT proconfig, old() FROM pg_proc WHERE proname = 'old'", "app") == (
        "{work_mem=8MB}|\n    SET escape_string_warning TO off"
    )
    stored = "SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setrole <> 10 ORDER BY 1"
    assert newest.psql(stored) == "standard_conforming_strings=on\nwork_mem=7MB"
    warnings = [event.text for event in there.reporter.events if isinstance(event, Warned)]
    said = [*there.approval.plans[-1].notes, *warnings]
    assert [text.partition(",")[0] for text in said if " had the setting " in text] == [
        "database app had the setting standard_conforming_strings=off",
        "database app had the setting escape_string_warning=off",
        "role app had the setting standard_conforming_strings=No",
        "app: function public.old had the setting standard_conforming_strings=off",
        "app: function public.old had the setting escape_string_warning=off",
    ]
    assert keeper.verify(programs=str(app.programs)).result is VerdictResult.VERIFIED
