"""A login that is no superuser saves what it can, and all that the server hides from it is a gap."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import Refused
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = pytest.mark.servers

SECURED = """
CREATE TABLE tokens (id int PRIMARY KEY); CREATE TABLE uses (token int REFERENCES tokens);
INSERT INTO tokens VALUES (1); INSERT INTO uses VALUES (1);
CREATE TABLE events (id int) PARTITION BY LIST (id); CREATE TABLE all_events PARTITION OF events DEFAULT;
INSERT INTO events VALUES (7); ALTER TABLE events ENABLE ROW LEVEL SECURITY;
"""
FOREIGN = """
CREATE FOREIGN DATA WRAPPER plain; CREATE SERVER far FOREIGN DATA WRAPPER plain;
GRANT USAGE ON FOREIGN SERVER far TO reader;
CREATE USER MAPPING FOR app SERVER far OPTIONS (password 'x'); CREATE USER MAPPING FOR reader SERVER far;
CREATE SUBSCRIPTION feed CONNECTION 'host=/nonexistent' PUBLICATION p
  WITH (connect = false, slot_name = NONE);
"""


@pytest.fixture
def reader(app: Postgres, keeper: Any, keep: Any) -> Any:
    """hasteward as a member of pg_read_all_data, with the repository of `keeper`."""
    app.psql(f"CREATE ROLE reader LOGIN PASSWORD {literal(PASSWORD)} IN ROLE pg_read_all_data")
    steward = keep(app)
    steward.options["db_user"] = "reader"
    steward.repository = keeper.repository
    keeper.runs = 100
    return steward


def test_only_the_rows_under_row_security_are_missing(app: Postgres, reader: Any, keeper: Any) -> None:
    app.psql(SECURED, "app")
    assert reader.gaps() == {}
    app.psql("ALTER TABLE tokens ENABLE ROW LEVEL SECURITY; INSERT INTO t VALUES (3, 'three')", "app")

    (gap,) = reader.gaps().values()

    assert (gap.code, gap.subject, gap.lacks_data) == ("dump.unread_table", "app.public.tokens", True)
    assert gap.restores == [], "the live table is sound"
    with pytest.raises(Refused, match=r"leaves out the rows of app\.public\.tokens"):
        keeper.restore("app")
    keeper.restore("app", rename="copy")
    assert app.psql("SELECT count(*) FROM t; TABLE events; TABLE uses; TABLE tokens", "copy") == "3\n7\n1"
    app.psql(gap.hint.partition(";")[0])
    assert reader.gaps() == {}


def test_large_objects_do_not_keep_the_tables_from_being_saved(app: Postgres, keeper: Any) -> None:
    app.psql(f"ALTER ROLE app PASSWORD {literal(PASSWORD)}; CREATE ROLE scanner")
    app.psql("SET ROLE scanner; SELECT lo_from_bytea(0, 'large')", "app")
    keeper.options["db_user"] = "app"

    (gap,) = keeper.gaps().values()

    assert gap.subject == "app.pg_catalog.pg_largeobject"
    assert keeper.gaps(exclude_table_data=("pg_largeobject",)) == {}
    app.psql(gap.hint.partition(";")[0])
    assert keeper.gaps() == {}


def test_a_table_of_another_role_costs_only_its_database(app: Postgres, keeper: Any) -> None:
    app.psql(
        f"ALTER ROLE app PASSWORD {literal(PASSWORD)}; CREATE DATABASE wiki OWNER app STRATEGY file_copy"
    )
    app.psql("CREATE TABLE secret ()", "wiki")

    assert list(keeper.gaps(db_user="app")) == [("dump.excluded", "wiki")]

    app.psql("DROP DATABASE app")
    keeper.restore("app")
    assert app.psql("SELECT count(*) FROM t", "app") == "2"


def test_subscriptions_and_the_user_mappings_of_others_are_gaps(app: Postgres, reader: Any) -> None:
    app.psql(FOREIGN, "app")
    try:
        gaps = reader.gaps()
    finally:
        app.psql("DROP SUBSCRIPTION feed", "app")

    assert {key: gap.lacks_data for key, gap in gaps.items()} == {
        ("dump.hidden", "app: subscription feed"): True,
        ("dump.hidden", "app: the options of the user mapping of app for server far"): True,
    }


def test_a_reader_of_all_data_saves_the_passwords(app: Postgres, reader: Any, keeper: Any) -> None:
    app.psql("ALTER ROLE app PASSWORD 'x'")
    password = "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'"
    before = app.psql(password)
    reader.backup()
    assert "dump.unseen" not in reader.reporter.warnings()
    assert reader.verify(programs=str(app.programs)).result is VerdictResult.VERIFIED
    app.psql("DROP DATABASE app; DROP ROLE app")

    keeper.restore()

    assert app.psql(password) == before
