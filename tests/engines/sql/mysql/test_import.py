"""The dumps of mariadb-dump and mysqldump, imported and then restored into a real server."""

from __future__ import annotations

import lzma
from pathlib import Path
from typing import Any

import pytest

from hasteward import HastewardError

from tests.engines.sql.mysql.support.mysql_kit import (
    PROGRAMS,
    PROGRAMS_5_7,
    needs_mysql,
    needs_mysql_5_7,
    running,
)
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

BOTH = ("shop", "we-ird `x")
ACCOUNTS = "SELECT user, host FROM mysql.user ORDER BY 1, 2"
CLERK = "SHOW CREATE USER clerk; SHOW GRANTS FOR clerk; SHOW GRANTS FOR reader"
SMALL = """CREATE DATABASE small; USE small; CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 7;
CREATE USER app@localhost IDENTIFIED BY 'not-a-secret' WITH MAX_USER_CONNECTIONS 7;
GRANT PROCESS, EVENT ON *.* TO app@localhost; GRANT SELECT ON small.* TO app@localhost"""


def dumped(server: Any, folder: Path, *options: str) -> Path:
    (folder / "dump").write_bytes(server.dump(*options))
    return folder / "dump"


def failure_of(steward: Any, dump: Path, database: str = "") -> HastewardError:
    with pytest.raises(HastewardError) as caught:
        steward.imported(dump, database)
    assert steward.repository.snapshots() == []
    return caught.value


@pytest.mark.parametrize(
    "options", [("--routines", "--events"), ("--events", "--add-drop-database", "--skip-comments")]
)
def test_all_databases_come_back_with_their_accounts_and_no_other(
    shop: Any, steward: Any, tmp_path: Path, options: Any
) -> None:
    before = (shop.content(*BOTH), shop.sql(CLERK), shop.sql(ACCOUNTS))
    imported = steward.imported(dumped(shop, tmp_path, "--all-databases", *options))
    shop.sql("DROP DATABASE shop; DROP DATABASE `we-ird ``x`; DROP USER clerk; DROP ROLE reader")

    result = steward.restore(snapshot=imported.snapshot.id)

    assert (shop.content(*BOTH), shop.sql(CLERK), shop.sql(ACCOUNTS)) == before
    assert (imported.gaps, result.lacks, imported.snapshot.selection) == ((), (), ())


def test_one_schema_is_named_by_the_dumps_header_and_keeps_the_live_character_set(
    shop: Any, steward: Any, tmp_path: Path
) -> None:
    name = BOTH[1]
    before = (shop.content(name), shop.sql(ACCOUNTS))
    dump = dumped(shop, tmp_path, name)
    dump.write_bytes(lzma.compress(dump.read_text().replace("\n", "\r\n").encode("utf-16")))
    snapshot = steward.imported(dump).snapshot
    shop.sql("DELETE FROM t", name)

    steward.restore(snapshot=snapshot.id)

    assert (shop.content(name), shop.sql(ACCOUNTS)) == before
    assert steward.verify(snapshot.id).result == "verified"


def test_a_missing_definer_is_created_locked_and_its_view_works(
    shop: Any, steward: Any, tmp_path: Path
) -> None:
    shop.sql("CREATE DEFINER = clerk VIEW few AS SELECT n FROM t", BOTH[1])
    dump = dumped(shop, tmp_path, "--skip-comments", BOTH[1])
    assert failure_of(steward, dump).hint == "add --database NAME"
    snapshot = steward.imported(dump, "new_one").snapshot
    grants = shop.sql(CLERK)

    steward.restore(snapshot=snapshot.id)
    assert shop.sql(CLERK) == grants
    shop.sql("DROP DATABASE new_one; DROP USER clerk")
    result = steward.restore(snapshot=snapshot.id)

    assert (shop.sql("SELECT * FROM new_one.few"), result.lacks) == ("1\n2\n", ())
    assert shop.sql("SHOW CREATE USER clerk") == "CREATE USER `clerk`@`%` ACCOUNT LOCK\n"


@pytest.mark.parametrize("options", [(), ("--skip-comments",)])
def test_a_dump_that_is_cut_between_two_statements_is_refused(
    shop: Any, steward: Any, tmp_path: Path, options: Any
) -> None:
    dump = dumped(shop, tmp_path, *options, "--databases", "shop")
    dump.write_bytes(b"".join(dump.read_bytes().rpartition(b"UNLOCK TABLES;\n")[:2]))

    assert failure_of(steward, dump).code == "import.cut"


def test_a_dump_that_does_not_load_is_refused_with_its_first_error(steward: Any, tmp_path: Path) -> None:
    (tmp_path / "dump").write_text(
        "CHANGE MASTER TO\nMASTER_HOST='x';\nCREATE TABLE t (n INT);\nINSERT INTO u VALUES ('private');\n"
    )

    assert failure_of(steward, tmp_path / "dump", "shop").message == (
        f"{tmp_path}/dump does not load: ERROR 1146 (42S02) at line 4: Table 'shop.u' doesn't exist"
    )


def test_a_users_table_in_the_servers_schema_is_a_gap(shop: Any, steward: Any, tmp_path: Path) -> None:
    shop.sql("CREATE TABLE mysql.mine AS SELECT 1 AS n")
    dump = dumped(shop, tmp_path, "--all-databases")
    shop.sql("DROP TABLE mysql.mine")

    assert [gap.subject for gap in steward.imported(dump).gaps] == ["mysql.mine"]


