# ruff: noqa: S608 - statements of a test
"""A copy neither runs by itself, nor reads or changes anything outside it."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward import Suggestion
from hasteward_sql.mysql.restore.inert.boundary import Boundary
from hasteward_sql.mysql.restore.inert.programs import leave_out_programs
from hasteward_sql.mysql.restore.inert.tables import InertTables

from tests.engines.sql.mysql.restore.test_schema_copies import CLUSTER, restored, verified
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit
from tests.support.local_servers import mariadb_11_8

EVERYTHING = """
CREATE DATABASE auth; CREATE DATABASE shop; USE shop;
CREATE TABLE auth.users (id INT PRIMARY KEY, orders INT); INSERT INTO auth.users VALUES (1, 1), (2, 1);
CREATE TABLE auth.archive (n INT) ENGINE = MyISAM; INSERT INTO auth.archive VALUES (1);
CREATE TABLE orders (id INT PRIMARY KEY, user INT, up INT,
  CONSTRAINT owner FOREIGN KEY (user) REFERENCES auth.users (id) ON DELETE CASCADE,
  CONSTRAINT tree FOREIGN KEY (up) REFERENCES orders (id));
INSERT INTO orders VALUES (1, 1, NULL), (2, 2, NULL);
CREATE TABLE log (n INT) ENGINE = MyISAM; INSERT INTO log VALUES (0);
CREATE TABLE everywhere (n INT) ENGINE = MERGE UNION = (log, auth.archive) INSERT_METHOD = LAST;
CREATE TABLE here (n INT) ENGINE = MERGE UNION = (shop.log);
CREATE VIEW people AS SELECT * FROM auth.users; CREATE VIEW names AS SELECT id FROM people;
CREATE VIEW own AS SELECT auth.id FROM shop.orders AS auth;
CREATE TRIGGER noted AFTER DELETE ON orders FOR EACH ROW INSERT INTO shop.log VALUES (OLD.id);
CREATE PROCEDURE forget() DELETE FROM names;
CREATE TRIGGER forgets AFTER UPDATE ON orders FOR EACH ROW CALL forget();
CREATE PROCEDURE drops() DROP DATABASE shop;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01' DO DELETE FROM auth.users;
DELIMITER ;;
CREATE TRIGGER counted BEFORE DELETE ON orders FOR EACH ROW BEGIN -- one less
  UPDATE auth.users SET orders = orders - 1 WHERE id = OLD.user; END;;
CREATE PROCEDURE built() BEGIN
  SET @sql = CONCAT('DELETE FROM sh', 'op.log /* hunter2 */'); PREPARE s FROM @sql; EXECUTE s; END;;
