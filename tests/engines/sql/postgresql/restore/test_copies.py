"""A database under another name or in another cluster, and one table beside the live one."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import contextlib
import itertools
from typing import Any

import pytest

from hasteward import HastewardError, RestoreOptions
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, exported, restore_from
from tests.engines.standalone.support.standalone_kit import CLUSTER, Death, DyingHost, Watched

pytestmark = pytest.mark.servers

ODD = 'it\'s "a" $(copy); \\ ☃'
#: Rows, a function and a comment imitate the dump's own markers. The schema is closed to other roles.
SHOP = r"""
REVOKE CONNECT ON DATABASE app FROM PUBLIC;
CREATE SCHEMA sales AUTHORIZATION app; SET ROLE app;
CREATE TYPE sales.state AS ENUM ('new', 'paid');
CREATE TABLE sales.orders (id serial PRIMARY KEY, t int REFERENCES t, state sales.state DEFAULT 'new',
  "no;te" text COLLATE "C", twice int GENERATED ALWAYS AS (id * 2) STORED) PARTITION BY RANGE (id);
CREATE TABLE sales.few PARTITION OF sales.orders FOR VALUES FROM (0) TO (3);
CREATE TABLE sales.rest PARTITION OF sales.orders DEFAULT;
INSERT INTO sales.orders (t, "no;te") VALUES (1, '\.'),
  (2, E'\n\\.\nCOPY sales.few (id) FROM stdin;'), (2, '''');
CREATE FUNCTION sales.f() RETURNS text LANGUAGE sql AS $f$ SELECT '$$
--
-- Data for Name: few; Type: TABLE DATA; Schema: sales; Owner: -
--

COPY sales.few (id) FROM stdin;
0
\.
' $f$;
COMMENT ON TABLE sales.orders IS E';\nCREATE TABLE sales.orders (\n    wrong int\n);\n';
CREATE TABLE parent (a int); CREATE TABLE child (b int) INHERITS (parent); CREATE TABLE sales.t ();
"""
TABLES = (
    "SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class WHERE relname ~ '^(hasteward|before)'"
)
#: a database that is being loaded has a mark in its comment
LIVE = "SELECT 1 FROM pg_database WHERE datname = 'before' AND shobj_description(oid, 'pg_database') IS NULL"
OURS = (
    "SELECT nspname FROM pg_namespace WHERE nspname ~ '^hasteward'"
    " UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'"
)


@pytest.fixture
def shop(app: Postgres) -> Postgres:
    app.psql(SHOP, "app")
    return app


def test_a_copy_equals_its_original_and_undo_takes_only_the_copy_away(shop: Postgres, keeper: Any) -> None:
    keeper.backup()
    keeper.restore()
    original = shop.content("app")

    keeper.approval.answer = False
    keeper.restore("app", rename=ODD)
    assert ODD not in shop.names()
    keeper.approval.answer, keeper.approval.yes = True, False
    outcome = keeper.restore("app", rename=ODD).outcome

    assert (outcome.restored, outcome.kept, outcome.switched_off) == ((ODD,), (), ())
    assert shop.content("app") == original
    keeper.approval.yes = True
    (kept,) = keeper.undo().kept
    assert ODD not in shop.names()
    with pytest.raises(HastewardError, match="undone already"):
        keeper.undo()
    quoted = kept.replace('"', '""')
    shop.psql(f'DROP DATABASE app; ALTER DATABASE "{quoted}" RENAME TO app')
    shop.psql("ALTER ROLE postgres IN DATABASE app RESET ALL")
    assert shop.content("app") == original


def test_what_cannot_be_copied_is_refused_before_anything_is_touched(shop: Postgres, keeper: Any) -> None:
    keeper.backup()
    shop.psql("DROP TYPE sales.state CASCADE; CREATE PUBLICATION everything FOR ALL TABLES", "app")
    before = shop.content("app")

    for table, name, refusal in (
        ("", "postgres", "has a database postgres already"),
        ("", "x" * 64, "longer than 63 bytes"),
        ("public.t", "parent", "has public.parent already"),
        ("nothing", "x", "has no table nothing in the backup"),
        ("t", "x", "has 2 tables named t"),
        ("parent", "x", "tables that inherit from it, such as public.child"),
        ("orders", "x", "needs type sales.state"),
        ("child", "x", "publication everything would include the new table"),
    ):
        with pytest.raises(HastewardError, match=refusal):
            keeper.restore("app", table=table, rename=name)

    assert (keeper.approval.plans[1:], shop.names(), shop.content("app")) == ([], ["app"], before)


def test_another_cluster_keeps_its_passwords_and_does_not_act_as_the_original(
    shop: Postgres, keeper: Any, keep: Any
) -> None:
    shop.psql("ALTER ROLE app PASSWORD 'production'")
    shop.psql("CREATE SUBSCRIPTION s CONNECTION 'host=/nowhere' PUBLICATION p WITH (connect = false)", "app")
    try:
        keeper.backup()
    finally:
        shop.psql("ALTER SUBSCRIPTION s SET (slot_name = NONE); DROP SUBSCRIPTION s", "app")
    staging, password = Postgres(shop.programs), "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'"
    try:
        own = staging.psql(f"CREATE ROLE app PASSWORD 'staging'; {password}")
        there = keep(staging)
        there.repository = keeper.repository
        options = RestoreOptions(from_cluster=CLUSTER, as_superuser=True, keep_old=False)

        restore_from(there, options)
        (line,) = restore_from(there, options).outcome.switched_off

        assert (staging.names(), staging.psql(password)) == (["app"], own)
        assert staging.psql("TABLE sales.orders", "app") == shop.psql("TABLE sales.orders", "app")
        state = "SELECT subenabled, subslotname FROM pg_subscription"
        assert staging.psql(state) == "f|"
        staging.psql(line.partition(": ")[2].partition(" ENABLE;")[0] + " ENABLE", "app")
        assert staging.psql(state).startswith("t|copy_")
    finally:
        staging.stop()


def test_a_table_comes_back_beside_the_live_one_and_is_set_aside_by_undo(shop: Postgres, keeper: Any) -> None:
    rows = shop.psql("TABLE sales.orders", "app")
    keeper.backup()
    shop.psql("DROP TABLE sales.orders", "app")
    before, name = shop.content("app"), 'sales."' + ODD.replace('"', '""') + '"'
    keeper.approval.yes = False

    outcome = keeper.restore("app", table="sales.orders", rename=ODD).outcome

    assert outcome.restored == (f"app.sales.{ODD}",)
    assert shop.psql(f"SET ROLE app; TABLE {name}", "app") == rows
    (kept,) = keeper.undo().kept
    assert kept == f"app.sales.{shop.psql(TABLES, 'app')}"
    keeper.undo(keeper.last)
    shop.psql(f"DROP TABLE {name}", "app")
    assert shop.content("app") == before


def test_an_export_of_a_database_or_a_table_replays_with_psql(shop: Postgres, keeper: Any) -> None:
    before, rows = shop.content("app"), shop.psql("TABLE sales.few", "app")
    keeper.backup()

    shop.psql("DROP DATABASE app;\n" + exported(keeper, "app"))
    assert shop.content("app") == before
    shop.psql("DROP TABLE sales.few;\n" + exported(keeper, "app", table="few"), "app")
    assert shop.psql("TABLE sales.few", "app") == rows


@pytest.mark.long
def test_names_are_read_in_the_encoding_of_their_database(shop: Postgres, keeper: Any) -> None:
    shop.psql("CREATE DATABASE old TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' STRATEGY file_copy")
    utf8 = "SET client_encoding = UTF8;\n"
    shop.psql(utf8 + "CREATE TABLE größe AS SELECT 'é' ä; CREATE TABLE maß AS SELECT 1", "old")
    keeper.backup(databases=("old",), exclude_table_data=("maß",))

    keeper.restore("old", table="größe", rename="früher")

    assert shop.psql(utf8 + "SELECT ä FROM früher", "old") == "é"
    with pytest.raises(HastewardError, match=r"the rows of public\.maß are not in the backup"):
        keeper.restore("old", table="maß", rename="x")


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("table", ["", "orders"], ids=["database", "table"])
def test_killed_after_any_command_a_copy_is_whole_or_undo_removes_it(
    shop: Postgres, keeper: Any, table: str
) -> None:
    keeper.backup()
    before, rows, host = shop.content("app"), shop.psql("TABLE sales.orders", "app"), keeper.host
    for at in itertools.count(1):
        keeper.host = dying = DyingHost(host, at, done=True)
        with contextlib.suppress(Death):
            keeper.restore("app", table=table, rename="before")
        keeper.host = host
        if table and shop.psql(TABLES, "app") == "before":
            assert shop.psql("TABLE sales.before", "app") == rows
            shop.psql("DROP TABLE sales.before", "app")
        elif shop.psql(LIVE):
            assert shop.psql("TABLE sales.orders", "before") == rows
            shop.psql("DROP DATABASE before")
        elif shop.psql(OURS, "app") or shop.names() != ["app"]:
            keeper.undo()
        assert (shop.names(), shop.psql(OURS, "app"), shop.content("app")) == (["app"], "", before), at
        if not dying.dead:
            break


def test_a_backup_leaves_out_the_table_of_a_killed_restore(shop: Postgres, keeper: Any) -> None:
    shop.psql("GRANT CONNECT ON DATABASE app TO PUBLIC")
    keeper.backup()
    host = keeper.host

    def die_once_loaded(_argv: object) -> None:
        if shop.psql(TABLES, "app"):
            raise Death

    keeper.host = Watched(host, die_once_loaded)
    with pytest.raises(Death):
        keeper.restore("app", table="orders", rename="before")
    keeper.host = host

    keeper.backup()
    assert keeper.verify(programs=str(shop.programs)).result is VerdictResult.VERIFIED
    keeper.restore("app", table="orders", rename="before")
    assert (shop.psql(TABLES, "app"), shop.psql(OURS, "app")) == ("before", "")
