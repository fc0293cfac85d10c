# ruff: noqa: S608 - statements of a test
"""The awkward values of every column type come back bit for bit, by every command that writes rows.

The server itself says what it holds before and after. A second dump would have the faults of the first.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from local_servers import mariadb_11_8
from toy_cli import clean_environment  # noqa: F401  a fixture

from hasteward_sql.mysql.facts.quoting import quoted

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, SPARE_DATABASE, Server, Shop
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS_5_7, MySQL, needs_mysql, needs_mysql_5_7
from tests.engines.standalone.support.standalone_kit import PASSWORD, MariaDB

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

ALL_BYTES = f"X'{bytes(range(256)).hex()}'"
TEXTS = [
    f"_utf8mb4 X'{text.encode().hex()}'"
    for text in (
        "",
        " a ",
        "NULL",
        "\\N",
        "\0\x1a\r\n\t\\'\"",
        "'),(-0,0x41,_binary '",
        "\ufeff\U0010ffff\u2028",
    )
]
DOUBLES = ["1.7976931348623157e308", "-2.2250738585072014e-308", "5e-324", "0.1e0 + 0.2e0", "-0e0", "1e15"]
#: the types that the dump programs write exactly
TYPES = {
    **{f"{size}int": ["-1e30", "1e30", "0"] for size in ("tiny", "small", "medium", "", "big")},
    "bigint unsigned": ["18446744073709551615", "0"],
    "int(6) zerofill": ["42", "0"],
    "decimal(65,30)": [f"-{'9' * 35}.{'9' * 30}", f"0.{'0' * 29}1"],
    "double": DOUBLES,
    "double(20,10)": ["1234567890.0123456789", "-0.00000000004"],
    "float(9,2)": ["12345.67", "9999999", "-0.001"],
    "float(12,8)": ["122.419418", "0.00000001"],
    "bit(1)": ["0", "1"],
    "bit(8)": ["48", "39", "92", "10", "0"],
    "bit(64)": ["18446744073709551615", "1"],
    "date": ["'0000-00-00'", "'2020-02-31'", "'2020-00-00'", "'0001-01-01'", "'9999-12-31'"],
    "datetime(6)": ["'0000-00-00'", "'9999-12-31 23:59:59.999999'", "'2021-02-30 01:02:03'"],
    "timestamp(6) NULL": ["0", "FROM_UNIXTIME(1.000001)", "FROM_UNIXTIME(2147483647)"],
    "time(6)": ["'-838:59:59'", "'838:59:59'", "'-00:00:00.000001'"],
    "year": ["0", "1901", "2000", "2155"],
    "enum('2','1','it''s','NULL')": ["'invalid'", "'1'", "1", "3", "4"],
    "set('2','1','a b')": ["''", "1", "2", "7"],
    "char(30)": TEXTS,
    "varchar(30)": TEXTS,
    **{f"{size}text": TEXTS for size in ("tiny", "", "medium", "long")},
    "text CHARACTER SET latin1": [ALL_BYTES],
    **{f"text CHARACTER SET {charset}": TEXTS[:-1] for charset in ("utf8", "utf16", "utf16le", "utf32")},
    "binary(4)": ["'a'", "''", "X'20002000'"],
    "varbinary(256)": [ALL_BYTES, *TEXTS],
    **{f"{size}blob": ["X'e45c27e427'", "''", "'NULL'"] for size in ("tiny", "", "medium")},
    "longblob": [f"REPEAT({ALL_BYTES}, 3000)"],
    "json": [
        "JSON_OBJECT('é', 'it''s \"\\n', 'n', -1.5e0, 'big', 18446744073709551615)",
        "'null'",
        "'[1e-7]'",
    ],
    "geometry": [
        "ST_GeomFromText('LINESTRING(1 2, 3.3 4)', 4326)",
        "ST_GeomFromText('GEOMETRYCOLLECTION()')",
    ],
    "point": ["POINT(0.1e0 + 0.2e0, 5e-324)"],
    "polygon": ["ST_GeomFromText('POLYGON((0 0, 1 0, 1 1, 0 0))')"],
    "multipoint": ["ST_GeomFromText('MULTIPOINT(1 1, 2 2)')"],
}
#: not every server has these
NEWER_TYPES = {
    "uuid": ["'00000000-0000-0000-0000-000000000000'", "'123e4567-e89b-12d3-a456-426655440000'", "UUID()"],
    "inet6": ["'::'", "'::ffff:1.2.3.4'", "'2001:db8::ff'"],
    "inet4": ["'0.0.0.0'", "'255.255.255.255'"],
    "text COMPRESSED": ["REPEAT('a', 500)", "''"],
    "vector(2)": ["X'ae e6 40 46 01 00 00 00'".replace(" ", ""), "X'27005c0a00000080'"],
}
FLOATS = {
    "float": [
        *("12345.67", "1234567", "16777215", "-122.419418", "0.1", "-0e0", "-1e-60", "1e-45"),
        *("3.4028234663852886e38", "-1.1754943508222875e-38"),
    ],
    "float zerofill": ["12345.67"],
}
AMBIGUOUS_LISTS = {"enum('0','')": ["'invalid'", "1", "2"], "set('','a')": ["0", "1", "2", "3"]}
#: two bytes for each; a server stores those that are valid in a character set
ODD_CHARACTERS = ["5c", "98", "a4ff", "d098", "815f", "8790", "ed40", "a15a", "a1c0", "a2e8", "a140", "d800"]


@contextlib.contextmanager
def started(name: str, folder: Path) -> Iterator[Server]:
    """Start a server of its own. Its prefix finds its programs, as a restore test needs."""
    server: MariaDB | MySQL
    if name.startswith("mariadb"):
        server = MariaDB(folder)
    else:
        server = MySQL(folder, PROGRAMS_5_7) if name == "mysql-5.7" else MySQL(folder)
    try:
        with mariadb_11_8() if name == "mariadb-11.8" else contextlib.nullcontext():
            server.start()
            server.sql(f"ALTER USER root@localhost IDENTIFIED BY {quoted(PASSWORD)}", password="")
            path = () if isinstance(server, MySQL) else (f"PATH={os.environ['PATH']}",)
        yield Server(name.partition("-")[0], (*server.prefix, *path), folder)
    finally:
        server.stop()


@pytest.fixture(
    scope="module",
    params=[
        "mariadb-11.8",
        pytest.param("mysql", marks=needs_mysql),
        pytest.param("mariadb", marks=pytest.mark.long),
        pytest.param("mysql-5.7", marks=[needs_mysql_5_7, pytest.mark.long]),
    ],
)
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    folder = Path(tempfile.mkdtemp(prefix="hsv-", dir="/tmp"))
    try:
        with started(request.param, folder) as running:
            yield running
    finally:
        shutil.rmtree(folder)


@pytest.fixture
def shop(
    server: Server,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    clean_environment: None,  # noqa: F811  the imported fixture
) -> Iterator[Shop]:
    server.create(DATABASE)
    yield Shop(server, tmp_path, capsys)
    server.drop_databases()


class Things:
    """The table `things`, with a column for each of `types` that the server has, and their values in rows."""

    def __init__(self, shop: Shop, types: dict[str, list[str]]) -> None:
        self._shop = shop
        self._types = TYPES | types
        for name, values in NEWER_TYPES.items():
            if not shop.server.client(f"CREATE TEMPORARY TABLE t (c {name})".encode(), DATABASE).returncode:
                self._types[name] = values
        columns = ", ".join(f"c{number} {name}" for number, name in enumerate(self._types))
        sql = f"CREATE TABLE things (id int PRIMARY KEY, {columns});"
        for row in range(1 + max(map(len, self._types.values()))):
            values = [samples[row] if row < len(samples) else "NULL" for samples in self._types.values()]
            sql += f"INSERT IGNORE INTO things VALUES ({row}, {', '.join(values)});"
        shop.sql(f"SET sql_mode = 'ALLOW_INVALID_DATES', innodb_strict_mode = OFF; {sql}")

    def stored(self, table: str = "things") -> dict[tuple[str, str], str]:
        """Return what the server holds, by type and row."""
        values = ", ".join(exact(f"c{number}", name) for number, name in enumerate(self._types))
        stored = {}
        for line in self._shop.sql(f"SELECT id, {values} FROM {table}"):
            row, *fields = line.split("|")
            stored |= {(name, row): field for name, field in zip(self._types, fields, strict=True)}
        return stored


def exact(column: str, column_type: str) -> str:
    """Return an expression that differs for any two values. ATAN2 shows the sign of a zero."""
    if column_type.startswith(("float", "double")):
        return f"CONCAT({column} * 1e0, ' ', ATAN2({column}, -1) < 0)"
    if column_type.startswith(("enum", "set")):
        return f"{column} | 0"
    content = f"CAST({column} AS BINARY)"
    return f"CONCAT(LEFT(HEX({content}), 40), ' ', CRC32({content}))"


def character_sets(shop: Shop) -> dict[str, list[str]]:
    names = shop.sql("SELECT CHARACTER_SET_NAME FROM information_schema.CHARACTER_SETS")
    values = [ALL_BYTES, *(f"X'{character}'" for character in ODD_CHARACTERS)]
    return {
        f"tinytext CHARACTER SET {name}": values for name in names if not name.startswith(("utf16", "utf32"))
    }


def kinds_of(shop: Shop, kind: str) -> dict[str, list[str]]:
    if kind == "plain":
        return {}
    ambiguous = AMBIGUOUS_LISTS | character_sets(shop)
    return ambiguous | FLOATS if kind == "with FLOAT" else ambiguous


@pytest.mark.parametrize("kind", ["plain", "without FLOAT", "with FLOAT"])
def test_a_restore_and_the_plain_client_bring_every_value_back(shop: Shop, kind: str, tmp_path: Path) -> None:
    things = Things(shop, kinds_of(shop, kind))
    before = things.stored()
    shop.backup()
    shop.server.sql(f"DROP DATABASE {DATABASE}")

    shop.hasteward("restore", "--yes")
    assert things.stored() == before
    assert shop.diff().counts("things") == {}

    shop.hasteward("export", "--table", "things", "-o", str(tmp_path / "things.sql"))
    shop.server.create(SPARE_DATABASE)
    done = shop.server.client((tmp_path / "things.sql").read_bytes(), SPARE_DATABASE)
    assert done.returncode == 0, done.stderr[-500:]
    assert things.stored(f"{SPARE_DATABASE}.things") == before


def test_the_commands_for_one_table_and_for_rows_bring_every_value_back(shop: Shop) -> None:
    things = Things(shop, kinds_of(shop, "with FLOAT"))
    before = things.stored()
    shop.backup()

    shop.hasteward("restore", "--table", "things", "--as", "copy", "--yes")
    assert things.stored("copy") == before
    shop.hasteward("restore", "--table", "things", "--replace-table", "--yes")
    assert things.stored() == before
    shop.hasteward("undo", "--yes")
    assert things.stored() == before

    shop.sql("DELETE FROM things")
    assert "rows.rounded" not in shop.diff().notes("things")
    shop.apply()
    assert things.stored() == before


def test_a_backup_of_every_value_is_verified(shop: Shop) -> None:
    Things(shop, kinds_of(shop, "with FLOAT"))
    shop.backup()
    programs = (
        ("--programs", (shop.server.folder / "bin/mysqld").resolve().parent)
        if shop.server.kind == "mysql"
        else ()
    )

    assert "verified" in shop.hasteward("verify", *map(str, programs)).out


def test_a_float_default_that_may_have_more_digits_is_named(shop: Shop) -> None:
    shop.sql(
        "CREATE TABLE rates (large FLOAT DEFAULT 1234567, fine FLOAT DEFAULT -0.1234567,"
        " price FLOAT DEFAULT 19.99, fixed FLOAT(9, 2) DEFAULT 12345.67, plain FLOAT)"
    )

    warnings = shop.hasteward("backup", "--output=json").envelope["warnings"]

    (message,) = (warning["message"] for warning in warnings if warning["code"] == "dump.rounded")
    assert f"may have more: {DATABASE}.rates.fine, {DATABASE}.rates.large;" in message


def fill_with_json_numbers(shop: Shop) -> None:
    """Create a small table `documents`, and a table `many` whose rows are loaded in parallel."""
    if shop.server.kind != "mysql":
        pytest.skip("MariaDB stores JSON as text")
    texts = ", ".join(f"{text}, {text}" for text in TEXTS)
    documents = [
        "CAST(1.50 AS JSON)",
        "JSON_ARRAY(12345678901234567890.123, 0.1234567890123456789, -20.00, 0.000000000000000000012)",
        "JSON_ARRAY(123456789012345678901234567890, -9223372036854775809, 1000000000000000.0)",
        f"JSON_OBJECT('price', 1.10, 'at', NOW(), 'bytes', X'00ff', 'texts', JSON_OBJECT({texts}))",
        f"JSON_ARRAY(1.10, TRUE, NULL, JSON_ARRAY(), -9223372036854775808, {', '.join(DOUBLES[:4])})",
        f"{'JSON_ARRAY(' * 90}1.10{')' * 90}",
        "NULL",
    ]
    shop.sql(
        "CREATE TABLE documents (id int PRIMARY KEY AUTO_INCREMENT, note text, body json,"
        " price varchar(9) AS (body ->> '$.price') STORED);"
        f"INSERT INTO documents (note, body) VALUES {', '.join(f'({TEXTS[5]}, {sql})' for sql in documents)};"
        "CREATE TABLE many (id int PRIMARY KEY AUTO_INCREMENT, note text, body json);"
        "INSERT INTO many (note) VALUES (REPEAT('[1.10]', 200));"
        f"{'INSERT INTO many (note) SELECT note FROM many;' * 12}"
        "UPDATE many SET body = CASE id % 3 WHEN 0 THEN JSON_ARRAY(RAND(id) * POW(10, id % 50 - 25))"
        " WHEN 1 THEN JSON_ARRAY(RAND(id) * 1000) ELSE JSON_ARRAY(CAST(RAND(id) * 1e9 AS DECIMAL(20, 8))) END"
    )


def test_the_numbers_in_json_keep_every_digit(shop: Shop) -> None:
    fill_with_json_numbers(shop)
    query = "SELECT id, HEX(note), HEX(CONCAT(body)), price FROM documents; SELECT id, body FROM many"
    before = shop.sql(query)
    shop.backup()
    programs = (shop.server.folder / "bin/mysqld").resolve().parent
    assert "verified" in shop.hasteward("verify", "--programs", str(programs)).out
    shop.server.sql(f"DROP DATABASE {DATABASE}")

    shop.hasteward("restore", "--yes")
    assert shop.sql(query) == before

    shop.hasteward("restore", "--table", "documents", "--replace-table", "--yes")
    assert shop.sql(query) == before

    shop.sql("DELETE FROM documents WHERE id > 1; UPDATE documents SET body = '1'")
    shop.diff("--changed=documents.body")
    shop.apply()
    assert shop.sql(query) == before


def test_json_that_outgrows_a_packet_as_an_expression_is_restored(shop: Shop) -> None:
    if shop.server.kind != "mysql":
        pytest.skip("MariaDB stores JSON as text")
    wide = "JSON_ARRAY(1.10, CAST(CONCAT('[', REPEAT('[],', 10000), '1]') AS JSON))"
    shop.sql(f"CREATE TABLE wide (body json); {f'INSERT INTO wide VALUES ({wide});' * 20}")
    shop.backup()
    (usual,) = shop.sql("SELECT @@max_allowed_packet; DROP TABLE wide")

    shop.sql("SET GLOBAL max_allowed_packet = 1048576")
    try:
        shop.hasteward("restore", "--yes")
    finally:
        shop.sql(f"SET GLOBAL max_allowed_packet = {usual}")

    assert shop.sql("SELECT body -> '$[0]' FROM wide") == ["1.10"] * 20


def test_a_users_table_in_the_schema_mysql_is_a_gap_until_it_is_moved_or_excluded(shop: Shop) -> None:
    shop.flags = shop.flags[: shop.flags.index("--database")]
    shop.sql("CREATE TABLE kept (id int)")
    shop.backup()
    shop.sql(
        "USE mysql; CREATE TABLE `my orders` SELECT 1 AS id; CREATE TABLE rds_history SELECT 1 AS id;"
        " CREATE TABLE unused (id int); CREATE VIEW overview AS SELECT 1"
    )
    try:
        (gap,) = shop.hasteward("backup", "--output=json", status=5).data["gaps"]
        assert (gap["code"], gap["subject"], gap["lost"]) == ("dump.excluded", "mysql.my orders", False)
        restored = shop.hasteward("restore", "--yes", "--output=json", status=5)
        assert [lack["name"] for lack in restored.data["lacks"]] == ["mysql.my orders"]
        shop.hasteward("restore", "--database", DATABASE, "--yes")

        shop.backup("--database", DATABASE)
        for option in ("--exclude-table-data=mysql.my orders", "--exclude-database=mysql"):
            assert "matches nothing" not in shop.hasteward("backup", option).err

        shop.sql(gap["hint"].partition(": ")[2].partition("; or ")[0])
        shop.backup()
    finally:
        shop.sql(
            "USE mysql; DROP TABLE IF EXISTS `my orders`, rds_history, unused; DROP VIEW overview;"
            " DROP DATABASE IF EXISTS moved_from_mysql"
        )
