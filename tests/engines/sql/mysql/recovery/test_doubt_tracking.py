# ruff: noqa: S608 - statements of the tests
"""Which tables are in doubt after a series of logged statements."""

import pytest

from hasteward import Refused, RestoreOptions, SkippedObject
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts
from hasteward_sql.mysql.facts.manifest import DoubtEntry
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.missing_keys import doubt_owners
from hasteward_sql.mysql.recovery.relatives import doubted_relatives

FILL = "ALTER TABLE t ADD u CHAR(36) DEFAULT (UUID())"
TRIGGER = "CREATE DEFINER=`a`@`%` TRIGGER g BEFORE INSERT ON p FOR EACH ROW"
TOKENS = "CREATE TABLE t (a DECIMAL(9, 2), `U` CHAR(36) DEFAULT (UUID()), KEY (u))"


def in_doubt(log: str, *, lower_case: bool = False) -> str:
    tracker = DoubtTracker(lower_case=lower_case)
    for statement in log.split(" | "):
        tracker.take_statement(b"db", statement.encode(), "0-1-2")
    tables = [str(table) for table in tracker.doubts if not tracker.is_temporary(table)]
    return " ".join(sorted(table.removeprefix("db.") for table in tables))


@pytest.mark.parametrize(
    "log",
    [
        FILL,
        "ALTER TABLE t ADD u CHAR(36), ALTER u SET DEFAULT (UUID())",
        "ALTER TABLE t ADD u CHAR(36), MODIFY COLUMN `U` CHAR(36) DEFAULT UUID()",
        "/* app */ alter online table `db` . `t` add column (a int, b double default rand())",
        "SET STATEMENT lock_wait_timeout=1 FOR ALTER TABLE t ADD a INT DEFAULT NEXT VALUE FOR s",
        "ALTER TABLE t NOWAIT ADD a INT DEFAULT (@v)",
        "ALTER TABLE t ADD a INT AUTO_INCREMENT, ADD PRIMARY KEY (a)",
        "CREATE TABLE t (SELECT SYSDATE() FROM p)",
        "INSERT IGNORE INTO t (a) SELECT @@hostname FROM p",
        "DELETE FROM t WHERE a IN (SELECT a FROM p) LIMIT 3",
        "LOAD DATA INFILE 'f' IGNORE INTO TABLE t (a) SET u = UUID()",
        f"CREATE TABLE IF NOT EXISTS t (a INT) | {FILL}",
        f"CREATE TABLE t (a INT) | INSERT t VALUES (1) | {FILL}",
        "INSERT INTO t SELECT GROUP_CONCAT(a) FROM p",
        "INSERT t VALUES (WEEK(CONCAT(a, b)))",
        "UPDATE t SET a = EXTRACT(WEEK FROM b)",
        "INSERT t VALUES (ROUND(100000 / 7, 8))",
        "INSERT t SELECT CONCAT(IFNULL(AVG(a), 0), '%') FROM p",
        "UPDATE t SET a = CAST((b + 1) / c AS CHAR(20))",
        "UPDATE t SET a = AES_ENCRYPT(b, 'key', c)",
        "UPDATE t SET a = ENCRYPT(b)",
        "UPDATE t SET place = (@n := @n + 1) ORDER BY score",
        "UPDATE t SET a = RAND()",
        "CREATE TABLE t SELECT ROW_NUMBER() OVER (ORDER BY a) FROM p",
        "INSERT t SELECT SUM(a) OVER (ORDER BY b ROWS 2 PRECEDING) FROM p",
        "DELETE FROM t WHERE MATCH (a) AGAINST ('word')",
        "INSERT t SELECT table_rows FROM INFORMATION_SCHEMA.tables",
        "CREATE VIEW v AS SELECT user FROM `mysql`.`user` | INSERT t SELECT * FROM v",
        "CREATE FUNCTION f(d DATE) RETURNS INT RETURN WEEK(d) | UPDATE t SET a = f(b)",
        f"{TOKENS} | INSERT INTO t (a) VALUES (1)",
        f"{TOKENS} | INSERT t VALUES (1, DEFAULT)",
        f"{TOKENS} | INSERT t VALUES ()",
        f"{TOKENS} | UPDATE t SET u = DEFAULT",
        f"{TOKENS} | RENAME TABLE t TO p | CREATE TABLE t LIKE p | INSERT t SET a = 1",
        "ALTER TABLE t CHANGE v u CHAR(36) DEFAULT UUID() | INSERT t SET v = 1",
        pytest.param(f"REPLACE t VALUES ('{'x' * 70_000}', USER())", id="long"),
    ],
)
def test_values_that_the_log_lacks_put_their_table_in_doubt(log: str) -> None:
    assert in_doubt(log) == "t"


