"""What grants let an account reach, and how they are limited to the restored schemas."""

from __future__ import annotations

import pytest

from hasteward import AccountRights
from hasteward_sql.mysql.facts.account_rights import Confinement, intercepts, rights_of
from hasteward_sql.mysql.facts.privileges import escape_wildcards

KNOWN = ("my_shop", "my_pay", "blog")
CONFINEMENT = Confinement(["my_shop"], KNOWN, escape_wildcards)


@pytest.mark.parametrize(
    ("grant", "expected"),
    [
        ("USAGE ON *.*", {}),
        ("RELOAD ON *.*", {"everywhere": True}),
        ("SELECT ON `mysql`.`user`", {"everywhere": True}),
        ("SELECT ON `mysql`.`time_zone`", {}),
        ("SELECT ON `%`.*", {"everywhere": True, "databases": set(KNOWN)}),
        ("PROXY ON `root`@`%`", {"everywhere": True}),
        ("SELECT ON `my\\_%`.*", {"databases": {"my_shop", "my_pay"}}),
        ("SELECT, INSERT ON `blog`.*", {"databases": {"blog"}, "owns": {"blog"}}),
        ("INSERT (`a ON *.* TO b`) ON `blog`.`my_shop`", {"databases": {"blog"}}),
        ("EXECUTE ON PACKAGE BODY `blog`.`p`", {"databases": {"blog"}}),
        ("`reader`", {"groups": {"reader"}}),
        ("`a`@`%`,`b``c`@`h`", {"groups": {"a@%", "b`c@h"}}),
    ],
)
def test_a_grant_reaches_what_it_names(grant: str, expected: dict[str, object]) -> None:
    rights = rights_of("app@%", [f"GRANT {grant} TO `app`@`%`"], KNOWN, logs_in=True)

    assert rights == AccountRights("app@%", **expected)  # type: ignore[arg-type]  # sets for frozensets


def test_a_confined_account_keeps_only_its_rights_on_the_restored_schemas() -> None:
    inside = ["GRANT SELECT ON `my_shop`.`t` TO `u`@`%`", "GRANT `editor` TO `u`@`%`"]
    outside = [
        "GRANT SELECT, SUPER ON *.* TO `u`@`%` WITH GRANT OPTION",
        "GRANT INSERT ON `my%`.* TO `u`@`%`",
        "GRANT DELETE ON `my_pay`.* TO `u`@`%`",
        "GRANT `admin` TO `u`@`%`",
        "SET DEFAULT ROLE `admin` FOR `u`@`%`",
    ]
    narrowed = [f"GRANT {privilege} ON `my\\_shop`.* TO `u`@`%`" for privilege in ("SELECT", "INSERT")]

    assert CONFINEMENT.split(inside + outside, ["editor"]) == (inside + narrowed, outside)


def test_a_global_grant_is_not_narrowed_past_a_partial_revoke() -> None:
    lines = ["GRANT SELECT ON *.* TO `u`@`%`", "REVOKE SELECT ON `my_shop`.* FROM `u`@`%`"]

    assert CONFINEMENT.split(lines, []) == ([], lines)


def test_a_narrower_host_or_an_anonymous_account_intercepts_logins() -> None:
    new = [("app", "10.0.0.1"), ("", "10.0.0.%"), ("app", "%"), ("other", "10.0.0.1"), ("app", None)]

    assert [pair for pair in new if intercepts(pair, ("app", "10.%"), loopback=True)] == new[:2]
    assert intercepts(("app", "127.0.0.1"), ("app", "localhost"), loopback=True)