DELIMITER ;
"""
SEQUENCES = """
CREATE SEQUENCE auth.ids NOCACHE; CREATE SEQUENCE shop.ids NOCACHE;
CREATE TABLE shop.tickets (a INT NOT NULL DEFAULT (NEXTVAL(auth.ids) + 1), b INT DEFAULT NEXTVAL(shop.ids))
"""
USE_OF_THE_COPY = [
    "UPDATE orders SET up = NULL",
    "DELETE FROM orders WHERE id = 1",
    "INSERT INTO everywhere VALUES (5)",
    "DELETE FROM everywhere",
    "DELETE FROM people",
    "DELETE FROM names",
    "DELETE FROM remote",
    "DELETE FROM through",
    "CALL forget()",
    "CALL built()",
    "CALL drops()",
    "INSERT INTO tickets () VALUES ()",
    "INSERT INTO tickets (a) VALUES (1)",
    "INSERT INTO placed VALUES (2)",
]
OFF = {
    "event copy.nightly",
    "foreign key copy.orders.owner",
    "union of copy.everywhere",
    *(f"view copy.{name}" for name in ("people", "names")),
    *(f"trigger copy.{name}" for name in ("counted", "forgets")),
    *(f"procedure copy.{name}" for name in ("forget", "drops", "built")),
}


@pytest.fixture(
    params=[
        "mariadb",
        pytest.param("mariadb-11.8", marks=pytest.mark.long),
        pytest.param("mysql", marks=[pytest.mark.long, needs_mysql]),
    ]
)
def server(request: pytest.FixtureRequest, mariadb: Any, steward: Any) -> Iterator[Any]:
    if request.param == "mariadb":
        mariadb.sql(EVERYTHING + SEQUENCES)
        yield mariadb
        mariadb.sql(
            "SET foreign_key_checks = 0;" + "".join(f"DROP DATABASE `{n}`;" for n in mariadb.schemas())
        )
        return
    folder = Path(tempfile.mkdtemp(prefix="hsi-", dir="/tmp"))
    plugins = PROGRAMS.parents[1] / "mariadb-11.8/usr/lib/mysql/plugin"
    options = (f"--plugin-dir={plugins}", "--plugin-load-add=ha_federatedx")
    own: Any = MySQL(folder) if request.param == "mysql" else standalone_kit.MariaDB(folder, options=options)
    try:
        if isinstance(own, MySQL):
            own.start("--federated", "--log-bin-trust-function-creators=ON")
        else:
            with mariadb_11_8():
                own.start()
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        own.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        steward.via = standalone_kit.HostRef(own.prefix)
        own.sql(
            f"{EVERYTHING} CREATE USER link@localhost IDENTIFIED BY 'hunter2';"
            "GRANT ALL ON auth.* TO link@localhost;"
            "CREATE SERVER production FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'localhost',"
            f" SOCKET '{folder}/s', USER 'link', PASSWORD 'hunter2', DATABASE 'auth');"
            "CREATE TABLE remote (n INT) ENGINE = FEDERATED CONNECTION = 'production/archive';"
            "CREATE VIEW through AS SELECT n FROM remote"
        )
        yield own
    finally:
        own.stop()
        shutil.rmtree(folder, ignore_errors=True)


def off_lines(outcome: Any) -> dict[str, str]:
    """Map each object that is off to the way to turn it on."""
    lines = (line.partition(": ") for line in outcome.switched_off)
    return {title.partition(", which")[0]: remedy for title, _, remedy in lines}


def production(server: Any) -> str:
    tables = ["auth.users", "auth.archive", "shop.log", "shop.orders"]
    if "ids" in server.sql("SHOW TABLES FROM auth"):
        tables += ["auth.ids", "shop.ids"]
    return str(server.sql("".join(f"SELECT * FROM {table};" for table in tables)))


@pytest.mark.servers
def test_heavy_use_of_a_copy_leaves_production_untouched(server: Any, steward: Any) -> None:
    tables = server.sql("SHOW TABLES FROM shop").split()
    expected = OFF | ({"default of copy.tickets.a"} if "tickets" in tables else set())
    expected |= {"table copy.remote", "view copy.through"} if "remote" in tables else set()
    if not isinstance(server, MySQL):
        disk = server.folder / "disk"
        disk.mkdir(exist_ok=True)
        server.sql(f"CREATE TABLE shop.placed (n INT) ENGINE = MyISAM DATA DIRECTORY = '{disk}'")
        expected.add("directory of copy.placed")
    steward.backup()
    before = production(server)

    done = restored(steward, "shop", rename="copy")

    off = off_lines(done)
    assert (set(off), done.lacks, "hunter2" in str(done)) == (expected, (), False)
    for statement in USE_OF_THE_COPY:
        try:
            server.sql(f"USE copy; {statement}")
        except AssertionError:
            continue  # what is off may fail
    assert production(server) == before
    assert server.sql("USE copy; SELECT * FROM own; SELECT * FROM here") == "2\n0\n1\n"
    server.sql("DELETE FROM auth.users WHERE id = 2")
    assert server.sql("SELECT id FROM copy.orders") == "2\n"

    server.sql("UPDATE copy.orders SET user = 1")
    for remedy in off.values():
        if remedy.startswith("USE ") and "`remote`" not in remedy:
            server.sql(remedy)
    turned_on = "DELETE FROM orders; SELECT orders FROM people; SELECT COUNT(*) FROM everywhere"
    assert server.sql(f"USE copy; {turned_on}") == "0\n4\n"


@pytest.mark.servers
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_outside_is_what_the_restore_has_not_brought(server: Any, steward: Any) -> None:
    steward.backup()

    whole = restored(steward, from_cluster=CLUSTER, keep_old=False)
    assert set(off_lines(whole)) == {"event shop.nightly"}
    assert verified(steward, server)[0] == "verified"

    table = off_lines(restored(steward, "shop", table="orders", rename="before", keep_old=False))
    assert set(table) == {
        "foreign key shop.before.owner",
        "foreign key shop.before.tree",
        "each trigger of shop.before",
    }
    server.sql(table["foreign key shop.before.owner"])
    tickets = restored(steward, "shop", table="tickets", rename="old", keep_old=False)
    assert set(off_lines(tickets)) == {"default of shop.old.a", "default of shop.old.b"}

    server.sql("DROP TABLE shop.before, shop.orders")
    dropped = restored(steward, "shop", table="orders", from_cluster=CLUSTER, keep_old=False)
    assert set(off_lines(dropped)) == {"foreign key shop.orders.owner", "trigger shop.counted"}

    part = restored(steward, "shop", from_cluster=CLUSTER, keep_old=False)
    assert set(off_lines(part)) == {name.replace("copy.", "shop.") for name in OFF} | {
        "default of shop.tickets.a"
    }
    assert server.sql("DELETE FROM auth.users; SELECT COUNT(*) FROM shop.orders") == "2\n"


def boundary() -> Boundary:
    known = {"shop": {"t", "seq"}, "auth": {"users"}}
    return Boundary({"copy": "shop"}, known, Suggestion("export"))


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("SELECT EXTRACT(YEAR FROM o.day), 1.5, seq.nextval, @@session.x FROM copy.t o", ""),
        ("SELECT REPLACE(auth.a, 'auth.users', '') FROM t auth /* auth.users */", ""),
        ("INSERT INTO auth SET a = 1 ON DUPLICATE KEY UPDATE auth.a = 2", ""),
        ("SELECT reset, `grant`, event FROM information_schema.TABLES", ""),
        ("UPDATE t SET global = 1, password = 2", ""),
        ("DELETE FROM `auth` . users", "uses schema auth"),
        ("SELECT 1 FROM t AS auth, auth.users", "uses schema auth"),
        ("SELECT 1 FROM t AS shop, shop.t", "uses schema shop"),
        ("SELECT auth.f() FROM t AS auth", "uses schema auth"),
        ("/*!50000 CALL hidden.p */", "uses schema hidden"),
        ("DELETE FROM mysql.db", "uses schema mysql"),
        ("EXECUTE IMMEDIATE @sql", "builds its SQL at run time"),
        ("SET GLOBAL read_only = 1", "administers the server"),
        ("SET @@global.read_only := 1", "administers the server"),
        ("BEGIN FLUSH TABLES; END", "administers the server"),
        ("STOP SLAVE", "controls replication"),
        ("ALTER EVENT e ENABLE", "schedules an event"),
        ("SELECT 1 INTO OUTFILE '/srv/feed.csv'", "uses files of the server"),
        ("DO sys_exec(@command)", "calls out of the server"),
    ],
)
def test_a_program_is_left_out_only_if_it_can_reach_outside(body: str, reason: str) -> None:
    text = f"DELIMITER ;;\nCREATE DEFINER=`u`@`%` PROCEDURE `p`()\n{body} ;;\nDELIMITER ;\n".encode()
    copy, texts = boundary(), {"programs": text}

    leave_out_programs(copy, {"copy": texts})

    reasons = [line.partition(": ")[0].partition(", which ")[2] for line in copy.off.values()]
    assert (reasons, texts["programs"] == text) == ([reason] if reason else [], not reason)


def test_a_view_in_the_form_of_the_dump_program_is_left_out_whole() -> None:
    view = (
        b"/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 DEFINER=`u`@`%` SQL SECURITY DEFINER */\n"
        b"/*!50001 VIEW `v` AS select 1 from `auth`.`users` */;\n"
    )
    texts = {"views": view}

    leave_out_programs(boundary(), {"copy": texts})

    assert texts["views"].split() == [b"DO", b"0", b";"]


def test_a_table_draws_from_the_sequences_of_the_copy_and_its_texts_stay() -> None:
    create = (
        b"CREATE TABLE `t` (\n  `id` int DEFAULT nextval(`%b`.`n`) COMMENT 'nextval(`shop`.`n`)'\n"
        b") COMMENT=' DATA DIRECTORY=''/a'''\n PARTITION BY HASH (`id`)\n(PARTITION `p`%b ENGINE = MyISAM);\n"
    )
    dumped = create % (b"shop", b" DATA DIRECTORY = '/disk'")

    assert InertTables(boundary(), "shop", "copy").edit(dumped) == create % (b"copy", b"")
