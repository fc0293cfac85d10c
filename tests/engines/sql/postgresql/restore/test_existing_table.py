"""``restore --replace-table`` replaces the rows of a table that exists, and changes nothing else."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import contextlib
import itertools
import re
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from hasteward import HastewardError, Refused, RestoreOutcome, RunFailed
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.kept.pipeline import list_kept
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, debian, exported, programs_of
from tests.engines.standalone.support.standalone_kit import (
    CLUSTER,
    PASSWORD,
    Death,
    DyingHost,
    Steward,
    engine,
)

pytestmark = pytest.mark.servers
long = pytest.mark.long

SHOP = r"""
SET ROLE app;
CREATE TYPE tier AS ENUM ('new', 'gold'); CREATE TYPE point2 AS (x float8, y float8);
CREATE TABLE lands (id int PRIMARY KEY); INSERT INTO lands VALUES (1), (2);
CREATE TABLE customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name varchar(20), tier tier,
  land int REFERENCES lands DEFERRABLE INITIALLY DEFERRED, boss int REFERENCES customers ON DELETE SET NULL,
  "it's {a} \ ""%s"" :☃" point2, twice int GENERATED ALWAYS AS (id * 2) STORED);
INSERT INTO customers VALUES (DEFAULT, 'secret', 'new', 1, 1, '(,)');
INSERT INTO customers VALUES (DEFAULT, '', NULL, 2, 1, '(0.30000000000000004,1)');
ALTER TABLE customers ADD CONSTRAINT named CHECK (name <> '') NOT VALID;
CREATE TABLE orders (customer int CONSTRAINT "of whom" REFERENCES customers ON DELETE CASCADE);
COMMENT ON CONSTRAINT "of whom" ON orders IS 'a\'; COMMENT ON CONSTRAINT named ON customers IS 'b';
CREATE TABLE notes (customer int); INSERT INTO orders VALUES (1), (2); INSERT INTO notes VALUES (1);
ALTER TABLE notes ADD FOREIGN KEY (customer) REFERENCES customers ON DELETE SET NULL NOT VALID;
CREATE VIEW names AS SELECT name FROM customers; GRANT SELECT (id) ON customers TO clerk;
"""
#: all that could change another table, hide rows, or show the kept ones
REACTIONS = """
SET ROLE app;
CREATE TABLE audit (what text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
  AS $$BEGIN INSERT INTO public.audit VALUES (TG_NAME); RETURN NULL; END$$;
CREATE TRIGGER usual BEFORE INSERT OR DELETE ON customers FOR EACH ROW EXECUTE FUNCTION audit();
CREATE TRIGGER always AFTER INSERT OR DELETE ON customers EXECUTE FUNCTION audit();
CREATE CONSTRAINT TRIGGER replica AFTER INSERT ON customers FOR EACH ROW EXECUTE FUNCTION audit();
CREATE RULE soft AS ON DELETE TO customers DO INSTEAD INSERT INTO audit VALUES ('rule');
ALTER TABLE customers ENABLE ALWAYS TRIGGER always, ENABLE REPLICA TRIGGER replica, ENABLE ALWAYS RULE soft,
  ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
RESET ROLE;
ALTER DEFAULT PRIVILEGES FOR ROLE postgres, app, admin GRANT SELECT ON TABLES TO clerk;
ALTER DEFAULT PRIVILEGES FOR ROLE postgres, app, admin GRANT USAGE ON SCHEMAS TO clerk;
ALTER DATABASE shop SET extra_float_digits = 0;
"""
SPOIL = "UPDATE customers SET name = 'x';"
NEW_CUSTOMER = "INSERT INTO customers (name) VALUES ('later');"
OURS = (
    "SELECT nspname FROM pg_namespace WHERE nspname ~ '^hasteward'"
    " UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'"
)


class Shop:
    """The database `shop`, and hasteward on its server."""

    def __init__(self, server: Postgres, steward: Steward) -> None:
        self.server = server
        self.steward = steward

    def sql(self, text: str) -> str:
        return self.server.psql(text, "shop")

    def backup(self, **options: Any) -> None:
        self.steward.backup(databases=("shop",), **options)

    def restore(self, table: str = "customers", **options: Any) -> RestoreOutcome:
        return self.steward.restore("shop", table=table, replace_table=True, **options).outcome

    def names(self) -> str:
        return self.sql("SELECT string_agg(name, ',' ORDER BY id) FROM customers")

    def content(self) -> str:
        """The definitions and rows, without kept rows and the values of sequences."""
        dump = self.server.program("pg_dump", "-U", "postgres", "-N", "hasteward_old_*", "shop")
        return re.sub(r".*(restrict |setval).*", "", dump)

    def kept(self) -> tuple[str, ...]:
        return tuple(data.name for data in list_kept(engine(), self.steward.context(), CLUSTER))

    @contextlib.contextmanager
    def refusing(self, code: str, message: str) -> Iterator[None]:
        before = self.content(), self.sql(OURS)
        with pytest.raises(HastewardError, match=message) as caught:
            yield
        assert (caught.value.code, "secret" in caught.value.message) == (code, False)
        assert (self.content(), self.sql(OURS)) == before

    @contextlib.contextmanager
    def transaction(self, first: str, last: str = "") -> Iterator[None]:
        """A transaction of the application, which runs `last` and commits at the end of the block."""
        psql = [*self.server.prefix, "psql", "-XAtq", "-vON_ERROR_STOP=1", "-Upostgres", "shop"]
        pipe, secret = subprocess.PIPE, {"PGPASSWORD": PASSWORD}
        with subprocess.Popen(psql, stdin=pipe, stdout=pipe, text=True, env=secret) as session:
            assert session.stdout
            print(f"BEGIN; {first} SELECT 'begun';", file=session.stdin, flush=True)
            assert "begun\n" in session.stdout
            yield
            session.communicate(f"{last} COMMIT;")
        assert session.returncode == 0

    def wait_until_blocked(self) -> None:
        while not self.sql("SELECT 1 FROM pg_locks WHERE NOT granted"):
            time.sleep(0.05)


@pytest.fixture(scope="module", params=["", pytest.param("18", marks=long)])
def server(request: pytest.FixtureRequest) -> Iterator[Postgres]:
    programs = programs_of(request.param) if request.param else debian()
    assert programs
    server = Postgres(programs, settings="-c wal_level=logical")
    try:
        server.psql(f"CREATE ROLE app; CREATE ROLE clerk; CREATE USER admin PASSWORD {literal(PASSWORD)}")
        server.psql("GRANT app TO admin")
        yield server
    finally:
        server.stop()


@pytest.fixture
def shop(server: Postgres, keep: Any) -> Shop:
    for name in server.names():
        server.psql(f'DROP DATABASE "{name}"')
    server.psql("ALTER ROLE postgres IN DATABASE template0 RESET ALL; CREATE DATABASE shop OWNER app")
    server.psql("ALTER ROLE admin IN DATABASE template0 RESET ALL")
    server.psql(SHOP, "shop")
    return Shop(server, keep(server))


@pytest.mark.parametrize("user", ["postgres", pytest.param("admin", marks=long)])
def test_only_its_rows_change_and_an_undo_keeps_later_writes(shop: Shop, user: str) -> None:
    shop.sql(REACTIONS)
    shop.backup()
    shop.steward.options["db_user"] = user
    shop.sql("INSERT INTO orders VALUES (2)")
    sound = shop.content()
    shop.sql(SPOIL)
    spoilt = shop.content()

    (kept,) = shop.restore().kept

    assert (shop.content(), shop.kept(), shop.steward.in_use()) == (sound, (kept,), [])
    holder = '"{1}".{2}'.format(*kept.split("."))
    readable = f"SELECT has_table_privilege('clerk', '{holder}', 'SELECT'); SET ROLE app; TABLE {holder}"
    assert shop.sql(readable) == "f"
    shop.sql("UPDATE customers SET name = 'since' WHERE id = 1")
    since = shop.content()
    shop.steward.undo()
    assert shop.content() == spoilt
    shop.steward.undo(shop.steward.last)
    assert shop.content() == since
    shop.steward.discard()
    assert shop.sql(OURS) == ""


def test_it_needs_its_flag_and_a_backup_of_the_rows(shop: Shop) -> None:
    shop.backup(exclude_table_data=("orders",))

    with pytest.raises(Refused) as caught:
        shop.steward.restore("shop", table="customers", force=True, force_is_inherited=True)

    assert caught.value.code == "restore.name_taken"
    offers = re.findall(r"diff --rows|--as|--force|--replace-table", caught.value.hint)
    assert offers == ["diff --rows", "--as", "--replace-table"]
    with pytest.raises(HastewardError, match=r"rows of (public\.)?orders"):
        shop.restore("orders")


def test_orphans_and_changed_columns_refuse_the_restore(shop: Shop) -> None:
    shop.backup()
    shop.sql(f"{NEW_CUSTOMER} INSERT INTO orders VALUES (3)")
    shop.sql("ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
    with shop.refusing("restore.orphans", "of whom of public.orders"):
        shop.restore()
    shop.sql("DELETE FROM orders; INSERT INTO notes VALUES (3)")
    with shop.refusing("restore.orphans", "of public.notes"):
        shop.restore()
    shop.sql("DELETE FROM customers; DELETE FROM lands")
    with shop.refusing("restore.orphans", "customers_land_fkey"):
        shop.restore()
    shop.sql("ALTER TABLE customers DROP tier, ADD age int, ALTER land TYPE bigint")
    with shop.refusing("restore.columns", "age is new; tier is gone; land was integer and is bigint"):
        shop.restore()


def test_orphans_changed_columns_and_another_table_refuse_the_undo(shop: Shop) -> None:
    shop.backup()
    shop.restore()
    for change, code, message in (
        (f"{NEW_CUSTOMER} INSERT INTO orders VALUES (3)", "restore.orphans", "of whom"),
        ("DELETE FROM customers; DELETE FROM lands", "restore.orphans", "customers_land_fkey"),
        # the kept rows do not hold up this migration
        ("ALTER TABLE customers ALTER tier TYPE text; DROP TYPE tier", "restore.columns", "tier was"),
        (
            "ALTER TABLE customers RENAME TO c; CREATE TABLE customers (LIKE c)",
            "restore.table_gone",
            "renamed",
        ),
    ):
        shop.sql(change)
        with shop.refusing(code, message):
            shop.steward.undo()


def test_a_row_that_is_committed_while_we_wait_for_the_lock_is_kept(shop: Shop) -> None:
    """The application takes its locks in the opposite order."""
    shop.backup()
    shop.sql("ALTER DATABASE shop SET default_transaction_isolation = 'repeatable read'")
    with ThreadPoolExecutor() as pool, shop.transaction("DELETE FROM notes;", NEW_CUSTOMER):
        restoring = pool.submit(shop.restore)
        shop.wait_until_blocked()

    assert "public.customers: 3 rows replaced and kept" in restoring.result().checks
    assert shop.steward.approval.plans[-1].gives_up[0].startswith("table shop.public.customers (2 live rows)")
    assert (shop.names(), shop.sql("SELECT nextval('customers_id_seq')")) == ("secret,", "4")
    shop.steward.undo()
    assert shop.names() == "secret,,later"


@long
def test_a_writer_that_has_locked_a_parent_row_does_not_deadlock(shop: Shop) -> None:
    shop.backup()
    with ThreadPoolExecutor() as pool, shop.transaction("SELECT FROM lands FOR UPDATE;", NEW_CUSTOMER):
        restoring = pool.submit(shop.restore)
        shop.wait_until_blocked()

    assert "public.customers: 3 rows replaced and kept" in restoring.result().checks
    assert "on table public.lands" in " ".join(shop.steward.approval.plans[-1].notes)


def test_a_foreign_key_that_is_added_after_the_plan_does_not_cascade(shop: Shop) -> None:
    shop.backup()
    migration = (
        "CREATE TABLE late (c int REFERENCES customers ON DELETE CASCADE); INSERT INTO late VALUES (1);"
    )
    with ThreadPoolExecutor() as pool, shop.transaction(migration):
        restoring = pool.submit(shop.restore)
        shop.wait_until_blocked()

    with pytest.raises(Refused, match="somebody has altered table"):
        restoring.result()
    assert shop.sql(f"TABLE late; {OURS}") == "1"


def test_no_superuser_runs_the_functions_of_the_table(shop: Shop) -> None:
    shop.sql("""SET ROLE app;
        CREATE FUNCTION zero() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0';
        CREATE FUNCTION who() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
          ASSERT NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user); RETURN 0; END$$;
        CREATE FUNCTION by_path() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN zero(); END';
        CREATE INDEX ON customers ((id + who())); CREATE INDEX ON orders ((customer + who()));
        ALTER TABLE customers ADD CHECK (id > who() + by_path())""")
    shop.backup()

    shop.restore()

    assert "(2 live rows)" in shop.steward.approval.plans[-1].gives_up[0]


@long
@pytest.mark.parametrize("user", ["postgres", "admin"])
def test_functions_have_the_search_path_of_the_application(shop: Shop, user: str) -> None:
    if int(shop.sql("SHOW server_version_num")) >= 170000:
        pytest.skip("since PostgreSQL 17, CREATE INDEX has a search path of its own")
    shop.sql("""CREATE SCHEMA extensions AUTHORIZATION app; CREATE EXTENSION unaccent SCHEMA extensions;
        SET ROLE app; CREATE SCHEMA lib; ALTER DATABASE shop SET search_path = lib, public;
        CREATE FUNCTION lib.suffix() RETURNS text LANGUAGE sql AS $$SELECT 'right'$$;
        CREATE FUNCTION public.suffix() RETURNS text LANGUAGE sql AS $$SELECT 'wrong'$$;
        CREATE FUNCTION slug(text) RETURNS text IMMUTABLE LANGUAGE plpgsql
          AS 'BEGIN RETURN unaccent($1) || suffix(); END';
        CREATE TABLE pages (title text, slug text GENERATED ALWAYS AS (slug(title)) STORED,
          id serial PRIMARY KEY, parent int REFERENCES pages);
        SET search_path = lib, public, extensions; INSERT INTO pages VALUES ('é');
        CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';
        CREATE INDEX ON pages (plain(title))""")
    shop.backup()
    shop.sql("SET search_path = public, extensions; TRUNCATE pages RESTART IDENTITY")
    shop.steward.options["db_user"] = user

    shop.restore("pages")

    query = "SET search_path = public, extensions; SELECT slug || nextval('pages_id_seq') FROM pages"
    assert shop.sql(query) == "eright2"


@long
def test_the_name_may_be_quoted_as_in_sql(shop: Shop) -> None:
    shop.sql('CREATE TABLE "User" AS SELECT 1 AS id')
    shop.backup()
    for name in ('"User"', 'public."User"'):
        shop.sql('DELETE FROM "User"')
        shop.restore(name)
        assert shop.sql('TABLE "User"') == "1"


@long
def test_the_plan_names_a_column_of_large_objects(shop: Shop) -> None:
    shop.sql("CREATE TABLE files AS SELECT lo_create(0) AS body")
    shop.backup()

    shop.restore("files")

    assert "only their numbers in column body" in " ".join(shop.steward.approval.plans[-1].notes)


@long
def test_rows_that_a_newer_constraint_rejects_are_not_shown(shop: Shop) -> None:
    shop.sql("UPDATE customers SET name = 'secret'")
    shop.backup()
    shop.sql("UPDATE customers SET name = id; ALTER TABLE customers ADD UNIQUE (name) INITIALLY DEFERRED")
    with shop.refusing("restore.rows_rejected", "customers_name_key"):
        shop.restore()
    shop.sql("ALTER TYPE tier RENAME VALUE 'new' TO 'fresh'")
    with shop.refusing("restore.rows_rejected", "fails with SQLSTATE 22P02"):
        shop.restore()


@pytest.mark.parametrize("user", ["postgres", pytest.param("admin", marks=long)])
def test_partitions_and_children_are_replaced_but_no_parent_of_children(shop: Shop, user: str) -> None:
    shop.sql("""SET ROLE app;
        CREATE TABLE log (id int PRIMARY KEY, land int REFERENCES lands) PARTITION BY RANGE (id);
        CREATE TABLE early PARTITION OF log FOR VALUES FROM (0) TO (2);
        CREATE TABLE recent PARTITION OF log DEFAULT; INSERT INTO log VALUES (1, 1), (2, 1);
        CREATE TABLE marks (id int REFERENCES log ON DELETE CASCADE) PARTITION BY LIST (id);
        CREATE TABLE all_marks PARTITION OF marks DEFAULT; INSERT INTO marks VALUES (1), (2);
        ALTER TABLE all_marks ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ASSERT false; END';
        CREATE TRIGGER fail AFTER DELETE ON log FOR EACH ROW EXECUTE FUNCTION fail();
        CREATE TABLE parent (land int); CREATE TABLE child () INHERITS (parent); INSERT INTO child VALUES (1)
        """)
    shop.backup()
    shop.steward.options["db_user"] = user
    sound = shop.content()
    for table in ("log", "recent", "child"):
        shop.sql(f"UPDATE {table} SET land = 2")
        shop.restore(table)
        assert shop.content() == sound

    shop.sql(
        "INSERT INTO log VALUES (3); INSERT INTO marks VALUES (3); CREATE TABLE heir () INHERITS (child)"
    )
    with shop.refusing("restore.orphans", "of public.marks"):
        shop.restore("recent")
    with shop.refusing("restore.table_not_whole", "public.heir"):
        shop.restore("child")


@long
def test_two_restores_are_undone_also_after_a_restore_of_the_database(shop: Shop) -> None:
    shop.backup()
    runs = {}
    for name in ("a", "b"):
        shop.sql(f"UPDATE customers SET name = '{name}'")
        shop.restore()
        runs[name] = shop.steward.last
    shop.backup()
    assert "hasteward_old" not in exported(shop.steward, "shop")
    assert shop.steward.verify(programs=str(shop.server.programs)).result is VerdictResult.VERIFIED
    shop.steward.restore("shop")
    with shop.refusing("undo.nothing_kept", runs["b"]):
        shop.steward.undo(runs["b"])
    shop.steward.undo()

    for name in ("b", "a"):
        shop.steward.undo(runs[name])
        assert shop.names() == f"{name},{name}"


@long
def test_without_keep_old_nothing_stays_and_a_restarted_sequence_advances(shop: Shop) -> None:
    shop.backup()
    shop.sql("TRUNCATE customers RESTART IDENTITY CASCADE")

    assert shop.restore(keep_old=False).kept == ()

    assert (shop.sql(NEW_CUSTOMER + OURS), shop.names()) == ("", "secret,,later")
    with shop.refusing("undo.nothing_kept", "run"):
        shop.steward.undo()


@long
def test_a_publication_of_all_tables_sends_only_the_rows_of_the_table(shop: Shop) -> None:
    shop.backup()
    shop.sql(
        "CREATE PUBLICATION p FOR ALL TABLES; SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
    )
    try:
        shop.restore()
        shop.steward.undo()
        changes = "pg_logical_slot_get_binary_changes('s', NULL, NULL, 'proto_version', '1', {})"
        kinds = shop.sql("SELECT chr(get_byte(data, 0)) FROM " + changes.format("'publication_names', 'p'"))
    finally:
        shop.sql("SELECT pg_drop_replication_slot('s')")

    assert re.sub("[^IUDT]", "", kinds) == "DDIIDDII"
    assert shop.sql("SELECT relpersistence FROM pg_class WHERE relname ~ '^hasteward'") == "p"


def test_a_lasting_lock_ends_the_run_and_its_holder_is_named(shop: Shop) -> None:
    shop.backup()
    with shop.transaction("LOCK customers;"), pytest.raises(RunFailed, match="blocked by session"):
        shop.restore()
    assert shop.sql(OURS) == ""


@long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("killed", ["restore", "undo"])
def test_after_a_kill_at_any_command_an_undo_gives_the_rows_before(shop: Shop, killed: str) -> None:
    shop.backup()
    steward, host = shop.steward, shop.steward.host
    shop.sql(SPOIL)
    spoilt = shop.content()
    for at in itertools.count(1):
        if killed == "undo":
            shop.restore()
        steward.host = dying = DyingHost(host, at, done=True)
        with contextlib.suppress(Death):
            steward.undo() if killed == "undo" else shop.restore()
        steward.host = host
        assert shop.names() in {"x,x", "secret,"}, at
        steward.undo()
        assert shop.content() == spoilt, at
        assert not re.search("hasteward_(new|load)", shop.sql(OURS)), at
        if not dying.dead:
            break
