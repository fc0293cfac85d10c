# ruff: noqa: S608 - statements of a test
"""Every kind of value, name and table of MariaDB and MySQL is read from a dump, and comes back exactly."""

from __future__ import annotations

import pytest

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, Shop, only_mariadb_and_mysql
from tests.engines.sql.mysql.support.mysql_kit import dumping_with

pytestmark = [pytest.mark.servers, only_mariadb_and_mysql]

HOSTILE = [
    "'); CREATE TABLE broken_out (n int); -- ",
    "中\\'); CREATE TABLE broken_out (n int); -- ",
    '\nDELIMITER x\r\n\\q \\g */ /* # `"\t),(NULL,0x41,_binary \\N \\x41 \\s ',
    "\0\x1a\x1b\x85\u2028 \N{GRINNING FACE}",
    "NULL",
    "\\N",
    "",
]
TEXTS = [f"_utf8mb4 X'{text.encode().hex()}'" for text in HOSTILE]
TYPES = {
    "bigint unsigned": ["18446744073709551615", "0"],
    "int(6) zerofill": ["42"],
    "decimal(65,30)": [f"-{'9' * 35}.{'1' * 30}", "0"],
    "double": ["0.1e0 + 0.2e0", "1.7976931348623157e308", "5e-324", "1e15", "1.2345678901234567e-14"],
    "float": ["0.1", "1e20"],
    "float(9,2)": ["12345.67"],
    "bit(1)": ["0", "1"],
    "bit(8)": ["49", "39", "92", "9"],
    "bit(64)": ["18446744073709551615", "1"],
    "date": ["'0000-00-00'", "'2020-02-31'", "'2020-00-00'"],
    "datetime(6)": ["'0000-00-00'", "'9999-12-31 23:59:59.999999'"],
    "timestamp(3) NULL": ["0", "'2020-10-25 00:30:00.123'"],
    "time(2)": ["'-838:59:58.99'"],
    "year": ["0", "2000"],
    "enum('2','1','it''s) NOT NULL')": ["'invalid'", "'1'", "3"],
    "set('a','b')": ["''", "'a,b'"],
    "char(5)": ["' a'"],
    "varchar(9000)": TEXTS,
    "text CHARACTER SET latin1": [f"X'{bytes(range(256)).hex()}'", "'é'"],
    "varchar(9) CHARACTER SET utf16": ["'é'"],
    "binary(4)": ["'a'"],
    "varbinary(200)": TEXTS,
    "longblob": [f"REPEAT(X'{bytes(range(256)).hex()}', 2000)", "X'e45c27e427'", "''"],
    "json": ["JSON_OBJECT('a', 1.5, 'é', 'it''s \"\\n')", "'null'", f"JSON_ARRAY({TEXTS[3]})"],
    "geometry": ["ST_GeomFromText('LINESTRING(1 2, 3.3 4)', 4326)"],
    "point": ["POINT(1, 2)"],
}
OF_MARIADB = {"uuid": ["UUID()"], "inet6": ["'::1'"], "text COMPRESSED": ["REPEAT('a', 500)"]}


def fill_all_types(shop: Shop) -> list[str]:
    """Create the table `things`, and return its columns without the key."""
    types = TYPES | OF_MARIADB if shop.server.kind == "mariadb" else TYPES
    columns = {f"c{number}": name for number, name in enumerate(types)}
    definitions = ", ".join(map(" ".join, columns.items()))
    sql = f"CREATE TABLE things (id int AUTO_INCREMENT PRIMARY KEY, {definitions});"
    for row in range(len(HOSTILE) + 1):
        values = [samples[row] if row < len(samples) else "NULL" for samples in types.values()]
        sql += f"INSERT INTO things VALUES ({row}, {', '.join(values)});"
    shop.sql(f"SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'; {sql}")
    return list(columns)


def exact_rows(shop: Shop, columns: list[str]) -> list[str]:
    digests = ", ".join(f"CRC32(CAST({name} AS BINARY))" for name in columns)
    return shop.sql(f"SELECT id, {digests} FROM things ORDER BY id")