@pytest.mark.parametrize(
    "log",
    [
        "ALTER TABLE t ADD a DATETIME(6) DEFAULT NOW(6), ADD b INT DEFAULT CONNECTION_ID()",
        "ALTER TABLE t ADD a INT DEFAULT 1, ALTER u SET DEFAULT (UUID()), MODIFY v UUID DEFAULT UUID()",
        "ALTER TABLE t ADD uuid UUID DEFAULT NULL COMMENT 'uuid()', ADD KEY uuid (uuid)",
        "ALTER TABLE t DROP PRIMARY KEY, ADD a INT AUTO_INCREMENT PRIMARY KEY",
        "CREATE TABLE t (u UUID DEFAULT UUID())",
        "INSERT INTO user (`limit`) VALUES (RAND(), NOW(), @v, 'UUID()', \"UUID()\", @@time_zone)",
        f"CREATE TABLE t (a INT) | {FILL}",
        "UPDATE t SET a = a / 2, b = ROUND(b / 3, 2), c = ROUND(c, 8), d = CONCAT(ROUND(d / e), '/')",
        "INSERT t SELECT AVG(a), CAST(a / b AS DECIMAL(9, 2)), RANK() OVER (ORDER BY a) FROM p",
        "INSERT INTO week (a) VALUES (WEEK(b, 3), YEARWEEK(b), b + INTERVAL 1 WEEK, 'WEEK(b)')",
        "INSERT INTO lead (a) VALUES (AES_ENCRYPT(a, 'key'), CONCAT('a/b', 'mysql.user'))",
        "INSERT week (a) VALUES (1) | INSERT IGNORE lead (a) VALUES (1) | REPLACE week (a) VALUES (1)",
        "SET STATEMENT default_week_format = 3 FOR INSERT t VALUES (WEEK(a))",
        "UPDATE mysql.db JOIN mysql.user USING (user) SET a = 1",
        f"{TOKENS} | INSERT INTO t (a, u) VALUES (1, 'x') | INSERT t VALUES (1, 'x') | UPDATE t SET a = 2",
        f"{TOKENS} | ALTER TABLE t ALTER COLUMN u DROP DEFAULT | INSERT t SET a = 1",
        f"{TOKENS} | DROP TABLE t | CREATE TABLE IF NOT EXISTS t (a INT) | INSERT t SET a = 1",
        f"{TRIGGER} SET NEW.u = UUID() | UPDATE p SET a = 1",
        f"{TRIGGER} SET NEW.u = UUID() | DROP TRIGGER g | INSERT p VALUES (1)",
    ],
)
def test_what_the_log_pins_down_raises_no_alarm(log: str) -> None:
    assert in_doubt(log) == ""


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("RENAME TABLE t TO x, p TO t, x TO `b`.`p`", "b.p"),
        ("ALTER TABLE t ADD a INT, RENAME TO p", "p"),
        ("ALTER TABLE t RENAME COLUMN u TO p", "t"),
        ("ALTER TABLE p EXCHANGE PARTITION a WITH TABLE t", "p t"),
        ("TRUNCATE t", ""),
        ("DROP TABLE `p`,`t` /* generated by server */", ""),
        ("DROP DATABASE db", ""),
        ("CREATE TABLE IF NOT EXISTS t (a INT)", "t"),
        ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS p", "t"),
        ("CREATE TABLE p LIKE t | UPDATE p SET t = REPLACE(t, 'a', 'b')", "t"),
        ("INSERT INTO p SELECT u FROM q AS x, t ON DUPLICATE KEY UPDATE a = 1", "p t"),
        ("UPDATE t JOIN p USING (id) SET p.u = t.u", "p t"),
        ("CREATE TEMPORARY TABLE x SELECT * FROM t | INSERT p SELECT * FROM x", "p t"),
        ("CREATE ALGORITHM=MERGE VIEW v AS SELECT u FROM (q JOIN t) | INSERT p SELECT * FROM v", "p t"),
        (f"{TRIGGER} BEGIN INSERT q SELECT u FROM t; END | INSERT p VALUES (1)", "p q t"),
        ("CREATE FUNCTION F() RETURNS INT RETURN (SELECT u FROM t) | UPDATE p SET a = f()", "p t"),
        ("CREATE TABLE p (u CHAR(36) REFERENCES t (u))", "p t"),
        ("CREATE TABLE p (id INT REFERENCES t (id))", "t"),
    ],
)
def test_a_doubt_follows_the_values(log: str, expected: str) -> None:
    assert in_doubt(f"{FILL} | {log}") == expected


