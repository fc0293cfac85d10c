"""The large objects of a restored table come back, and no live one changes."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import HastewardError
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = pytest.mark.servers

FILES = """
CREATE EXTENSION lo; CREATE ROLE "o'""clerk"; SET ROLE app; CREATE DOMAIN scan AS lo;
CREATE TABLE files (id int PRIMARY KEY, note text, "the body" oid, scan scan, pages oid[]);
CREATE TRIGGER unlink BEFORE DELETE ON files FOR EACH ROW EXECUTE FUNCTION lo_manage(scan);
INSERT INTO files VALUES
  (1, '101', lo_from_bytea(101, 'one'), lo_from_bytea(102, ''), '[101:102]={103,NULL}'),
  (2, NULL, lo_from_bytea(103, repeat('long', 262144)::bytea), NULL, ARRAY[lo_from_bytea(104, 'page')]);
SELECT lo_from_bytea(105, 'of no row'); GRANT SELECT ON LARGE OBJECT 101, 104 TO "o'""clerk";
"""
CONTENT = """SELECT id, note, md5(lo_get("the body")), lo_get(scan), array_dims(pages),
 array(SELECT md5(lo_get(page)) FROM unnest(pages) page) FROM {} ORDER BY id"""
OBJECTS = "SELECT oid, lomowner::regrole, lomacl FROM pg_largeobject_metadata ORDER BY oid"
STAGED = "SELECT nspname FROM pg_namespace WHERE nspname ~ '^hasteward_new'"


@pytest.fixture
def shop(app: Postgres, keeper: Any) -> Postgres:
    app.psql(FILES, "app")
    keeper.backup(databases=("app",))
    return app


@pytest.mark.parametrize(("rename", "user"), [("", "postgres"), ("copy", "app")])
def test_they_come_back_with_a_dropped_table_and_with_a_copy(
    shop: Postgres, keeper: Any, rename: str, user: str
) -> None:
    shop.psql(f"ALTER ROLE app PASSWORD {literal(PASSWORD)}; SELECT lo_unlink(105)", "app")
    before = shop.psql(CONTENT.format("files"), "app"), shop.psql(OBJECTS, "app")
    shop.psql("DROP TABLE files; SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid <> 103", "app")

    keeper.restore("app", table="files", rename=rename, db_user=user)

    assert (shop.psql(CONTENT.format(rename or "files"), "app"), shop.psql(OBJECTS, "app")) == before
    assert shop.psql(STAGED, "app") == ""


def test_one_that_has_other_content_stays_for_its_other_rows_and_for_an_undo(
    shop: Postgres, keeper: Any
) -> None:
    saved = shop.psql(CONTENT.format("files"), "app")
    shop.psql("SELECT lo_put(101, 0, 'new'), lo_put(103, 1048576, '+'), lo_unlink(104)", "app")
    shop.psql("DELETE FROM files WHERE id = 2", "app")
    changed = shop.psql(CONTENT.format("files"), "app")

    keeper.restore("app", table="files", replace_table=True)

    assert shop.psql(CONTENT.format("files"), "app") == saved
    clerk_reads = """SET ROLE "o'""clerk"; SELECT lo_get(2147483647), lo_get(101)"""
    assert shop.psql(clerk_reads, "app") == "\\x6f6e65|\\x6e6577"
    keeper.undo()
    assert shop.psql(CONTENT.format("files"), "app") == changed


def test_a_refused_replacement_leaves_none(shop: Postgres, keeper: Any) -> None:
    shop.psql("SELECT lo_unlink(101); INSERT INTO files VALUES (3)", "app")
    shop.psql("CREATE TABLE uses (id int REFERENCES files); INSERT INTO uses VALUES (3)", "app")
    before = shop.psql(OBJECTS, "app")

    with pytest.raises(HastewardError, match="orphans"):
        keeper.restore("app", table="files", replace_table=True)

    assert (shop.psql(OBJECTS, "app"), shop.psql(STAGED, "app")) == (before, "")