def test_all_types_come_back_exactly_after_an_editor_and_in_a_strange_session(shop: Shop) -> None:
    columns = fill_all_types(shop)
    before = exact_rows(shop, columns)
    shop.backup()
    shop.sql("TRUNCATE things")
    shop.diff()
    edited = "\r\n".join(line.rstrip() for line in shop.script.read_text(encoding="utf-8").splitlines())
    session = "SET sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES,TRADITIONAL', time_zone = '+05:00', autocommit = 0"
    options = ["--default-character-set=gbk", "--safe-updates", "--show-warnings", "--comments"]

    done = shop.server.client(f"{session};\n{edited}".encode(), *options, DATABASE)

    assert (done.returncode, done.stderr[-500:]) == (0, b"")
    assert b"things: 8 inserted" in done.stdout
    assert exact_rows(shop, columns) == before
    assert shop.sql("INSERT INTO things () VALUES (); SELECT LAST_INSERT_ID() > 7; SHOW TABLES") == [
        "1",
        "things",
    ]


@pytest.mark.long
def test_all_types_are_compared_and_updated(shop: Shop) -> None:
    columns = fill_all_types(shop)
    before = exact_rows(shop, columns)
    shop.backup()
    shop.sql("UPDATE things SET id = id + 100; UPDATE things SET id = MOD(id + 1, 8)")

    shop.diff(*(f"--changed=things.{name}" for name in columns), "--trust-key=things")
    shop.apply()

    assert exact_rows(shop, columns) == before


@pytest.mark.long
def test_option_files_of_the_dump_program_make_no_row_differ(shop: Shop) -> None:
    fill_all_types(shop)
    with dumping_with("hex-blob", "complete-insert", "skip-extended-insert", "replace"):
        shop.backup()

    assert shop.diff().counts("things") == {}
    shop.apply()


def test_names_stay_names(shop: Shop) -> None:
    table, column = "`t``'; \\q */\n-- é\\`", "`c\nDELIMITER x\n, NOT NULL \\g ``'`"
    shop.sql(
        f"CREATE TABLE {table} ({column} int PRIMARY KEY, live int UNIQUE,"
        f" CONSTRAINT up FOREIGN KEY (live) REFERENCES {table} ({column}));"
        f"INSERT INTO {table} VALUES (1, 1)"
    )
    shop.backup()
    shop.sql(f"TRUNCATE {table}")

    shop.diff()
    shop.apply()

    assert shop.rows(table) == ["1|1"]
    assert "exists now" in shop.apply_is_stopped()


@pytest.mark.long
def test_generated_invisible_and_rounded_columns_in_partitions(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE t (id int PRIMARY KEY, twice int AS (id * 2) STORED, hidden int INVISIBLE,
          n int NOT NULL DEFAULT (id + 1) CHECK (n IS NOT NULL), more int AS (n + 1), weight float,
          price json,
          seen timestamp NOT NULL DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP)
          PARTITION BY HASH (id) PARTITIONS 2;
        INSERT INTO t (id, hidden, weight, price) VALUES (1, 5, 1, '1'), (2, 6, 1234567, JSON_ARRAY(1.10))""")
    query = "SELECT *, hidden, weight + 0e0 FROM t ORDER BY id"
    before = shop.sql(query)
    shop.backup()
    shop.sql("DELETE FROM t WHERE id = 1; UPDATE t SET n = 0, seen = seen")

    counts = shop.diff("--changed=t.n").counts("t")
    shop.apply()

    assert counts == {"missing": 1, "changed": 1, "columns": {"n": 1}, "inserts": 1, "updates": 1}
    assert shop.sql(query) == before


@pytest.mark.long
def test_keys_are_matched_as_the_server_does(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE folded (k varchar(9) COLLATE utf8mb4_general_ci PRIMARY KEY);
        CREATE TABLE exact (k varchar(9) PRIMARY KEY) COLLATE utf8mb4_bin;
        CREATE TABLE prefix (k text, kind enum('a', 'b'), flag bit(8), day date,
          PRIMARY KEY (day, k(3), kind, flag));
        CREATE TABLE floating (k float PRIMARY KEY); SET sql_mode = '';
        INSERT INTO folded VALUES ('rene'); INSERT INTO exact VALUES ('bob');
        INSERT INTO prefix VALUES ('abcdef', 'b', 49, 0); INSERT INTO floating VALUES (1234567), (1234568)""")
    shop.backup()
    shop.sql("UPDATE folded SET k = 'René '; UPDATE exact SET k = 'Bob'; TRUNCATE prefix")
    shop.sql("DELETE FROM floating LIMIT 1")

    shop.diff()
    shop.apply()

    assert shop.rows("folded") + shop.rows("exact") == ["René ", "Bob", "bob"]
    assert shop.rows("prefix") == ["abcdef|b|1|0000-00-00"]
    assert shop.sql("SELECT k + 0e0 FROM floating ORDER BY k") == ["1234567", "1234568"]


