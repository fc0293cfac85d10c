"""An index, a constraint or a view that cannot be created is named, and with --force costs no row."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import OBJECT_FAILED, RunFailed
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.mysql.facts.rejections import rejection_in

#: A server keeps the decimals that ALTER TABLE takes away, but does not dump them. So these keys get
#: duplicates. Two tables refer to the bad key.
DUPLICATES = """
CREATE DATABASE fine; CREATE TABLE fine.t (n INT PRIMARY KEY) SELECT 1 n;
CREATE DATABASE lab; USE lab;
CREATE TABLE m (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, n INT, UNIQUE by_f (f), UNIQUE by_n (n));
INSERT INTO m VALUES (0, 76543.1, 1), (0, 76543.2, 2), (0, 3, 3);
CREATE TABLE a (n INT, CONSTRAINT a_n FOREIGN KEY (n) REFERENCES m (n)) SELECT 1 n;
CREATE TABLE p (f FLOAT PRIMARY KEY, id INT AUTO_INCREMENT UNIQUE) ENGINE MyISAM SELECT f FROM m;
ALTER TABLE m MODIFY f FLOAT(9, 0); ALTER TABLE p MODIFY f FLOAT(9, 0) NOT NULL;
CREATE TABLE z (f FLOAT(9, 0), CONSTRAINT z_f FOREIGN KEY (f) REFERENCES m (f)) SELECT 3 f;
CREATE TRIGGER counted BEFORE INSERT ON m FOR EACH ROW SET NEW.n = 99;
"""
LARGE = """
CREATE DATABASE lab; USE lab;
CREATE TABLE a (id INT PRIMARY KEY, x TEXT, n INT, KEY (n))
  SELECT seq id, REPEAT('x', 1000) x, seq n FROM seq_1_to_5000;
CREATE TABLE b (PRIMARY KEY (id), f FLOAT UNIQUE, KEY (n)) SELECT *, id f FROM a;
UPDATE b SET f = 76543 + id / 10 WHERE id < 3; ALTER TABLE b MODIFY f FLOAT(9, 0);
"""
VIEWS = """
CREATE DATABASE other COLLATE utf8mb4_general_ci; CREATE TABLE other.t (b CHAR(1)) SELECT 'a' b;
CREATE DATABASE lab COLLATE utf8mb4_general_ci; USE lab; CREATE TABLE t (a CHAR(1)) SELECT 'a' a;
CREATE VIEW bad AS SELECT a FROM t, other.t o WHERE a = b; CREATE VIEW above AS SELECT a FROM bad;
CREATE VIEW good AS SELECT a FROM t;
"""
CLASH = "DROP VIEW lab.above, lab.bad; ALTER TABLE other.t MODIFY b CHAR(1) COLLATE utf8mb4_unicode_ci"


@pytest.mark.parametrize(
    "error",
    [
        "ERROR 1114 (HY000) at line 9: The table 't' is full",
        'ERROR 1005 (HY000) at line 9: Can\'t create table `a`.`t` (errno: 28 "No space left on device")',
        'ERROR 1180 (HY000) at line 9: Got error 135 "No more room in record file" during COMMIT',
        "ERROR 2013 (HY000) at line 9: Lost connection to server during query",
        "ERROR 1205 (HY000) at line 9: Lock wait timeout exceeded; try restarting transaction",
        "ERROR 1142 (42000) at line 9: INDEX command denied to user",
        "Killed",
    ],
)
def test_trouble_of_the_server_is_no_bad_object(error: str) -> None:
    assert rejection_in(RunFailed(f"the tables of a exited with 1: {error}")) is None


@pytest.mark.servers
@pytest.mark.timeout(300)
class TestOnMariadb:
    @pytest.fixture(autouse=True)
    def wiped(self, mariadb: Any) -> Iterator[None]:
        yield
        mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))

    def test_keys_with_duplicates_are_named_and_then_skipped(self, mariadb: Any, steward: Any) -> None:
        mariadb.sql(DUPLICATES)
        definitions = "".join(f"SHOW CREATE TABLE lab.{table};" for table in "apz")
        before = mariadb.sql(definitions)
        steward.backup()

        with pytest.raises(RunFailed, match=r"constraint m\.by_f of schema lab") as caught:
            steward.restore(force=True, force_is_inherited=True)
        assert (caught.value.code, caught.value.is_forcible) == (OBJECT_FAILED, True)
        assert "76543" not in caught.value.message
        assert mariadb.schemas() == ["fine", "lab"]

        mariadb.sql("DROP DATABASE fine; DELETE FROM lab.p")
        skipped = steward.restore(force=True).outcome.skipped

        assert [bad.name for bad in skipped] == ["m.by_f", "p.PRIMARY", "z.z_f"]
        assert mariadb.sql("SELECT COUNT(*) FROM lab.m, lab.p, lab.a, lab.z, fine.t") == "9\n"
        assert mariadb.sql("INSERT INTO lab.m (f) VALUES (4) RETURNING id, n") == "4\t99\n"
        mariadb.sql("DELETE FROM lab.m WHERE n = 2; DELETE FROM lab.p WHERE f > 3")
        mariadb.sql("".join(bad.sql for bad in skipped))
        assert mariadb.sql(definitions) == before

    def test_verify_blames_the_backup(self, mariadb: Any, steward: Any) -> None:
        mariadb.sql(DUPLICATES)
        steward.backup()

        result = steward.verify()

        assert result.result is VerdictResult.DIFFERS
        assert "constraint m.by_f of schema lab" in result.differences[0]

    @pytest.mark.long
    def test_tables_that_sessions_share_keep_rows_and_other_indexes(self, mariadb: Any, steward: Any) -> None:
        mariadb.sql(LARGE)
        steward.backup()
        mariadb.sql("DROP DATABASE lab")

        with pytest.raises(RunFailed, match=r"constraint b\.f of schema lab"):
            steward.restore()
        skipped = steward.restore(skip_broken=True).outcome.skipped

        assert [bad.name for bad in skipped] == ["b.f"]
        joined = "SELECT COUNT(*) FROM lab.a FORCE INDEX (n) JOIN lab.b FORCE INDEX (n) USING (n)"
        assert mariadb.sql(joined) == "5000\n"

    @pytest.mark.long
    def test_a_view_is_named_and_then_skipped(self, mariadb: Any, steward: Any) -> None:
        mariadb.sql(VIEWS)
        steward.backup()
        mariadb.sql(CLASH)

        with pytest.raises(RunFailed, match="view bad of schema lab") as caught:
            steward.restore("lab")
        assert caught.value.code == OBJECT_FAILED
        skipped = steward.restore("lab", force=True).outcome.skipped

        assert [bad.name for bad in skipped] == ["bad", "above"]
        assert mariadb.sql("SELECT * FROM lab.good") == "a\n"
        mariadb.sql("ALTER TABLE other.t MODIFY b CHAR(1);" + "".join(bad.sql for bad in skipped))
        assert mariadb.sql("SELECT * FROM lab.above") == "a\n"