def test_missing_keys_follow_the_definition_of_their_table() -> None:
    tracker = DoubtTracker()
    tracker.permanent = {tracker.name("db", "t"), tracker.name("db", "t2")}
    doubt_owners(tracker, [SkippedObject("db", "index", name, "why", "SQL") for name in ("t.k1", "t.k2")])
    for statement in (b"TRUNCATE t", b"CREATE TABLE p LIKE t", b"DROP TABLE t"):
        tracker.take_statement(b"db", statement, "0-1-2")
    ((table, doubt),) = tracker.doubts.items()
    assert str(table) == "db.p"
    assert "t.k1" in doubt.reason
    assert "t.k2" in doubt.reason


@pytest.mark.parametrize(
    ("emptied", "log", "expected"),
    [
        ("items", ["DELETE FROM carts", "INSERT IGNORE carts VALUES (1)", "DELETE IGNORE FROM authors"], ""),
        ("items", ["DELETE IGNORE FROM carts"], "carts items products"),
        ("carts", [], "carts items products"),
        (
            "old",
            ["RENAME TABLE old TO new", "ALTER TABLE carts ADD FOREIGN KEY (n) REFERENCES new (n)"],
            "carts items new old products",
        ),
    ],
)
def test_missing_parents_put_all_linked_tables_in_doubt(emptied: str, log: list[str], expected: str) -> None:
    tracker = DoubtTracker()
    tracker.add(tracker.name("db", emptied), TableDoubt("its rows were left out"))
    for statement in log:
        tracker.take_statement(b"db", statement.encode(), "0-1-2")
    keys = [("items", "carts"), ("items", "products"), ("posts", "authors")]
    references = [(tracker.name("db", child), tracker.name("db", parent)) for child, parent in keys]

    assert sorted(table.name for table in doubted_relatives(tracker, references)) == expected.split()


def test_names_are_compared_as_the_server_does() -> None:
    log = f"{FILL} | RENAME TABLE T TO P"
    assert (in_doubt(log), in_doubt(log, lower_case=True)) == ("t", "p")


def test_a_refusal_names_the_tables_of_the_restore() -> None:
    doubts = [DoubtEntry(schema="a", table=f"t{number}", reason="why") for number in range(6)]
    assert check_doubts(doubts, RestoreOptions(databases=("b",))) == []
    assert check_doubts(doubts, RestoreOptions(databases=("a",), table="other")) == []
    with pytest.raises(Refused, match=r"a\.t0 may differ.*so may a\.t5"):
        check_doubts(doubts, RestoreOptions())