@pytest.mark.long
def test_tables_without_rows_are_not_compared_and_our_own_are_not_shown(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE `log[1]` (id int PRIMARY KEY); CREATE TABLE hasteward_swapped (id int);
        CREATE TABLE t (id int PRIMARY KEY); CREATE VIEW v AS SELECT 1; INSERT INTO `log[1]` VALUES (1)""")
    snapshot = shop.hasteward("backup", "--exclude-table-data=log*", "--output=json").data["snapshot"]

    report = shop.diff(snapshot)

    assert {name: report.counts(name) for name in report.tables} == {"log[1]": None, "t": {}}
    assert list(report.notes("log[1]")) == ["rows.excluded"]


@pytest.mark.long
@pytest.mark.parametrize("period", ["", "timestamp(6)", "bigint unsigned"])
def test_only_the_current_rows_of_a_versioned_table_count(shop: Shop, period: str) -> None:
    if shop.server.kind != "mariadb":
        pytest.skip("MySQL has no system versioning")
    columns = f", s {period} AS ROW START, e {period} AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)"
    shop.sql(f"""
        CREATE TABLE t (id int PRIMARY KEY, n int {columns if period else ""}) WITH SYSTEM VERSIONING;
        INSERT INTO t (id, n) VALUES (1, 1), (2, 2), (3, 3); DELETE FROM t WHERE id = 3""")
    shop.backup()
    shop.sql("DELETE FROM t WHERE id = 1; UPDATE t SET n = 0")

    shop.diff("--changed=t.n")
    shop.apply()

    assert shop.sql("SELECT id, n FROM t ORDER BY id") == ["1|1", "2|2"]


@pytest.mark.long
def test_sequences_pass_the_restored_numbers_and_are_never_lowered(shop: Shop) -> None:
    if shop.server.kind != "mariadb":
        pytest.skip("MySQL has no sequences")
    shop.sql("""
        CREATE SEQUENCE up; CREATE SEQUENCE down INCREMENT BY -2; CREATE SEQUENCE ahead START WITH 50;
        CREATE SEQUENCE invoices;
        CREATE TABLE t (id int PRIMARY KEY DEFAULT NEXTVAL(up), b int DEFAULT NEXTVAL(down),
          c int DEFAULT NEXTVAL(ahead), d varchar(9));
        INSERT INTO t VALUES (7, -7, 7, 'INV-12');
        CREATE TRIGGER numbered BEFORE INSERT ON t FOR EACH ROW
          SET NEW.d = CONCAT('INV-', NEXTVAL(invoices))""")
    shop.backup()
    shop.sql("DELETE FROM t")

    assert list(shop.diff().tables) == ["t"]
    shop.apply()

    shop.sql("INSERT INTO t () VALUES ()")
    assert shop.rows("t") == ["7|-7|7|INV-12", "8|-9|50|INV-13"]
