"""One index, constraint or view that cannot be created does not cost the database."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import MAY_SKIP, OBJECT_FAILED, RunFailed
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import DATABASES, Postgres, drill, finely_cut
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = pytest.mark.servers

EMPTY = """DROP DATABASE IF EXISTS shop;
CREATE DATABASE shop OWNER clerk TEMPLATE template0 ENCODING LATIN1 LOCALE 'C';"""
AS_CLERK = "SET client_encoding = 'UTF8'; SET ROLE clerk;"
SHOP = r"""
CREATE FUNCTION inner_fold(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT lower($1)';
CREATE FUNCTION fold(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT inner_fold($1)';
CREATE FUNCTION plain(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END';
CREATE FUNCTION number(text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 1; END';
CREATE DOMAIN listed AS int CHECK (VALUE > 0);
CREATE DOMAIN small AS int CONSTRAINT few CHECK (VALUE < 9 OR current_setting('a.old', true) IS NOT NULL);
COMMENT ON CONSTRAINT few ON DOMAIN small IS 'few';
CREATE TABLE tags (id int PRIMARY KEY, name text DEFAULT '),', n small, l listed[],
  CONSTRAINT "it's, (new" CHECK (id < 9 OR current_setting('a.old', true) IS NOT NULL));
COMMENT ON CONSTRAINT "it's, (new" ON tags IS 'a \ check'; COMMENT ON CONSTRAINT tags_pkey ON tags IS 'key';
ALTER TABLE tags CLUSTER ON tags_pkey, REPLICA IDENTITY USING INDEX tags_pkey, ENABLE ROW LEVEL SECURITY;
CREATE TABLE heirs (CHECK (id > 0), CHECK (fold(name) <> '')) INHERITS (tags);
CREATE TABLE words (w text CHECK (fold(w) <> ''), f text GENERATED ALWAYS AS (fold(w)) STORED);
INSERT INTO words VALUES ('A');
CREATE INDEX needs_path ON tags (fold(name)); CREATE INDEX numbered ON tags (number(name));
CREATE TABLE posts (tag int REFERENCES tags CHECK (tag > 0), body text) PARTITION BY LIST (tag);
ALTER TABLE posts ADD CONSTRAINT unproven CHECK (body <> '') NOT VALID;
COMMENT ON CONSTRAINT unproven ON posts IS 'valid only in the partition';
CREATE TABLE all_posts PARTITION OF posts DEFAULT;
CREATE INDEX search ON posts (plain(body)); COMMENT ON INDEX search IS 'as in Odoo';
INSERT INTO tags VALUES (1, 'secret', 1, '{1}'); INSERT INTO posts VALUES (1, 'a');
CREATE VIEW grouped AS SELECT id, name FROM tags GROUP BY id;
CREATE MATERIALIZED VIEW folded AS SELECT fold(name) FROM tags;
"""
#: no dump has a function of pg_catalog
UNDUMPED = "CREATE FUNCTION pg_catalog.undumped() RETURNS int LANGUAGE sql AS 'SELECT 1';"
VIEWS = """
CREATE VIEW größe AS SELECT undumped() AS n; COMMENT ON COLUMN größe.n IS 'ä';
GRANT SELECT ON größe TO PUBLIC; ALTER VIEW größe ALTER n SET DEFAULT 1;
CREATE RULE twice AS ON INSERT TO größe DO INSTEAD (NOTIFY a; NOTIFY b);
CREATE MATERIALIZED VIEW sizes AS TABLE größe; CREATE INDEX by_size ON sizes (n);
"""
DAMAGE = """
SET a.old = on;
UPDATE pg_index SET indisunique = false WHERE indexrelid = 'tags_pkey'::regclass;
INSERT INTO tags VALUES (1, 'twin', 1), (10, 'old', 10);
UPDATE pg_index SET indisunique = true WHERE indexrelid = 'tags_pkey'::regclass;
ALTER FUNCTION plain STABLE;
CREATE OR REPLACE FUNCTION number(text) RETURNS int LANGUAGE plpgsql IMMUTABLE
  AS 'BEGIN RETURN $1::int; END';
"""
CURE = """
DELETE FROM tags WHERE name <> 'secret'; ALTER FUNCTION plain IMMUTABLE;
CREATE OR REPLACE FUNCTION number(text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 1; END';
"""
LONG = pytest.mark.long


@pytest.fixture
def shop(clean: Postgres) -> Postgres:
    clean.psql(f"CREATE ROLE clerk LOGIN CREATEDB PASSWORD {literal(PASSWORD)}; {EMPTY}")
    content = SHOP
    if int(clean.psql("SHOW server_version_num")) >= 170000:  # it builds indexes without a search path
        content = SHOP.replace("SELECT inner_fold", "SELECT public.inner_fold")
    clean.psql(AS_CLERK + content, "shop")
    return clean


def back_up(shop: Postgres, keeper: Any, way: str) -> None:
    """Make a backup, and prepare the server for this `way` of loading it."""
    if way in {"owner", "in place"}:
        keeper.options["db_user"] = "clerk"
    if way in {"parallel", "owner"}:
        with finely_cut():
            keeper.backup()
    else:
        keeper.backup()
    if way == "in place":
        shop.psql(f"ALTER ROLE clerk NOCREATEDB; {EMPTY}")


@pytest.mark.parametrize(
    "way",
    ["parallel", *(pytest.param(way, marks=LONG) for way in ("in place", "role", "superuser", "owner"))],
)
def test_force_gets_the_rows_and_the_listed_sql_gets_the_rest(shop: Postgres, keeper: Any, way: str) -> None:
    shop.psql(UNDUMPED + AS_CLERK + VIEWS, "shop")
    healthy = shop.content("shop")["shop"]
    shop.psql(DAMAGE, "shop")
    back_up(shop, keeper, way)
    with pytest.raises(RunFailed, match=r'^view public\."größe" in database shop cannot be created'):
        keeper.restore(as_superuser=way == "superuser")

    skipped = keeper.restore(force=True, as_superuser=way == "superuser").outcome.skipped

    assert MAY_SKIP in keeper.approval.plans[-1].notes
    assert {f"{item.kind} {item.name}" for item in skipped} == {
        'view public."größe"',
        "view public.grouped",
        "materialized view public.sizes",
        "index public.by_size",
        "index public.search",
        "index public.all_posts_plain_idx",
        "index public.numbered",
        "constraint tags_pkey on public.tags",
        "constraint posts_tag_fkey on public.posts",
        'constraint "it\'s, (new" on public.tags',
        "constraint few on public.small",
    }
    assert "secret" not in repr(skipped)
    assert shop.psql("SELECT count(*) FROM tags; SELECT count(*) FROM folded", "shop") == "3\n3"
    with pytest.raises(AssertionError, match="this view was skipped"):
        shop.psql("TABLE grouped", "shop")
    shop.psql(
        f"SET client_encoding = 'UTF8'; {UNDUMPED}{CURE}" + "\n".join(item.sql for item in skipped), "shop"
    )
    assert shop.content("shop")["shop"] == healthy


@pytest.mark.long
@pytest.mark.parametrize(
    ("way", "force"),
    [
        ("role", True),
        ("in place", False),
        ("owner", False),
        ("owner", True),
    ],
)
def test_a_healthy_database_comes_back_exactly(shop: Postgres, keeper: Any, way: str, force: bool) -> None:
    healthy = shop.content("shop")["shop"]
    back_up(shop, keeper, way)

    assert keeper.restore(force=force).outcome.skipped == ()

    assert shop.content("shop")["shop"] == healthy
    assert shop.psql("TABLE folded", "shop") == "secret"


@LONG
def test_force_changes_no_kind_of_healthy_object(clean: Postgres, keeper: Any) -> None:
    clean.fill()
    healthy = clean.content(*DATABASES)
    keeper.backup()

    assert keeper.restore(force=True, as_superuser=True, keep_old=False).outcome.skipped == ()

    assert clean.content(*DATABASES) == healthy


def test_a_backup_that_fails_verify_is_restored_as_latest_and_undone(shop: Postgres, keeper: Any) -> None:
    shop.psql("DROP TABLE all_posts; ALTER FUNCTION plain STABLE; CREATE DATABASE beside", "shop")
    shop.psql("CREATE TABLE t AS SELECT 7", "beside")
    keeper.backup()
    shop.psql("DELETE FROM t", "beside")

    verdict = drill(keeper)
    with pytest.raises(RunFailed, match=r"^index public\.search in database shop .* IMMUTABLE") as caught:
        keeper.restore(force=True, force_is_inherited=True)

    assert verdict.result is VerdictResult.DIFFERS
    assert verdict.differences[0].startswith(caught.value.message)
    assert (caught.value.code, caught.value.hint.split()[-1]) == (OBJECT_FAILED, "--force")
    assert shop.names() == ["beside", "shop"]
    keeper.restore(skip_broken=True)
    assert shop.psql("TABLE t", "beside") == "7"
    keeper.undo()
    assert shop.psql("SELECT to_regclass('search')", "shop") == "search"


@pytest.mark.long
def test_a_view_that_stays_empty_is_named_without_values(app: Postgres, keeper: Any) -> None:
    app.psql(
        """CREATE TABLE words (w text); CREATE MATERIALIZED VIEW once AS TABLE words;
        CREATE UNIQUE INDEX ON once (w); INSERT INTO words VALUES ('private'), ('private')""",
        "app",
    )
    keeper.backup()

    (lack,) = keeper.restore().lacks

    assert (lack.name, lack.remedy) == ("app.public.once", "REFRESH MATERIALIZED VIEW public.once;")
    assert lack.reason.endswith('could not create unique index "once_w_idx" (SQLSTATE 23505)')
    assert "private" not in str(keeper.reporter.events)


def test_a_check_that_stops_the_rows_is_named_without_them(shop: Postgres, keeper: Any) -> None:
    shop.psql("SET a.old = on; INSERT INTO tags VALUES (10, 'secret')", "shop")
    keeper.backup()

    with pytest.raises(RunFailed, match=r"^constraint it's, \(new on public\.tags in database") as caught:
        keeper.restore()
    (skipped,) = keeper.restore("shop", rename="copy", force=True).outcome.skipped

    assert "secret" not in caught.value.message
    assert skipped.database == "copy"


@pytest.mark.parametrize(
    "trouble",
    [
        "RAISE disk_full",
        pytest.param("RAISE lock_not_available", marks=LONG),
        pytest.param("PERFORM pg_cancel_backend(pg_backend_pid()), pg_sleep(9)", marks=LONG),
        pytest.param("PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(9)", marks=LONG),
    ],
)
def test_trouble_of_the_server_is_no_bad_object(shop: Postgres, keeper: Any, trouble: str) -> None:
    function = "FUNCTION number(text) RETURNS int LANGUAGE plpgsql IMMUTABLE"
    shop.psql(f"CREATE OR REPLACE {function} AS 'BEGIN {trouble}; END'", "shop")
    keeper.backup()

    for force in (False, True):
        with pytest.raises(RunFailed) as caught:
            keeper.restore(force=force)

        assert caught.value.code == "load.failed"
        assert shop.names() == ["shop"]


@pytest.mark.parametrize(
    "guard",
    [
        pytest.param("POLICY p ON tags USING (id = undumped())", marks=LONG),
        (
            "TRIGGER t BEFORE UPDATE ON tags FOR EACH ROW WHEN (undumped() = 1)"
            " EXECUTE FUNCTION suppress_redundant_updates_trigger()"
        ),
    ],
    ids=["policy", "trigger"],
)
def test_no_trigger_or_policy_is_skipped(shop: Postgres, keeper: Any, guard: str) -> None:
    shop.psql(f"{UNDUMPED} CREATE {guard}", "shop")
    keeper.backup()

    with pytest.raises(RunFailed, match="undumped") as caught:
        keeper.restore(force=True)

    assert "--table" in caught.value.hint
    assert shop.names() == ["shop"]
