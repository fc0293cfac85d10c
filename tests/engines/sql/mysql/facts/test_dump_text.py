"""Taking a dump apart, changing its programs, and reading privileges, without a server."""

from __future__ import annotations

import pytest

from hasteward import InvalidInput, Unproven
from hasteward_sql.mysql.facts.privileges import Denial, Privileges, escape_wildcards, with_quoted_grantee
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, definers_in
from hasteward_sql.mysql.facts.table_filter import (
    detached_definition,
    only_table,
    with_definitions,
)

HEAD, END = (
    b"-- dump\nSET NAMES utf8mb4;\n",
    b"/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;\n\n-- Dump completed\n",
)


def table(name: bytes, rows: int) -> bytes:
    row = b"('\\n--\\n-- Table structure for table `b`\\n--\\n'),\n"
    return (
        b"\n--\n-- Table structure for table `%b`\n--\n\nCREATE TABLE x (n int);\n" % name
        + b"\n--\n-- Dumping data for table `%b`\n--\n\nINSERT INTO x VALUES\n%b(1);\n" % (name, row * rows)
    )


@pytest.mark.parametrize("size", [1, 13, 1024, 1025, 100_000])
def test_a_table_is_found_however_the_dump_is_cut(size: int) -> None:
    tables = {"a": table(b"a", 60), "b": table(b"b", 0), "c`\nd": table(b"c``\n-- d", 30)}
    dump = b"".join([HEAD, *tables.values(), END])
    chunks = [memoryview(dump)[at : at + size] for at in range(0, len(dump), size)]
    for name, text in tables.items():
        assert b"".join(only_table(chunks, name)) == HEAD + text + END
    changed = b"".join(with_definitions(chunks, lambda text: text.replace(b"x (n int)", b"y")))
    assert changed == dump.replace(b"x (n int)", b"y")
    with pytest.raises(Unproven, match="no heading"):
        list(only_table(chunks, "x"))


def test_rows_pass_in_pieces_that_do_not_grow_with_the_table() -> None:
    chunks = [HEAD, table(b"a", 1), b"INSERT INTO x VALUES (0x", *[b"0" * 4096] * 1000, b");\n", END]
    assert max(map(len, only_table(chunks, "a"))) == 4096


def test_a_definition_loses_what_ties_it_to_other_tables_and_texts_stay() -> None:
    comment = b" COMMENT 'x DEFAULT nextval(`s`.`n`)'"
    create = (
        b"CREATE TABLE `t` (\n  `id` int DEFAULT nextval(`s`.`n`)%b,\n"
        b"  CONSTRAINT `a` FOREIGN KEY (`id`) REFERENCES `p` (`id`) ON DELETE CASCADE,\n"
        b"  CONSTRAINT `b` FOREIGN KEY (`id`,`,\n`) REFERENCES `q` (`id`),\n"
        b"  CONSTRAINT `c` CHECK (`id` > 0)\n);\n"
    ) % comment
    plain = b"CREATE TABLE `t` (\n  `id` int%b,\n  CHECK (`id` > 0)\n);\n" % comment
    assert detached_definition(create, checks_named=False) == plain


def program(body: bytes, settings: bytes = b"") -> bytes:
    return settings + b"DELIMITER ;;\nCREATE DEFINER=`u`@`%` PROCEDURE `p`()\n" + body + b" ;;\nDELIMITER ;\n"


@pytest.mark.parametrize(
    ("settings", "body"),
    [
        (b"", b"DELETE FROM @.t WHERE @ . t.n = other.shop"),
        (b"", b"SELECT shop.n FROM @.shop JOIN (@.t) ON shop.n = @.f()"),
        (b"", b"SELECT 1 FROM x AS shop, shop.t"),
        (b"", b"PREPARE s FROM 'DELETE FROM shop.t'"),
        (b"", b"SELECT 'it\\'s', 1 /* shop.t' */ FROM @.t -- shop.t'\n, @.u"),
        (b"", b"SELECT ';;\nDELIMITER ;\nCREATE DEFINER=`x`@`y` EVENT e PRESERVE ENABLE' FROM @.t"),
        (b"/*!50003 SET sql_mode = 'NO_BACKSLASH_ESCAPES' */ ;\n", b"SELECT '\\' FROM @.t, 'x'"),
        (b"/*!50003 SET character_set_client = sjis */ ;\n", b"SELECT '\x95\\' FROM @.t, 'x'"),
    ],
)
def test_a_program_names_the_new_schema_where_it_certainly_means_the_old(
    settings: bytes, body: bytes
) -> None:
    def with_name(name: bytes) -> bytes:
        return program(body.replace(b"@.", name + b".").replace(b"@ .", name + b" ."), settings)

    done = Rewrite("shop", "co`py", switch_off=True).apply(with_name(b"shop"))
    assert (done.text, done.events) == (with_name(b"`co``py`"), {})
    assert definers_in(done.text) == {("u", "%")}


def test_a_name_that_a_program_cannot_express_is_refused() -> None:
    text = program(b"CALL shop.q()", b"/*!50003 SET character_set_client = latin1 */ ;\n")
    assert b"CALL `\xe4`.q()" in Rewrite("shop", "ä").apply(text).text
    with pytest.raises(InvalidInput, match="procedure p is written in cp1252"):
        Rewrite("shop", "店").apply(text)


def test_only_the_most_specific_grant_on_a_schema_counts() -> None:
    have = Privileges(
        (
            "GRANT PROCESS,EVENT ON *.* TO `u`@`%`",
            "GRANT ALL PRIVILEGES ON `shop%`.* TO `u`@`%`",
            f"GRANT SELECT ON `{escape_wildcards('shop_a')}`.* TO `u`@`%`",
            "GRANT DROP ON `shop_a`.* TO `role`",
            "GRANT TRIGGER ON `other`.`t` TO `u`@`%`",
            "REVOKE EVENT ON `other`.* FROM `u`@`%`",
        )
    )
    wanted = ["SELECT", "EVENT", "DROP", "TRIGGER"]
    lacks = [have.lacks(wanted, schema) for schema in ("shopxa", "shop_a", "other")]
    assert (have.account, have.unlimited, lacks) == (("u", "%"), False, [[], ["TRIGGER"], wanted])


def test_a_denial_beats_every_grant() -> None:
    have = Privileges(
        (
            "GRANT ALL PRIVILEGES ON *.* TO `a`@`%`",
            "DENY PROCESS ON *.* TO `a`@`%`",
            "DENY ALL PRIVILEGES ON `pay`.* TO `role`",
            "DENY INSERT, SELECT (`a, ON b)`, `c`) ON `hr`.`staff` TO PUBLIC",
            "DENY EXECUTE ON FUNCTION `shop`.`f` TO `a`@`%`",
        )
    )

    assert have.revoked() == [
        Denial(("PROCESS",)),
        Denial(("ALL PRIVILEGES",), "pay"),
        Denial(("INSERT", "SELECT"), "hr", "staff"),
    ]
    lacks = [have.lacks(["SELECT", "EVENT"], schema) for schema in (None, "shop", "pay", "hr")]
    assert lacks == [[], [], ["SELECT", "EVENT"], ["SELECT"]]
    assert (have.unlimited, have.has_any(["PROCESS"])) == (False, False)


def test_the_grantee_of_mysql_5_7_gets_backticks_and_nothing_else_changes() -> None:
    granted = "GRANT SELECT ON `a TO 'b`.* TO {} WITH GRANT OPTION"
    current = granted.format("`o'neil`@`%`")

    assert with_quoted_grantee(granted.format("'o'neil'@'%'")) == current
    assert with_quoted_grantee(current) == current
