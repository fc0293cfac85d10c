"""Parsing a server's output and building statements for it, without a server."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.collect.accounts import drop_accounts_sql
from hasteward_sql.mysql.collect.foreign_keys import redirect_keys
from hasteward_sql.mysql.collect.privilege_checks import missing_backup_privileges, missing_grants
from hasteward_sql.mysql.collect.views import View, in_order, invalid_views_in, view_names_in, views_sql
from hasteward_sql.mysql.facts.compatibility import (
    strip_first_sandbox,
    strip_sandbox,
    with_new_row_end,
    without_default_role,
)
from hasteward_sql.mysql.facts.session_settings import SessionPurpose, set_statement

SEES_ALL = "GRANT SELECT, SHOW VIEW, EVENT, TRIGGER, PROCESS ON *.* TO `b`@`localhost`"


def test_a_session_sets_only_what_the_server_sets_otherwise() -> None:
    have = {
        "sql_select_limit": "1000",
        "autocommit": "OFF",
        "sql_mode": "ANSI_QUOTES",
        "sql_big_selects": "ON",
    }
    assert (
        set_statement(have, SessionPurpose.DUMPING) == "SET SESSION sql_select_limit = 18446744073709551615"
    )
    assert set_statement(have, SessionPurpose.ASKING).endswith(
        "SESSION sql_mode = '', SESSION autocommit = ON"
    )
    assert (
        set_statement(
            {"sql_select_limit": "18446744073709551615", "innodb_strict_mode": "ON"}, SessionPurpose.ASKING
        )
        == ""
    )


@pytest.mark.parametrize(
    ("grants", "missing"),
    [
        ([SEES_ALL], []),
        (["GRANT ALL PRIVILEGES ON *.* TO `root`@`%` WITH GRANT OPTION"], []),
        (["GRANT USAGE ON *.* TO `b`@`%`", "GRANT SELECT ON `shop`.* TO `b`@`%`"], ["SELECT", "SHOW VIEW"]),
        ([SEES_ALL.replace("TRIGGER, ", "")], ["TRIGGER"]),
        (["GRANT SELECT, SHOW VIEW ON *.* TO `b`", "GRANT TRIGGER, EVENT ON *.* TO `role`"], []),
        ([SEES_ALL, "REVOKE SELECT ON `pay`.* FROM `b`@`localhost`"], []),
        ([SEES_ALL, "DENY INSERT, TRIGGER ON *.* TO PUBLIC"], ["TRIGGER"]),
    ],
)
def test_an_account_with_too_few_privileges_is_told_which_are_missing(
    grants: list[str], missing: list[str]
) -> None:
    assert missing_backup_privileges(grants)[: len(missing) or 1] == missing


def test_what_an_account_lacks_is_found_among_its_other_rights() -> None:
    wanted = [
        "GRANT SELECT (`a`, `b`), INSERT ON `s`.`t` TO `u`",
        "GRANT `r` TO `u`",
        "GRANT USAGE ON *.* TO `u`",
    ]
    assert missing_grants(wanted, ["GRANT INSERT, SELECT (`a`, `b`), UPDATE ON `s`.`t` TO `u`"]) == [
        "GRANT `r` TO `u`"
    ]
    assert missing_grants(wanted, ["GRANT ALL PRIVILEGES ON `s`.`t` TO `u`", "GRANT `r` TO `u`"]) == []


def test_a_default_role_of_mysql_is_set_after_it_was_granted() -> None:
    create = "CREATE USER `u`@`%` IDENTIFIED WITH 'x' DEFAULT ROLE `a`@`%`,`b ``c`@`%` REQUIRE NONE"
    assert without_default_role(create) == (
        "CREATE USER `u`@`%` IDENTIFIED WITH 'x' REQUIRE NONE",
        "`a`@`%`,`b ``c`@`%`",
    )


def test_users_and_roles_are_dropped_by_their_own_statements() -> None:
    assert drop_accounts_sql(["a@b@%", "reader"]) == [
        "DROP USER IF EXISTS `a@b`@`%`",
        "DROP ROLE IF EXISTS `reader`",
    ]


def view(name: str, text: str, definer: str = "`root`@`localhost`", lost: str = "") -> View:
    create = f"CREATE ALGORITHM=UNDEFINED DEFINER={definer} SQL SECURITY DEFINER VIEW `{name}` AS {text}"
    return View(name, create, "utf8mb4", "utf8mb4_general_ci", lost)


def test_views_are_ordered_by_dependency_and_a_missing_definer_is_restored_last() -> None:
    his = view("his", "select 1 AS `x`", "`gone`@`%`")
    top = view("a", "select `his`.`x` AS `b` from (`his` join `s`.`b` on(1))")
    found = in_order("s", [top, view("b", "select 2 AS `a`"), his])
    assert [one.name for one in found] == ["b", "his", "a"]
    text = views_sql(
        [*found, view("lost", "select `t`.`n` from `t`", lost="no table")], {"`root`@`localhost`"}
    )
    assert view_names_in(text) == ["b", "his", "a"]
    assert list(invalid_views_in(text)) == ["lost"]
    his_lines = [line for line in text.split(b"\n") if b"VIEW `his`" in line]
    assert [b"`gone`" in line for line in his_lines] == [False, True]
    assert text.rindex(b"VIEW `his`") > text.index(b"VIEW `a`")


def test_only_the_keys_of_a_dump_are_led_nowhere_however_it_is_cut() -> None:
    dump = (
        b"CREATE TABLE `c` (\n  `id` int,\n  CONSTRAINT `far` FOREIGN KEY (`id`) REFERENCES `b`.`p` (`id`),\n"
        b"  CONSTRAINT `near` FOREIGN KEY (`id`) REFERENCES `p` (`id`)\n);\n"
        b"INSERT INTO `c` VALUES ('CONSTRAINT `x` FOREIGN KEY (`id`) REFERENCES `b`.`p` (`id`)');\n"
    )
    wanted = dump.replace(
        b"`far` FOREIGN KEY (`id`) REFERENCES `b`", b"`far` FOREIGN KEY (`id`) REFERENCES `N`"
    )
    for size in (1, 7, 50, 1000):
        parts = [dump[at : at + size] for at in range(0, len(dump), size)]
        assert b"".join(redirect_keys(parts, {"b"})).replace(b"hasteward_new_nowhere", b"N") == wanted


def test_the_first_line_of_mariadbs_dumps_can_be_left_out() -> None:
    line = b"/*M!999999\\- enable the sandbox mode */ \n"
    assert b"".join(strip_first_sandbox([line + b"SELECT 1;", b"x"])) == b"SELECT 1;x"
    assert strip_sandbox(b"a;\n" + line + b"b") == b"a;\nb"


#: As mariadb-dump 10.11 writes it. END marks a row's end time; SAME is other content with the same text.
WITH_HISTORY = rb"""
CREATE TABLE `a` (
  `t` datetime(6) DEFAULT SAME,
  `x` text DEFAULT NULL
) ENGINE=InnoDB WITH SYSTEM VERSIONING;

