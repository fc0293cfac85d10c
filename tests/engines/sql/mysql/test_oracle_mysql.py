"""The same round trip on a real MySQL."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sweeps

from hasteward.domain.errors import Refused, RunFailed, Untried
from hasteward.domain.events import Warned
from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import connect

from tests.engines.sql.mysql.restore.test_parallel_load import pieces
from tests.engines.sql.mysql.support.death_kit import GOOD, LAST_CALLS, die_everywhere
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.sql.mysql.test_client_counts import assert_same_together_as_alone
from tests.engines.sql.mysql.test_ordinary_schemas import cut_everywhere
from tests.engines.standalone.support import standalone_kit

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(600),
    needs_mysql,
]
CONTENT = r"""
CREATE DATABASE shop CHARACTER SET utf8mb4; USE shop;
CREATE TABLE customer (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(80) NOT NULL, doc JSON, picture BLOB);
CREATE TABLE sale (id INT PRIMARY KEY, customer INT, amount DECIMAL(12, 2),
  gross DECIMAL(12, 2) GENERATED ALWAYS AS (amount * 1.2) STORED, CHECK (amount > 0),
  CONSTRAINT belongs FOREIGN KEY (customer) REFERENCES customer (id));
CREATE TABLE history (what VARCHAR(200));
INSERT INTO customer (name, doc, picture)
  VALUES ('Ünï ''q'' \\ 🐘', '{"a": [1, 2]}', X'00FF0A27'), ('NULL', NULL, NULL);
INSERT INTO sale (id, customer, amount)
  WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900)
  SELECT i, 1 + i % 2, i / 7 FROM n;
DELIMITER //
CREATE FUNCTION priced(x DECIMAL(12, 2)) RETURNS DECIMAL(12, 2) DETERMINISTIC RETURN x * 1.19//
CREATE PROCEDURE tidy() BEGIN DELETE FROM history; END//
CREATE TRIGGER noted AFTER INSERT ON sale FOR EACH ROW INSERT INTO history VALUES (CONCAT('; ', NEW.id))//
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2040-01-01 03:00:00' DO CALL tidy()//
DELIMITER ;
CREATE VIEW gross AS SELECT priced(s.amount) AS g, c.name FROM sale s JOIN customer c ON c.id = s.customer;
INSERT INTO sale (id, customer, amount) VALUES (5000, 1, 1);
CREATE ROLE reader; GRANT SELECT ON shop.* TO reader;
CREATE USER 'clerk'@'%' IDENTIFIED BY 'not-a-secret';
GRANT INSERT ON shop.* TO 'clerk'@'%'; GRANT reader TO 'clerk'@'%'; SET DEFAULT ROLE reader TO 'clerk'@'%';
CREATE TABLESPACE shelf ADD DATAFILE 'shelf.ibd'; CREATE TABLE lying (n INT) TABLESPACE shelf;
"""
ODD = """
CREATE DATABASE odd; USE odd; CREATE TABLE t (n INT);
CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET @x = 1;
CREATE TABLE gone (n INT); CREATE VIEW v AS SELECT n FROM gone; DROP TABLE gone;
CREATE PROCEDURE p() SELECT 1;
CREATE USER ''@'', one@'' IDENTIFIED BY 'not-a-secret'; GRANT PROXY ON one@'' TO ''@'';
GRANT EXECUTE ON PROCEDURE p TO one@'' WITH GRANT OPTION;
CREATE SERVER far FOREIGN DATA WRAPPER mysql
  OPTIONS (HOST 'localhost', DATABASE 'x', USER 'u', PASSWORD 'it''s');
