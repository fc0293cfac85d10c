"""The dumps of pg_dump and pg_dumpall, imported and then restored into a real server."""

from __future__ import annotations

import gzip
import shutil
from pathlib import Path
from typing import Any

import pytest

from hasteward import HastewardError

from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

SHOP = """
CREATE ROLE app LOGIN PASSWORD 'secret'; CREATE ROLE "Read, er"; CREATE ROLE second;
CREATE DATABASE shop OWNER app; ALTER DATABASE shop SET work_mem = '7MB'; COMMENT ON DATABASE shop IS 'ours';
REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC;
\\connect shop
SET SESSION AUTHORIZATION app;
CREATE TABLE orders (id serial PRIMARY KEY, note text);
INSERT INTO orders (note)
 SELECT E'it''s ä\\n\\\\connect x\\nDROP ROLE app;' || i FROM generate_series(1, 3000) i;
CREATE VIEW recent AS SELECT * FROM orders WHERE id > 2990;
CREATE FUNCTION f() RETURNS text LANGUAGE sql AS $$SELECT '
\\q
GRANT x TO nobody;
'$$;
CREATE POLICY few ON orders TO "Read, er" USING (id < 5);
GRANT SELECT ON orders TO "Read, er" WITH GRANT OPTION;
SELECT lo_from_bytea(4711, 'large');
RESET SESSION AUTHORIZATION; SET SESSION AUTHORIZATION "Read, er";
GRANT SELECT ON orders TO second;
"""
MORE_TABLES = """
CREATE TABLE other AS SELECT 1 AS n; CREATE TABLE queue (n int);
CREATE TABLE "Größe" (n int) PARTITION BY LIST (n);
CREATE TABLE "Größe 1" PARTITION OF "Größe" FOR VALUES IN (1); INSERT INTO "Größe" VALUES (1);
"""
LOGINS = "SELECT rolname, rolcanlogin FROM pg_roles WHERE oid > 16383 ORDER BY 1"


@pytest.fixture
def server(postgres: Any) -> Any:
    postgres.psql(SHOP)
    yield postgres
    postgres.wipe()


def dumped(server: Any, folder: Path, program: str, *options: str) -> Path:
    """Run a dump program as a cron script would, and return its file or directory."""
    own = server.folder / "dump"
    server.program(program, "-U", "postgres", "-f", str(own), *options)
    return Path(shutil.move(own, folder / "dump"))


def failure_of(keeper: Any, dump: Path, database: str = "") -> HastewardError:
    with pytest.raises(HastewardError) as caught:
        keeper.imported(dump, database)
    assert keeper.repository.snapshots() == []
    return caught.value


@pytest.mark.parametrize("options", [(), ("--clean",)])
def test_a_whole_server_comes_back_from_pg_dumpall(
    postgres: Any, keeper: Any, tmp_path: Path, options: Any
) -> None:
    postgres.fill()
    try:
        before = postgres.content(*postgres_kit.DATABASES)
        snapshot = keeper.imported(dumped(postgres, tmp_path, "pg_dumpall", *options)).snapshot
        postgres.wipe()

        keeper.restore(snapshot=snapshot.id, as_superuser=True)

        assert postgres.content(*postgres_kit.DATABASES) == before
        assert snapshot.selection == ()
    finally:
        postgres.wipe()


@pytest.mark.parametrize("options", [("-Fc",), ("-Fd",), ("-Ft",), ("--create", "--clean", "--inserts")])
def test_a_database_comes_back_with_owners_that_cannot_log_in(
    server: Any, keeper: Any, tmp_path: Path, options: Any
) -> None:
    before = server.content("shop")["shop"]
    snapshot = keeper.imported(dumped(server, tmp_path, "pg_dump", *options, "shop")).snapshot
    server.wipe()

    result = keeper.restore(snapshot=snapshot.id)

    assert (server.content("shop")["shop"], result.lacks) == (before, ())
    assert server.psql(LOGINS) == "Read, er|f\napp|f\nsecond|f"
    assert snapshot.selection == ("database:shop",)


@pytest.mark.parametrize("options", [(), ("--clean",)])
def test_a_dump_without_its_database_keeps_the_properties_of_the_live_one(
    server: Any, keeper: Any, tmp_path: Path, options: Any
) -> None:
    before = server.content("shop")
    dump = dumped(server, tmp_path, "pg_dump", *options, "shop")
    dump.write_bytes(gzip.compress(dump.read_bytes().replace(b"\n", b"\r\n")))
    assert failure_of(keeper, dump).hint == "add --database NAME"
    snapshot = keeper.imported(dump, "shop").snapshot
    server.psql("DELETE FROM orders", "shop")

    keeper.restore(snapshot=snapshot.id)

    assert server.content("shop") == before
    keeper.undo()
    assert server.psql("SELECT count(*) FROM orders", "shop") == "0"


