"""What `get changes` reads from the text of a statement."""

import pytest

from hasteward_sql.mysql.recovery.parsing.statements import effects, outline


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("/* it's me */ delete -- all\n quick from`a b`.`t``1`", [("DELETE", "a b", "t`1")]),
        ("SET STATEMENT sql_mode='FOR' FOR UPDATE IGNORE t2 SET x='y'", [("UPDATE", "db", "t2")]),
        ("DELETE FROM history", [("DELETE", "db", "history")]),
        ("DELETE o FROM orders o JOIN t USING (n)", [("DELETE", "db", "orders")]),
        ("truncate table tables", [("TRUNCATE", "db", "tables")]),
        ("DROP TABLE IF EXISTS `t`,`b`.`u` /* x */", [("DROP TABLE", "db", "t"), ("DROP TABLE", "b", "u")]),
        ("CREATE DATABASE /*!32312 IF NOT EXISTS*/ `1` CHARSET ascii", [("CREATE DATABASE", "1", "")]),
        ("create or replace schema 2x", [("CREATE OR REPLACE DATABASE", "2x", "")]),
        ("ALTER ONLINE TABLE t DROP KEY k, DROP x", [("ALTER TABLE DROP", "db", "t")]),
        ("ALTER TABLE t TRUNCATE PARTITION p", [("ALTER TABLE TRUNCATE", "db", "t")]),
        ("ALTER TABLE t DROP FOREIGN KEY k, COMMENT 'drop it'", []),
        ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS t", []),
        ("INSERT INTO t VALUES ('DROP TABLE t')", []),
    ],
)
def test_action_and_subject_are_found(text: str, expected: list[tuple[str, str, str]]) -> None:
    assert effects(b"db", outline(text.encode())) == expected