"""
ODD_ASKED = """
SHOW GRANTS FOR ''@''; SHOW GRANTS FOR one@''; SELECT * FROM mysql.servers;
SELECT VIEW_DEFINITION FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'odd';
SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'odd'
"""


@pytest.fixture(scope="module")
def mysql() -> Iterator[MySQL]:
    folder = Path(tempfile.mkdtemp(prefix="hso-", dir="/tmp"))
    server = MySQL(folder)
    try:
        server.start()
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        server.run("mysql", text=f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        yield server
    finally:
        server.stop()
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def steward(mysql: MySQL, tmp_path: Path) -> Any:
    """hasteward on that server, which is empty again afterwards."""
    secret = tmp_path / "secret"
    secret.write_text(standalone_kit.PASSWORD)
    yield standalone_kit.Steward(
        standalone_kit.local(tmp_path / "locks"),
        standalone_kit.HostRef(mysql.prefix),
        {"db_type": "mysql", "secret_file": str(secret)},
    )
    mysql.sql("".join(f"DROP DATABASE `{name}`;" for name in mysql.schemas()))


def test_everything_comes_back_on_mysql(mysql: MySQL, steward: Any) -> None:
    grants = "SHOW GRANTS FOR 'clerk'@'%'; SHOW GRANTS FOR reader; SHOW CREATE USER 'clerk'@'%'"
    mysql.sql(CONTENT)
    before, granted = mysql.content("shop"), mysql.sql(grants)
    result = steward.backup()
    mysql.sql(
        "USE shop; DELETE FROM sale; DROP TRIGGER noted; DROP VIEW gross; CREATE TABLE later (n INT);"
        "DROP USER 'clerk'@'%'; DROP ROLE reader; DROP TABLE lying; DROP TABLESPACE shelf"
    )
    spoilt = mysql.content("shop")

    done = steward.take_over()

    assert mysql.content("shop") == before != spoilt
    assert mysql.sql(grants) == granted
    assert (done.outcome.restored, done.outcome.kept) == (("shop",), ("hasteward_old_20260102T030605Z_shop",))
    assert steward.undo(steward.last).undone == ("schema shop is as before the restore",)
    assert mysql.content("shop") == spoilt
    mysql.sql("DROP DATABASE shop; DROP USER 'clerk'@'%'; DROP ROLE reader")
    stored = steward.repository.files[result.snapshot].decode("utf-8", "surrogateescape")
    mysql.run("mysql", "--binary-mode", text=stored)
    assert mysql.content("shop") == before
    assert steward.verify(programs=str(PROGRAMS)).differences == ()


def test_schemas_with_programs_share_their_clients(mysql: MySQL, steward: Any) -> None:
    names = ["one", "two"]
    for name in names:
        mysql.sql(
            f"CREATE DATABASE {name}; USE {name}; CREATE TABLE t (n INT); CREATE VIEW v AS TABLE t;"
            f" CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET @x = '{name}'; CREATE PROCEDURE p() DO 1"
        )
    assert_same_together_as_alone(steward, names)
    before = mysql.content(*names)
    steward.backup()
    mysql.sql("DROP VIEW one.v; DROP TRIGGER two.g; DROP PROCEDURE two.p")

    steward.restore()

    assert mysql.content(*names) == before


def test_the_time_of_the_last_change_is_not_taken_from_the_cache(mysql: MySQL, steward: Any) -> None:
    cached = "SELECT UPDATE_TIME FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'shop'"
    mysql.sql("CREATE DATABASE shop; CREATE TABLE shop.t (n INT) ENGINE MyISAM")
    mysql.sql(cached)
    os.utime(mysql.folder / "data" / "shop" / "t.MYD", (2_000_000_000, 2_000_000_000))
    changed = mysql.sql("SELECT FROM_UNIXTIME(2000000000)").strip()

    context = steward.context()
    server = connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)

    assert read_schemas(context, server)["shop"].changed == changed != mysql.sql(cached).strip()


@pytest.mark.long
def test_four_sessions_restore_a_mysql_as_it_was(mysql: MySQL, steward: Any) -> None:
    mysql.sql(
        "CREATE DATABASE many; USE many; CREATE TABLE parent (n INT PRIMARY KEY, k INT, KEY (k) INVISIBLE);"
        "CREATE TABLE child (n INT AUTO_INCREMENT PRIMARY KEY, p INT, q INT, said TEXT,"
        " KEY (said(9), p DESC),"
        " CHECK (said <> ''), FOREIGN KEY (p) REFERENCES parent (n) ON DELETE RESTRICT ON UPDATE CASCADE,"
        " FOREIGN KEY (q) REFERENCES parent (n) ON DELETE SET NULL); INSERT INTO parent"
        " WITH RECURSIVE s AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM s WHERE i < 900) SELECT i, i FROM s;"
        "INSERT INTO child SELECT n, n, n, REPEAT(';\\n--\\n', 600) FROM parent"
    )
    before = mysql.content("many")
    cut_everywhere(steward)
    steward.restore()
    assert mysql.content("many") == before
    assert {"rows of many.child", "indexes of many.child", "indexes of many.parent"} <= pieces(steward)


def test_no_backup_is_made_with_a_program_whose_dump_mysql_does_not_take(mysql: MySQL, steward: Any) -> None:
    if shutil.which("mariadb-dump", path="/usr/bin:/bin") is None:
        pytest.skip("no clients of MariaDB are installed here")
    mysql.sql("CREATE DATABASE shop; CREATE TABLE shop.t (a INT, b INT AS (a + 1))")
    steward.via = standalone_kit.HostRef(("env", f"HOME={mysql.folder}", "PATH=/usr/bin:/bin"))
    with pytest.raises(Refused, match=r"is MariaDB's, and table shop\.t .* generated column"):
        steward.backup()
    mysql.sql("ALTER TABLE shop.t DROP b; CREATE PROCEDURE shop.p() SELECT 1")
    before = mysql.content("shop")
    steward.backup()
    steward.restore()
    assert mysql.content("shop") == before


@pytest.mark.long
def test_accounts_without_a_host_and_views_over_what_was_dropped_come_back(
    mysql: MySQL, steward: Any
) -> None:
    mysql.sql(ODD)
    before = mysql.sql(ODD_ASKED)
    steward.backup()
    steward.restore()
    assert mysql.sql(ODD_ASKED) == before
    mysql.sql("DROP DATABASE odd; DROP USER ''@'', one@''; DROP SERVER far")
    steward.take_over()
    assert mysql.sql(ODD_ASKED) == before
    mysql.sql("ALTER SCHEMA odd READ ONLY = 1")
    with pytest.raises(Refused, match="read-only") as caught:
        steward.restore()
    mysql.sql(f"{caught.value.hint.partition(': ')[2]}; DROP USER ''@'', one@''; DROP SERVER far")


@pytest.mark.long
def test_an_account_whose_plugin_is_missing_is_reported_and_the_others_are_restored(
    mysql: MySQL, steward: Any
) -> None:
    """Stands in for mysql_native_password on MySQL 9, where such an account cannot be created."""
    mysql.sql(
        "INSTALL PLUGIN mysql_no_login SONAME 'mysql_no_login.so'; CREATE DATABASE shop;"
        "CREATE USER early IDENTIFIED WITH mysql_no_login; CREATE USER late IDENTIFIED BY 'not-a-secret';"
        "GRANT SELECT ON shop.* TO early, late"
    )
    granted = mysql.sql("SHOW GRANTS FOR late")
    steward.backup()
    mysql.sql("DROP USER early, late; UNINSTALL PLUGIN mysql_no_login")

    steward.restore()

    assert mysql.sql("SHOW GRANTS FOR late; DROP USER late") == granted
    said = [event.text for event in steward.reporter.events if isinstance(event, Warned)]
    assert any("early" in text and "mysql_no_login" in text for text in said), said


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_dying_at_any_act_of_the_swap_leaves_old_or_new(mysql: MySQL, steward: Any) -> None:
    """MySQL cannot rename views, triggers or routines into another schema, so the swap has more steps."""
    mysql.sql(GOOD)

    found = die_everywhere(mysql, steward, lambda count: sweeps.some(range(count - LAST_CALLS, count + 1), 3))

    assert found == {"old", "new"}


WORDED = """
CREATE DATABASE worded COLLATE utf8mb4_unicode_ci; USE worded;
CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(9), CHECK (name <> 'x')) COLLATE utf8mb4_bin;
CREATE TABLE u (name TEXT); INSERT INTO t (name) VALUES ('a');
CREATE VIEW odd AS SELECT 1 LIKE (1 IN (SELECT 1));
CREATE TABLESPACE rack; CREATE TABLE lying (n INT) TABLESPACE rack; CREATE PROCEDURE p() SELECT 1;
CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET @x = 1;
CREATE EVENT e ON SCHEDULE EVERY 1 YEAR DO CALL p();
"""


@pytest.mark.long
def test_a_backup_with_the_grants_of_the_manual_is_whole_and_verified(mysql: MySQL, steward: Any) -> None:
    mysql.sql(WORDED + standalone_kit.IN_LATIN1 + standalone_kit.BACKUP_USER)
    try:
        by_root = steward.backup()
        Path(str(steward.options["secret_file"])).write_text("x")
        by_user = steward.backup(db_user="keeper")
    finally:
        mysql.sql("DROP USER keeper@localhost")

    result = steward.verify(programs=str(PROGRAMS))

    assert steward.repository.files[by_user.snapshot] == steward.repository.files[by_root.snapshot]
    assert (result.result, result.differences) == ("verified", ())


@pytest.mark.long
def test_a_locked_table_is_named_with_the_session_that_holds_it(mysql: MySQL, steward: Any) -> None:
    mysql.sql("CREATE DATABASE app; CREATE TABLE app.held (n INT); SET GLOBAL lock_wait_timeout = 1")
    held = r"table app\.held in .*, which is held by session \d+ of root@localhost \(idle for \d+ s\)$"
    try:
        with mysql.session("LOCK TABLES app.held WRITE"), pytest.raises(RunFailed, match=held):
            steward.backup()
    finally:
        mysql.sql("SET GLOBAL lock_wait_timeout = DEFAULT")


@pytest.mark.long
def test_a_view_that_calls_into_a_library_of_the_source_is_no_difference(mysql: MySQL, steward: Any) -> None:
    create = "CREATE FUNCTION service_release_locks RETURNS INT SONAME 'locking_service.so';\n"
    mysql.sql(f"{create} CREATE DATABASE app; CREATE VIEW app.v AS SELECT service_release_locks('x') AS n")
    try:
        steward.backup()
    finally:
        mysql.sql("DROP FUNCTION service_release_locks")

    with pytest.raises(Untried, match="service_release_locks") as caught:
        steward.verify(programs=str(PROGRAMS))

    assert "init_file=FILE" in caught.value.hint
