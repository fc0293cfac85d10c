"""What a drill of MariaDB or MySQL compares, and what it takes from a manifest; without a server."""

from __future__ import annotations

import random
from collections.abc import Mapping
from datetime import UTC, datetime

import pytest

from hasteward import DumpObject, InvalidInput
from hasteward_kit.domain.inventory import differences
from hasteward_sql.mysql.collect.server_setup import server_options
from hasteward_sql.mysql.dump.definition_equivalence import is_same_definition
from hasteward_sql.mysql.dump.inventory import DumpInventory

NOW = datetime(2030, 6, 1, tzinfo=UTC)


def read(kind: str, text: bytes, step: int = 1 << 20, *, zone_known: bool = True) -> Mapping[str, DumpObject]:
    inventory = DumpInventory("root", zone_known=zone_known, now=NOW)
    inventory.begin(kind, "app")
    for at in range(0, len(text), step):
        inventory.write(text[at : at + step])
    return inventory.things()


def between(kind: str, first: bytes, second: bytes, *, zone_known: bool = True) -> list[str]:
    return list(
        differences(read(kind, first, zone_known=zone_known), read(kind, second, zone_known=zone_known))
    )


@pytest.mark.parametrize(
    ("restored", "exact", "rounded"),
    [(b"12345.669921875", [], []), (b"12345.7001953125", ["t"], []), (b"12345.8", ["t"], ["t"])],
)
def test_a_rounded_float_is_a_difference_unless_the_backup_itself_has_six_digits(
    restored: bytes, exact: list[str], rounded: list[str]
) -> None:
    def differing(saved: bytes, *, rounds_floats: bool) -> list[str]:
        sides = []
        for value in (saved, restored):
            inventory = DumpInventory("root", rounds_floats=rounds_floats)
            inventory.begin("tables", "app")
            inventory.write(table(b"`f` float") + b"INSERT INTO `t` VALUES (%b),(NULL);\n" % value)
            sides.append(inventory.things())
        return ["t" for text in differences(*sides) if "rows of table t" in text]

    assert differing(b"12345.669921875", rounds_floats=False) == exact
    assert differing(b"12345.7", rounds_floats=True) == rounded
    # a dump that claims all digits and has six is found out, because no FLOAT has that value
    assert differing(b"12345.7", rounds_floats=False) == ["t"]


def table(*columns: bytes) -> bytes:
    return b"CREATE TABLE `t` (\n  " + b",\n  ".join(columns) + b"\n) ENGINE=InnoDB COMMENT='a;\\n''b';\n"


def quoted(value: bytes) -> bytes:
    for byte, letter in zip(b"\\\0\n\r\x1a'\"", b"\\0nrZ'\"", strict=True):
        value = value.replace(bytes([byte]), bytes([92, letter]))
    return b"'" + value + b"'"


def written(rows: list[tuple[bytes, bytes]], kind: bytes, dice: random.Random) -> bytes:
    """Render the rows in random order, in one of the notations that the dump programs use."""
    binary = [quoted, lambda one: b"_binary " + quoted(one), lambda one: b"0x" + one.hex().encode()]
    second = dice.choice(binary) if kind == b"blob" else quoted
    each = [b"(%b,%b)" % (quoted(a), second(b)) for a, b in dice.sample(rows, len(rows))]
    verb = dice.choice([b"INSERT INTO", b"INSERT IGNORE INTO", b"REPLACE INTO"])
    head = verb + b" `t` " + dice.choice([b"", b"(`a`, `b`) "]) + b"VALUES" + dice.choice([b" ", b"\n"])
    comma, size = dice.choice([b",", b",\n"]), dice.randint(1, 9)
    if comma == b",":
        head = head.replace(b"\n", b" ")
    inserts = (head + comma.join(each[at : at + size]) + b";\n" for at in range(0, len(each), size))
    noise = dice.choice([b"", b"-- ORDER BY:  `a`\n", b"SET autocommit=0;\n"])
    return table(b"`a` text", b"`b` " + kind) + noise + b"".join(inserts)


@pytest.mark.parametrize("kind", [b"text", b"blob"])
def test_rows_are_the_same_in_any_order_and_notation_and_every_changed_value_shows(kind: bytes) -> None:
    dice = random.Random(1)  # noqa: S311 - not for security
    pieces = [b"\\", b"'", b"),(", b";\n", b"\0", b"s", b"q", b"n", b"0x", b",", b"\xe4", b'"', b"NULL"]
    for _ in range(200):
        rows = [
            (b"%d" % at + dice.choice(pieces), b"".join(dice.choices(pieces, k=dice.randint(1, 5))))
            for at in range(dice.randint(2, 12))
        ]
        stored = read("tables", written(rows, kind, dice), dice.randint(1, 200))
        changed = [(rows[0][0], rows[0][1] + dice.choice(pieces)), *rows[1:]]

        found = [
            list(differences(stored, read("tables", written(one, kind, dice))))
            for one in (rows, changed, rows[1:])
        ]

        name = "schema app: rows of table t"
        assert found == [[], [f"{name}: not the same"], [f"{name}: {len(rows) - 1} instead of {len(rows)}"]]