--
-- Dumping data for table `a`
--

/*M!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history, ON */;
INSERT INTO `a` (`t`, `x`, row_start, row_end) VALUES (SAME,'a\nb\'),(\\','2026-01-01 00:00:00.5',END),
(NULL,SAME,'2026-01-01 00:00:00.5','2026-01-02 00:00:00.5'),(SAME,'','2026-01-01 00:00:00.5',END);
INSERT INTO `a` (`t`, `x`, row_start, row_end) VALUES (SAME,NULL,'2026-01-01 00:00:00.5',END);
/*M!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;
CREATE TABLE `b (``x` (
  `i,d` int(11) DEFAULT NULL,
  `e` timestamp(6) GENERATED ALWAYS AS ROW END,
  `s` timestamp(6) GENERATED ALWAYS AS ROW START,
  `row_end` datetime(6) DEFAULT NULL,
  PERIOD FOR SYSTEM_TIME (`s`, `e`)
) ENGINE=InnoDB WITH SYSTEM VERSIONING;
/*M!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history, ON */;
INSERT INTO `b (``x` VALUES
(1,END,'2026-01-01 00:00:00.5',SAME),
(2,END,'2026-01-01 00:00:00.5',SAME);
INSERT INTO `b (``x` (`i,d`, `e`, `s`, `row_end`) VALUES (3,END,'2026-01-01 00:00:00.5',SAME);
/*M!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;
CREATE TABLE `plain` (
  `id` int(11) INVISIBLE DEFAULT NULL,
  `row_end` datetime(6) DEFAULT NULL
) ENGINE=InnoDB;
INSERT INTO `plain` (`id`, `row_end`) VALUES (1,SAME);
-- Dump completed
""".replace(b" ON ", b" @@session.system_versioning_insert_history=1 ")


def test_a_current_row_stays_current_where_the_end_of_time_is_later_and_no_other_value_changes() -> None:
    old, new = b"'2038-01-19 03:14:07.999999'", b"'2106-02-07 06:28:15.999999'"
    marked = WITH_HISTORY.replace(b"SAME", old)
    dump = marked.replace(b",END", b"," + old)
    for size in (1, 9, 100, len(dump)):
        parts = [dump[at : at + size] for at in range(0, len(dump), size)]
        assert b"".join(with_new_row_end(parts)) == marked.replace(b",END", b"," + new)