@pytest.mark.parametrize(
    ("options", "absent"),
    [
        ((), "function small.f"),
        (("--routines", "--ignore-table=small.u"), "table small.u"),
        (("--routines", "--no-data"), "all rows of small"),
        (("--routines", "--ignore-table-data=small.u"), "the rows of small.u"),
        (
            ("--routines", "--skip-comments", "--ignore-table-data=small.u", "--databases"),
            "the rows of small.u",
        ),
    ],
)
def test_a_dump_of_a_part_replaces_the_schema_only_with_force(
    mariadb: Any, steward: Any, tmp_path: Path, options: Any, absent: str
) -> None:
    mariadb.sql(f"{SMALL}; CREATE TABLE u AS SELECT 1 AS n; CREATE TABLE queue (n INT)")
    try:
        snapshot = steward.imported(dumped(mariadb, tmp_path, *options, "small")).snapshot
        mariadb.sql("INSERT INTO small.queue VALUES (1)")

        with pytest.raises(HastewardError) as caught:
            steward.restore(snapshot=snapshot.id)

        assert caught.value.message.partition("the imported dump does not have: ")[2] == absent
        assert steward.restore(snapshot=snapshot.id, force=True).lacks == ()
    finally:
        mariadb.sql("DROP DATABASE small; DROP USER app@localhost")


def test_what_has_no_definer_runs_as_root_and_a_warning_of_the_dump_program_is_skipped(
    mariadb: Any, steward: Any, tmp_path: Path
) -> None:
    (tmp_path / "dump").write_text(
        "mysqldump: [Warning] Using a password on the command line interface can be insecure.\n"
        "CREATE TABLE t (n INT);\nCREATE VIEW v AS SELECT n FROM t;\nSET sql_mode = 'ANSI_QUOTES';\n"
        "CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 7;\n"
        "CREATE TRIGGER seven BEFORE INSERT ON t FOR EACH ROW SET NEW.n = f();\n"
    )
    snapshot = steward.imported(tmp_path / "dump", "small").snapshot
    try:
        steward.restore(snapshot=snapshot.id)

        assert mariadb.sql("INSERT INTO t VALUES (1); SELECT * FROM v", "small") == "7\n"
        assert steward.verify(snapshot.id).result == "verified"
    finally:
        mariadb.sql("DROP DATABASE IF EXISTS small")


@pytest.mark.parametrize("first", [("shop",), ("--databases", "shop")])
def test_joined_dumps_of_two_schemas_are_not_mixed_into_one(
    shop: Any, steward: Any, tmp_path: Path, first: Any
) -> None:
    (tmp_path / "dump").write_bytes(shop.dump(*first) + shop.dump(BOTH[1]))

    assert failure_of(steward, tmp_path / "dump").message == (
        f"{tmp_path}/dump joins several dumps, and that of {BOTH[1]}"
        " would be loaded into the schema before it"
    )


@needs_mysql_5_7
def test_mysql_5_7_comes_into_mariadb_with_the_accounts_that_it_can_take(
    mariadb: Any, steward: Any, tmp_path: Path
) -> None:
    with running(PROGRAMS_5_7) as old:
        old.sql(f"{SMALL}; CREATE USER odd@localhost IDENTIFIED WITH sha256_password BY 'x'")
        (tmp_path / "dump").write_text(old.run("mysqldump", "--all-databases"))
    imported = steward.imported(tmp_path / "dump")

    try:
        steward.restore(snapshot=imported.snapshot.id)

        assert mariadb.sql("SELECT small.f(); SHOW GRANTS FOR app@localhost").splitlines() == [
            "7",
            (
                "GRANT PROCESS, EVENT ON *.* TO `app`@`localhost` IDENTIFIED BY PASSWORD"
                f" '{mariadb.sql("SELECT PASSWORD('not-a-secret')").strip()}' WITH MAX_USER_CONNECTIONS 7"
            ),
            "GRANT SELECT ON `small`.* TO `app`@`localhost`",
        ]
        assert [gap.text for gap in imported.gaps] == [
            "these accounts are not imported, because MariaDB cannot take them: odd@localhost"
        ]
    finally:
        mariadb.sql("DROP DATABASE IF EXISTS small; DROP USER IF EXISTS app@localhost")


@needs_mysql
def test_mysql_comes_back_with_its_accounts(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(standalone_kit.PASSWORD)
    account = (
        "SHOW GRANTS FOR app@localhost; SELECT HEX(authentication_string) FROM mysql.user WHERE user = 'app'"
    )
    with running(PROGRAMS, "--gtid-mode=ON", "--enforce-gtid-consistency") as server:
        server.sql(SMALL)
        before = (server.content("small"), server.sql(account), server.sql(ACCOUNTS))
        options = ("--all-databases", "--routines", "--single-transaction", "--source-data")
        server.run("mysqldump", *options, f"--result-file={tmp_path}/dump")
        steward = standalone_kit.Steward(
            standalone_kit.local(tmp_path / "locks"),
            standalone_kit.HostRef(server.prefix),
            {"db_type": "mysql", "secret_file": str(tmp_path / "secret")},
        )
        imported = steward.imported(tmp_path / "dump", programs=str(PROGRAMS))
        server.sql("DROP DATABASE small; DROP USER app@localhost")

        steward.restore(snapshot=imported.snapshot.id)

        assert (server.content("small"), server.sql(account), server.sql(ACCOUNTS)) == before
        assert imported.gaps == ()