@pytest.mark.parametrize(
    ("column", "zone_known", "compared"),
    [
        (b"int(11) GENERATED ALWAYS AS (year(curdate())) VIRTUAL", True, False),
        (b"int(11) GENERATED ALWAYS AS (1 + 1) STORED", False, True),
        (b"int(11) GENERATED ALWAYS AS (hour(`a`)) STORED", True, True),
        (b"int(11) GENERATED ALWAYS AS (hour(`a`)) STORED", False, False),
        (b"bigint(20) unsigned GENERATED ALWAYS AS ROW START", True, False),
        (b"int(11) COMMENT ' GENERATED ALWAYS AS (1) VIRTUAL'", True, True),
    ],
)
def test_only_values_that_no_dump_determines_are_left_out(
    column: bytes, *, zone_known: bool, compared: bool
) -> None:
    begin = table(b"`a` timestamp NULL", b"`b` " + column) + b"INSERT INTO `t` VALUES "

    def differs(row: bytes) -> bool:
        return bool(between("tables", begin + b"('x',1);\n", begin + row, zone_known=zone_known))

    assert (differs(b"('x',2);\n"), differs(b"('y',1);\n")) == (compared, True)


def test_a_negative_zero_equals_zero_except_in_text() -> None:
    stored, number, text = (
        table(b"`a` double", b"`b` text") + b"INSERT INTO `t` VALUES (%b,'(%b)');\n" % pair
        for pair in ((b"-0", b"-0"), (b"0", b"-0"), (b"-0", b"0"))
    )

    assert [len(between("tables", stored, one)) for one in (number, text)] == [0, 1]


def program(sql: bytes, mode: bytes = b"") -> bytes:
    return (
        b"/*!50003 SET sql_mode  = '%b' */ ;\nDELIMITER ;;\nCREATE DEFINER=`event`@`%%` %b\n;;\nDELIMITER ;\n"
        % (
            mode,
            sql,
        )
    )


FIRST, SECOND = (
    program(b"TRIGGER %b BEFORE INSERT ON t FOR EACH ROW SET @a = 1" % n) for n in (b"a", b"`b`")
)
ONCE = b"EVENT `e` ON SCHEDULE AT '%b-01-01 00:00:00' ON COMPLETION PRESERVE %b DO SELECT 1"


@pytest.mark.parametrize(
    ("stored", "restored", "found"),
    [
        (FIRST + SECOND, FIRST, ["trigger b is missing"]),
        (FIRST + SECOND, SECOND + FIRST, ["trigger a: not the same", "trigger b: not the same"]),
        (
            program(b"PROCEDURE `p`()\nA;\nB"),
            program(b"PROCEDURE `p`()\nB;\nA"),
            ["procedure p: not the same"],
        ),
        (program(b"FUNCTION `f`() A", b"ANSI"), program(b"FUNCTION `f`() A"), ["function f: not the same"]),
        (program(ONCE % (b"2030", b"ENABLE")), program(ONCE % (b"2030", b"DISABLE")), []),
        (program(ONCE % (b"2030", b"ENABLE")), b"", []),
        (program(b"PROCEDURE `p`() A; "), program(b"PROCEDURE `p`() A"), []),
        (
            program(ONCE % (b"2031", b"ENABLE")),
            program(ONCE % (b"2031", b"DISABLE")),
            ["event e: not the same"],
        ),
        (program(ONCE % (b"2031", b"ENABLE")), b"", ["event e is missing"]),
    ],
    ids=["lost", "order", "body", "mode", "ended", "ended and dropped", "delimiter", "disabled", "dropped"],
)
def test_stored_programs_are_compared_one_by_one(stored: bytes, restored: bytes, found: list[str]) -> None:
    assert between("programs", stored, restored) == [f"schema app: {one}" for one in found]


def test_privileges_are_the_same_in_any_order_but_not_on_other_columns() -> None:
    stored = b"GRANT SELECT (`a`, `b`), UPDATE (`a`) ON `mysql`.`t` TO `u`@`%`;\n"
    turned = b"GRANT UPDATE (`a`), SELECT (`b`, `a`) ON `mysql`.`t` TO `u`@`%`;\n"
    other = b"GRANT SELECT (`a`), UPDATE (`a`, `b`) ON `mysql`.`t` TO `u`@`%`;\n"

    assert [between("grants", stored, one) for one in (turned, other)] == [[], ["grants app: not the same"]]


def test_a_counter_may_have_risen_but_not_fallen() -> None:
    low, high, none = (
        f"t\n) ENGINE=InnoDB{one} X" for one in (" AUTO_INCREMENT=9", " AUTO_INCREMENT=10", "")
    )

    assert [
        is_same_definition(high, low),
        is_same_definition(low, none),
        is_same_definition(low, high),
        is_same_definition(none, low),
    ] == [True, True, False, False]


def test_a_manifest_sets_only_what_is_listed_and_the_user_overrides_it() -> None:
    variables = {
        "init_file": "x",
        "old_mode": "a --init-file=x",
        "innodb_page_size": "8192",
        "lc_time_names": "de_DE",
    }
    catalog = {
        "setup": {"variables": variables, "plugins": ["../x", "ha_connect", "auth_ed25519"]},
        "schemas": {"app": {"tables": {"t": "ARCHIVE", "u": "CONNECT"}}},
    }

    options = server_options(catalog, [("innodb-page-size", "64k")])

    assert [one for one in options if one not in server_options({}, ())] == [
        "--loose_lc_time_names=de_DE",
        "--plugin_load_add=auth_ed25519.so",
        "--plugin_load_add=ha_archive.so",
        "--innodb_page_size=64k",
    ]


@pytest.mark.parametrize("name", ["datadir", "skip-networking", "Loose_Socket"])
def test_no_setting_leads_the_scratch_server_out_of_its_folder(name: str) -> None:
    with pytest.raises(InvalidInput, match="keeps the scratch server apart"):
        server_options({}, [(name, "x")])
