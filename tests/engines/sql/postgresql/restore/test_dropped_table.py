"""A dropped table comes back whole: pg_dump sees no difference, or the restore names it."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import contextlib
import itertools
import re
from typing import Any

import pytest

from hasteward import HastewardError, Warned
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.kept.pipeline import list_kept
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, programs_of
from tests.engines.standalone.support.standalone_kit import (
    CLUSTER,
    PASSWORD,
    Death,
    DyingHost,
    Watched,
    engine,
)

pytestmark = pytest.mark.servers

#: Functions and types are closed to other roles. Texts and a function have the name of the table.
SHOP = r"""
CREATE ROLE clerk; CREATE ROLE "Read'er"; SET ROLE app;
ALTER DEFAULT PRIVILEGES REVOKE ALL ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES REVOKE ALL ON TYPES FROM PUBLIC;
CREATE SCHEMA "it's \ ""old"" ☃";
CREATE TYPE state AS ENUM ('new', 'paid'); CREATE SEQUENCE shared;
CREATE FUNCTION orders(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN $1 * 2;
CREATE FUNCTION stamp() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql
  AS $$BEGIN PERFORM FROM public.orders; NEW.note := 'stamped'; RETURN NEW; END$$;
CREATE TABLE orders (id serial PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY (START 7) UNIQUE,
  t int NOT NULL REFERENCES t ON DELETE CASCADE, up int REFERENCES orders, state state DEFAULT 'new',
  note text DEFAULT 'public.orders' CHECK (note <> ''), s int DEFAULT nextval('shared'),
  twice int GENERATED ALWAYS AS (orders(id)) STORED, span int4range, EXCLUDE USING gist (span WITH &&))
  WITH (fillfactor = 70);
INSERT INTO orders (t, up) VALUES (1, NULL), (2, 1);
ALTER TABLE orders ADD CHECK (id > 1) NOT VALID, REPLICA IDENTITY FULL, CLUSTER ON orders_pkey,
  ALTER note SET STATISTICS 5;
CREATE INDEX "by; state" ON orders (orders(t)) WHERE state = 'new';
CREATE STATISTICS "it's \ ""old"" ☃".both ON t, up FROM orders;
CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION stamp();
ALTER TABLE orders ENABLE ALWAYS TRIGGER stamp;
CREATE RULE tell AS ON UPDATE TO orders DO ALSO (NOTIFY a; SELECT count(*) FROM orders);
CREATE TABLE items (o int CONSTRAINT "of order" REFERENCES orders DEFERRABLE); INSERT INTO items VALUES (2);
CREATE POLICY own ON orders TO clerk USING (EXISTS (SELECT FROM t WHERE t.id = orders.t));
CREATE POLICY paid ON orders AS RESTRICTIVE USING (state = 'paid' OR EXISTS (TABLE items));
ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
COMMENT ON TABLE orders IS E'public.orders;\n\\echo'; COMMENT ON COLUMN orders.note IS 'a';
COMMENT ON INDEX "by; state" IS 'b'; COMMENT ON CONSTRAINT "of order" ON items IS 'c''\';
COMMENT ON POLICY own ON orders IS 'd'; COMMENT ON SEQUENCE orders_id_seq IS 'e';
GRANT SELECT ON orders TO clerk WITH GRANT OPTION; GRANT UPDATE (note) ON orders TO PUBLIC;
GRANT USAGE ON orders_id_seq, orders_n_seq TO clerk; REVOKE TRUNCATE ON orders FROM app;

CREATE TABLE log (id serial PRIMARY KEY, t int REFERENCES t) PARTITION BY RANGE (id);
CREATE TABLE "it's \ ""old"" ☃".log PARTITION OF log FOR VALUES FROM (0) TO (2);
CREATE TABLE recent PARTITION OF log DEFAULT PARTITION BY HASH (id);
CREATE TABLE recent_0 PARTITION OF recent FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE INDEX ON log (t); INSERT INTO log (t) VALUES (1), (2), (2); GRANT ALL ON log TO clerk;
CREATE TRIGGER stamp AFTER DELETE ON log FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE TABLE marks (id int REFERENCES log); INSERT INTO marks VALUES (1);
SET ROLE clerk; GRANT SELECT ON orders TO "Read'er";
"""
OURS = (
    "SELECT nspname FROM pg_namespace WHERE nspname ~ '^hasteward'"
    " UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'"
)
KEPT = (
    "SELECT format('DROP TABLE %I', relname) FROM pg_class WHERE relname ~ '^hasteward_old_[^_]*$' \\gexec\n"
)


@pytest.fixture
def shop(app: Postgres) -> Postgres:
    app.psql(SHOP, "app")
    return app


def left_out(keeper: Any) -> list[str]:
    events = keeper.reporter.events
    return [one.text for one in events if isinstance(one, Warned) and one.code == "restore.left_out"]


def come_back_and_undo(server: Postgres, keeper: Any, table: str) -> None:
    before = server.content("app")
    server.psql(f"DROP TABLE {table} CASCADE", "app")

    outcome = keeper.restore("app", table=table).outcome

    assert (outcome.restored, outcome.lacks, server.content("app")) == ((f"app.{table}",), (), before)
    keeper.undo()
    keeper.undo(keeper.last)
    assert server.content("app") == before
    keeper.undo(keeper.last)
    keeper.restore("app", table=table)
    server.psql(KEPT, "app")
    assert (server.content("app"), left_out(keeper)) == (before, [])


@pytest.mark.parametrize(
    "table", ["orders", *(pytest.param(one, marks=pytest.mark.long) for one in ("log", "recent"))]
)
def test_it_comes_back_as_it_was_also_after_an_undo(shop: Postgres, keeper: Any, table: str) -> None:
    keeper.backup()
    come_back_and_undo(shop, keeper, f"public.{table}")


@pytest.mark.timeout(600)
def test_it_comes_back_in_postgresql_18_also_from_an_older_version(shop: Postgres, keep: Any) -> None:
    server, older = Postgres(programs_of("18")), keep(shop)
    try:
        older.backup()
        keeper = keep(server)
        keeper.repository = older.repository
        keeper.restore()
        before = server.content("app")
        server.psql("DROP TABLE log CASCADE", "app")
        keeper.restore("app", table="public.log", force=True)
        assert server.content("app") == before

        newer = "ADD v int GENERATED ALWAYS AS (-id), ADD FOREIGN KEY (s) REFERENCES t NOT ENFORCED"
        server.psql(f"ALTER TABLE orders {newer}, ADD CONSTRAINT has_up NOT NULL up NOT VALID", "app")
        keeper.backup()
        for table in ("orders", "log", "recent"):
            come_back_and_undo(server, keeper, f"public.{table}")
    finally:
        server.stop()


@pytest.mark.long
def test_a_login_that_is_no_superuser_brings_it_back(shop: Postgres, keeper: Any) -> None:
    shop.psql(f"CREATE ROLE admin LOGIN BYPASSRLS PASSWORD {literal(PASSWORD)} IN ROLE app, clerk")
    shop.psql("ALTER DEFAULT PRIVILEGES FOR ROLE admin GRANT SELECT ON TABLES TO PUBLIC", "app")
    keeper.options["db_user"] = "admin"
    keeper.backup()
    shop.psql("ALTER ROLE admin NOBYPASSRLS")
    come_back_and_undo(shop, keeper, "public.orders")


def test_what_no_longer_fits_is_named_and_row_security_is_never_weakened(shop: Postgres, keeper: Any) -> None:
    shop.psql("CREATE VIEW v AS TABLE orders; CREATE VIEW w AS TABLE v", "app")
    keeper.backup()
    shop.psql("DROP TABLE orders, t CASCADE; DROP FUNCTION stamp CASCADE; DROP SEQUENCE shared", "app")
    shop.psql(
        """DROP ROLE "Read'er"; INSERT INTO items VALUES (3); ALTER TABLE items RENAME TO gone""", "app"
    )
    before = shop.content("app")

    for force, missing in ((False, "t"), (True, "items")):
        with pytest.raises(HastewardError, match=f'relation "public.{missing}" does not exist'):
            keeper.restore("app", table="orders", force=force)
    assert shop.content("app") == before
    shop.psql("ALTER TABLE gone RENAME TO items", "app")
    lacks = keeper.restore("app", table="orders", force=True).lacks

    assert [note for note in keeper.approval.plans[-1].notes if note.startswith("not restored")] == [
        "not restored: the privileges of Read'er (no such role)",
        "not restored, though they depended on it: view public.v; view public.w",
    ]
    assert [lack.name for lack in lacks] == [
        "trigger public.orders stamp in app",
        "policy public.orders own in app",
        "comment public.POLICY own ON orders in app",
        "foreign key of order of public.items in app",
        "foreign key orders_t_fkey of public.orders in app",
    ]
    assert re.fullmatch("CREATE TRIGGER stamp .* ENABLE ALWAYS TRIGGER stamp;", lacks[0].remedy, re.DOTALL)
    shop.psql("DELETE FROM items WHERE o = 3;" + lacks[-2].remedy, "app")
    count = "SELECT count(*) FROM orders;"
    assert shop.psql(f"SELECT nextval('shared'); {count} SET ROLE clerk; {count}", "app") == "3\n2\n0"
    # a new order 3 would have got the items of the lost one
    assert shop.psql("SELECT nextval('orders_id_seq'), nextval('orders_n_seq')", "app") == "4|9"


@pytest.mark.long
def test_an_undo_names_the_views_that_follow_and_its_partitions_count_as_kept(
    shop: Postgres, keeper: Any
) -> None:
    keeper.backup(databases=("app",))
    shop.psql("DROP TABLE log CASCADE", "app")
    keeper.restore("app", table="public.log")
    shop.psql("CREATE VIEW v AS TABLE log", "app")
    size = shop.psql("SELECT sum(pg_total_relation_size(relid)) FROM pg_partition_tree('log')", "app")

    keeper.undo()

    assert keeper.approval.plans[-1].notes == (
        "view public.v goes on reading this table, also if another one gets its name",
    )
    assert [data.size for data in list_kept(engine(), keeper.context(), CLUSTER)] == [int(size)]


def test_nothing_that_exists_is_replaced(app: Postgres, keeper: Any) -> None:
    app.psql(
        "CREATE TABLE u (id serial PRIMARY KEY); CREATE TABLE p (); CREATE TABLE c () INHERITS (p)", "app"
    )
    keeper.backup()
    app.psql("ALTER TABLE u RENAME TO broken; DROP TABLE c, t; CREATE VIEW t AS SELECT 1", "app")

    for table, refusal in (
        ("t", "has public.t already, and it is not a table"),
        ("u", "keeps them: public.u_id_seq; public.u_pkey"),
        ("c", "inherits from another"),
    ):
        with pytest.raises(HastewardError, match=refusal):
            keeper.restore("app", table=table, force=True)
    assert keeper.approval.plans[1:] == []


def test_no_superuser_runs_the_functions_of_the_table(app: Postgres, keeper: Any) -> None:
    app.psql(
        """
        SET ROLE app;
        CREATE FUNCTION who() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
          ASSERT NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user); RETURN 0; END$$;
        CREATE TABLE u (t int CHECK (t > who()) REFERENCES t); INSERT INTO u VALUES (1);
        CREATE INDEX ON u ((t + who()));
        CREATE TABLE p (i int) PARTITION BY LIST ((i + who()));
        CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1);
        RESET ROLE; ALTER TABLE t OWNER TO postgres;
        """,
        "app",
    )
    keeper.backup()
    before = app.content("app")
    app.psql("SET ROLE app; DROP TABLE u, p1", "app")

    keeper.restore("app", table="u")
    keeper.restore("app", table="p1")

    assert (app.content("app"), left_out(keeper)) == (before, [])
    keeper.undo()
    assert app.psql("TABLE pg_inherits", "app") == ""


def test_after_a_kill_backups_load_and_the_same_command_finishes(shop: Postgres, keeper: Any) -> None:
    keeper.backup()
    before, host = shop.content("app"), keeper.host
    shop.psql("DROP TABLE orders CASCADE", "app")

    def die_once_loaded(_argv: object) -> None:
        if shop.psql("SELECT 1 FROM pg_policy", "app"):
            raise Death

    keeper.host = Watched(host, die_once_loaded)
    with pytest.raises(Death):
        keeper.restore("app", table="orders")
    keeper.host = host

    keeper.backup()
    assert keeper.verify(programs=str(shop.programs)).result is VerdictResult.VERIFIED
    keeper.restore("app", table="orders")
    assert shop.content("app") == before


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_killed_after_any_command_it_is_whole_or_undo_removes_it(shop: Postgres, keeper: Any) -> None:
    keeper.backup()
    whole, host = shop.content("app"), keeper.host
    shop.psql("DROP TABLE orders CASCADE", "app")
    dropped = shop.content("app")
    for at in itertools.count(1):
        keeper.host = dying = DyingHost(host, at, done=True)
        with contextlib.suppress(Death):
            keeper.restore("app", table="orders")
        keeper.host = host
        if shop.psql(OURS, "app"):
            keeper.undo()
        assert shop.content("app") in ([whole, dropped] if dying.dead else [whole]), at
        shop.psql("DROP TABLE IF EXISTS orders CASCADE", "app")
        if not dying.dead:
            break