def test_a_new_database_gets_the_locale_of_its_server_and_the_import_passes_a_restore_test(
    server: Any, keeper: Any, tmp_path: Path
) -> None:
    snapshot = keeper.imported(dumped(server, tmp_path, "pg_dump", "-Fc", "shop"), "other").snapshot

    keeper.restore(snapshot=snapshot.id)

    assert server.psql("SELECT datcollate FROM pg_database WHERE datname = 'other'") == "C.UTF-8"
    assert keeper.verify(snapshot.id).result == "verified"


def test_the_scratch_servers_superuser_is_no_login_on_a_server_that_has_another(
    keep: Any, tmp_path: Path
) -> None:
    (tmp_path / "dump").write_text("CREATE TABLE t (n int); -- it's by hand\nINSERT INTO t VALUES (1);")
    server = postgres_kit.Postgres(postgres_kit.debian(), superuser="admin")
    try:
        keeper = keep(server)
        keeper.options["db_user"] = "admin"

        keeper.restore(snapshot=keeper.imported(tmp_path / "dump", "shop").snapshot.id)

        assert (server.psql("TABLE t", "shop"), server.psql(LOGINS)) == ("1", "postgres|f")
    finally:
        server.stop()


def test_a_tablespace_is_not_created_in_its_own_directory(server: Any, keeper: Any, tmp_path: Path) -> None:
    folder = server.folder / "space"
    folder.mkdir()
    shutil.chown(folder, server.user)
    server.psql(f"CREATE TABLESPACE fast OWNER app LOCATION '{folder}'")
    try:
        server.psql("ALTER TABLE orders SET TABLESPACE fast", "shop")
        before = server.content("shop")

        keeper.restore(snapshot=keeper.imported(dumped(server, tmp_path, "pg_dumpall")).snapshot.id)

        assert server.content("shop") == before
    finally:
        for name in server.names():
            server.psql(f'DROP DATABASE "{name}"')
        server.psql("DROP TABLESPACE fast")


@pytest.mark.parametrize("options", [("--create",), ("-Fc",), ("-Ft",), ("-Fd",), ("-Fd", "-Z0")])
def test_a_dump_that_is_cut_is_refused(server: Any, keeper: Any, tmp_path: Path, options: Any) -> None:
    dump = dumped(server, tmp_path, "pg_dump", *options, "shop")
    file = max(dump.glob("[0-9]*"), key=lambda path: path.stat().st_size) if dump.is_dir() else dump
    content = file.read_bytes()
    file.write_bytes(content[: content.rindex(b"\n", 0, len(content) * 3 // 4) + 1])

    assert failure_of(keeper, dump).code == "import.cut"


@pytest.mark.parametrize(
    ("sql", "reason"),
    [
        (
            "CREATE TABLE t (n int);\n\nINSERT INTO u VALUES ('private');\n",
            'line 3: relation "u" does not exist at character 13',
        ),
        (
            "CREATE TABLE t (n int);\n\\q\nINSERT INTO t VALUES (1);\n",
            "it has psql's command \\q in a form that no dump needs",
        ),
        (
            "CREATE TABLE t (n int);\n\\connect shop postgres elsewhere\n",
            "it has psql's command \\connect in a form that no dump needs",
        ),
        (
            "CREATE TABLE t (n int); \\q\nINSERT INTO t VALUES (1);\n",
            "line 1: backslash commands are restricted; only \\unrestrict is allowed",
        ),
    ],
)
def test_a_dump_that_does_not_load_is_refused_with_its_first_error(
    keeper: Any, tmp_path: Path, sql: str, reason: str
) -> None:
    (tmp_path / "dump").write_text(sql)

    assert failure_of(keeper, tmp_path / "dump", "shop").message == f"{tmp_path}/dump does not load: {reason}"


@pytest.mark.parametrize(
    ("options", "absent"),
    [
        (("-Fc", "--exclude-table=other"), "table shop.public.other"),
        (("--schema-only",), "all rows of shop"),
        (("--exclude-table-data=other",), "the rows of shop.public.other"),
        (("-Fc", '--exclude-table-data="Größe 1"'), "the rows of shop.public.Größe 1"),
    ],
)
def test_a_dump_of_a_part_replaces_the_database_only_with_force(
    server: Any, keeper: Any, tmp_path: Path, options: Any, absent: str
) -> None:
    server.psql(MORE_TABLES, "shop")
    snapshot = keeper.imported(dumped(server, tmp_path, "pg_dump", *options, "shop"), "shop").snapshot
    server.psql('CREATE TABLE newer PARTITION OF "Größe" DEFAULT; INSERT INTO queue VALUES (1)', "shop")

    with pytest.raises(HastewardError) as caught:
        keeper.restore(snapshot=snapshot.id)

    assert caught.value.message == f"this restore would remove what the imported dump does not have: {absent}"
    assert keeper.restore(snapshot=snapshot.id, force=True).lacks == ()


def test_our_own_export_can_be_imported(server: Any, keeper: Any, tmp_path: Path) -> None:
    before = server.content("shop")
    keeper.backup()
    (tmp_path / "dump").write_text(postgres_kit.exported(keeper))
    snapshot = keeper.imported(tmp_path / "dump").snapshot
    server.wipe()

    keeper.restore(snapshot=snapshot.id)

    assert server.content("shop") == before
