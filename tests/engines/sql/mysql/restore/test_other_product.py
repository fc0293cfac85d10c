"""Applications move between a real MySQL and a real MariaDB."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused, RunFailed, Warned

from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs_mysql]
CONTENT = Path(__file__).parent / "moving"
ROWS = """SET NAMES utf8mb4; USE app;
SELECT id, name, upper_name, doc, city, bio, HEX(picture), flags + 0 FROM users;
SELECT *, hidden FROM posts; SELECT word, doc FROM own; SELECT * FROM authors; SELECT * FROM log"""
BOTH_WAYS = pytest.mark.parametrize(
    ("origin", "destination"),
    [pytest.param("mariadb", "mysql", marks=pytest.mark.long), ("mysql", "mariadb")],
)


@dataclass
class Side:
    server: Any
    steward: Any

    def back_up(self, sql: str) -> None:
        self.server.sql(sql)
        self.steward.backup()


@pytest.fixture(scope="module")
def mysql() -> Iterator[MySQL]:
    with tempfile.TemporaryDirectory(prefix="hsp-", dir="/tmp") as folder:
        server = MySQL(Path(folder))
        try:
            server.start()
            word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
            server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
            yield server
        finally:
            server.stop()


@pytest.fixture
def sides(mariadb: Any, mysql: MySQL, steward: Any) -> Iterator[dict[str, Side]]:
    """Both servers share a repository."""
    other = replace(
        steward, via=standalone_kit.HostRef(mysql.prefix), options=steward.options | {"db_type": "mysql"}
    )
    yield {"mariadb": Side(mariadb, steward), "mysql": Side(mysql, other)}
    for server in (mariadb, mysql):
        drops = [f"DROP DATABASE IF EXISTS `{name}`;" for name in (*server.schemas(), "hasteward_schema")]
        users = "DROP USER IF EXISTS app@localhost, viewer@'%'; DROP ROLE IF EXISTS viewer"
        server.sql("".join(drops) + users)


@BOTH_WAYS
def test_an_application_moves_with_force(sides: dict[str, Side], origin: str, destination: str) -> None:
    old, new = sides[origin], sides[destination]
    old.back_up("".join((CONTENT / f"{name}.sql").read_text("utf-8") for name in ("common", origin)))
    roots = "SELECT host FROM mysql.user WHERE user = 'root' ORDER BY 1"
    roots_before = new.server.sql(roots)

    with pytest.raises(Refused) as caught:
        new.steward.restore(force=True, force_is_inherited=True)
    assert (caught.value.code, caught.value.is_forcible) == ("restore.flavour", True)
    skipped = new.steward.restore(force=True).outcome.skipped

    assert [bad.name for bad in skipped] == ["own.special", "native"]
    assert new.server.sql(ROWS) == old.server.sql(ROWS)
    written = "USE app; INSERT INTO users (name) VALUES ('new'); SELECT * FROM log WHERE n > 2"
    assert new.server.sql(written) == "3\tnew\n"
    assert new.server.sql(roots) == roots_before
    warnings = str([event for event in new.steward.reporter.events if isinstance(event, Warned)])
    assert "app.own.doc, app.users.doc" in warnings
    assert "account app@localhost comes without: GRANT `viewer`" in warnings


@BOTH_WAYS
def test_a_float_moves_with_all_its_digits(sides: dict[str, Side], origin: str, destination: str) -> None:
    old, new = sides[origin], sides[destination]
    old.back_up(
        "CREATE DATABASE app; CREATE TABLE app.t (f FLOAT PRIMARY KEY);"
        "INSERT INTO app.t VALUES (12345.67), (1234567), (1234568), (1e-45), (3.4028234663852886e38)"
    )

    new.steward.restore(force=True)

    values = "SELECT f * 1e0 FROM app.t ORDER BY f"
    assert new.server.sql(values) == old.server.sql(values)


@pytest.mark.long
@pytest.mark.parametrize(
    ("origin", "sql", "named"),
    [
        ("mariadb", "CREATE SEQUENCE s; CREATE TABLE t (n INT) WITH SYSTEM VERSIONING", "app.s .* app.t "),
        ("mariadb", "CREATE PROCEDURE p() DELETE FROM t RETURNING n", "procedure app.p .*syntax"),
        ("mariadb", "CREATE TABLE t (a DATE, b DATE, PERIOD FOR p (a, b))", "table app.t "),
        ("mariadb", "CREATE FUNCTION f() RETURNS INT RETURN 1", "binary log .* function app.f"),
        ("mysql", "CREATE PROCEDURE p() SELECT 1 MEMBER OF ('[1]')", "procedure app.p "),
        ("mysql", "CREATE TABLE t (a BINARY(16), b CHAR(36) AS (BIN_TO_UUID(a)))", "table app.t "),
    ],
)
def test_what_cannot_move_is_refused_by_name(
    sides: dict[str, Side], origin: str, sql: str, named: str
) -> None:
    sides.pop(origin).back_up(f"CREATE DATABASE app; USE app; {sql}")
    (new,) = sides.values()

    with pytest.raises(Refused, match=named):
        new.steward.restore(force=True)

    assert new.server.schemas() == []


@pytest.mark.long
def test_mysql_goes_on_without_what_only_mariadb_tolerates(sides: dict[str, Side]) -> None:
    old, new = sides["mariadb"], sides["mysql"]
    old.back_up("""CREATE DATABASE app; USE app; SET check_constraint_checks = 0;
    CREATE TABLE m (id INT PRIMARY KEY, n INT, KEY (n), CONSTRAINT small CHECK (n < 5)) SELECT 1 id, 9 n;
    CREATE TABLE a (n INT, CONSTRAINT early FOREIGN KEY (n) REFERENCES m (n)) SELECT 9 n;
    CREATE DATABASE big; USE big; CREATE TABLE a (n INT, KEY (n)) SELECT 1 n;
    CREATE TABLE b (id INT PRIMARY KEY, x TEXT, n INT, CONSTRAINT late FOREIGN KEY (n) REFERENCES a (n))
      SELECT seq id, REPEAT('x', 1000) x, 1 n FROM seq_1_to_5000;
    CREATE TABLE c (twice INT AS (id * 2), PRIMARY KEY (id)) SELECT * FROM b""")
    new.server.sql("CREATE DATABASE app; CREATE TABLE app.replaced (n INT)")

    skipped = new.steward.restore(force=True).outcome.skipped

    assert {bad.name for bad in skipped} == {"m.small", "a.early", "b.late"}
    rows = "SELECT * FROM app.m, app.a; SELECT COUNT(*) FROM big.b; SELECT * FROM big.c WHERE twice > 9990"
    assert new.server.sql(rows) == old.server.sql(rows)
    new.back_up(next(bad.sql for bad in skipped if bad.name == "a.early"))
    with pytest.raises(RunFailed, match=r"constraint a\.early of schema app"):
        new.steward.restore("app")


@pytest.mark.long
def test_texts_in_expressions_mean_the_same_in_mariadb(sides: dict[str, Side]) -> None:
    old, new = sides["mysql"], sides["mariadb"]
    old.back_up(r"""CREATE DATABASE app; USE app; CREATE TABLE t (
      word VARCHAR(9) CHECK (word IN ('café', 'it''s')), note TEXT DEFAULT ('é'), doc JSON,
      price VARCHAR(20) AS (CONCAT(word, ' €')) STORED,
      is_number INT AS (doc->>'$.größe' REGEXP '^(\\d{1,3})$') STORED);
    INSERT INTO t (word, doc) VALUES ('café', '{"größe": 2}');
    CREATE VIEW v AS SELECT word REGEXP 'é' accent FROM t""")

    assert not new.steward.restore(force=True).outcome.skipped

    used = (
        "SET NAMES utf8mb4; USE app; INSERT INTO t (word) VALUES ('it''s'); SELECT * FROM t, v"
        " ORDER BY word, accent"
    )
    assert new.server.sql(used) == old.server.sql(used)
