"""The decisions of a move between MySQL and MariaDB that need no server."""

from __future__ import annotations

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.scanner import edited, scan
from hasteward_sql.mysql.restore.edits.other_product.accounts import moved_account
from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion
from hasteward_sql.mysql.restore.edits.other_product.obstacles import LateTimestamps
from hasteward_sql.mysql.restore.edits.other_product.tables import TableConverter

HASH = b"*" + b"A1" * 20


def test_a_collation_changes_in_definitions_and_never_in_texts_or_rows() -> None:
    dump = b"""CREATE TABLE `t` (
  `a` char(99) DEFAULT 'COLLATE utf8mb4_uca1400_ai_ci'
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=%b;
INSERT INTO `t` VALUES ('COLLATE=utf8mb4_uca1400_ai_ci');
"""
    conversion = Conversion(Flavour.MYSQL, {"utf8mb4_0900_ai_ci", "utf8mb4_bin"}, "utf8mb4_general_ci")

    converted = edited([dump % b"utf8mb4_uca1400_ai_ci"], TableConverter(conversion, "app").converted)

    assert b"".join(converted) == dump % b"utf8mb4_0900_ai_ci"
    (change,) = conversion.changes
    assert "counts trailing spaces" in change


def test_only_a_timestamp_beyond_the_range_of_mysql_is_an_obstacle() -> None:
    dump = b"""CREATE TABLE `t` (
  `note` text,
  `day` datetime,
  `last` timestamp NULL,
  `late` timestamp NULL
) ENGINE=InnoDB;
INSERT INTO `t` VALUES
('a,\\'b','2099-01-01 00:00:00','2038-01-19 03:14:07',NULL),
(NULL,NULL,NULL,'2038-01-19 03:14:08');
"""
    late = LateTimestamps()

    for unit in scan([dump[:-9], dump[-9:]]):
        late.take(unit)

    assert late.columns == {"t.late"}


def test_an_account_keeps_its_native_password_and_gains_no_privilege() -> None:
    create = b"CREATE USER `a`@`%%` IDENTIFIED WITH 'mysql_native_password' AS '%b' REQUIRE SSL ACCOUNT LOCK;"
    grants = [
        "GRANT SELECT ON *.* TO `a`@`%`",
        "REVOKE SELECT ON `hr`.* FROM `a`@`%`",
        "GRANT INSERT ON `app`.* TO `a`@`%`",
    ]

    moved = moved_account("a@%", create % HASH, grants, into=Flavour.MARIADB, has_native=True, random_hex="")

    assert moved.create.endswith(b" IDENTIFIED BY PASSWORD '%b' REQUIRE SSL ACCOUNT LOCK;\n" % HASH)
    assert moved.grants == grants[2:]
    assert grants[0] in moved.notes[0]


def test_a_table_of_mysql_5_7_gets_its_collations_and_keeps_the_rest() -> None:
    dump = b"""CREATE TABLE `t` (
  `a` char(9) CHARACTER SET utf8mb4%b DEFAULT 'CHARSET=utf8mb4',
  `b` char(9) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin,
  `at` timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP
) ENGINE=MyISAM DEFAULT CHARSET=utf8mb4%b;
"""
    conversion = Conversion(Flavour.MYSQL, (), "utf8mb4_general_ci", is_upgrade=True)

    converted = edited([dump % (b"", b"")], TableConverter(conversion, "app").converted)

    assert b"".join(converted) == dump % (b" COLLATE utf8mb4_general_ci", b" COLLATE utf8mb4_general_ci")
    assert conversion.changes == {}
