"""The list of what a restore lacks has each thing once, and explains the status."""

from __future__ import annotations

from hasteward import Hint, Lack, LackKind, Suggestion
from hasteward.domain.lacks import errors_about, one_list

OLDER = Hint("for older data: ", Suggestion("restore", snapshot="4f2a9c1e"))
OF_GAP = Lack(LackKind.GAP, "shop.carts", "this backup has a gap: it is unlogged", OLDER)
ROWS = Lack(LackKind.ROWS, "shop.carts", "a standby has none")
TRIGGER = Lack(LackKind.OBJECT, "trigger audit in shop", "its function is gone", "CREATE TRIGGER audit")


def test_the_lack_of_an_engine_replaces_that_of_the_gap_and_inherits_its_remedy() -> None:
    assert one_list([TRIGGER, ROWS, ROWS], [OF_GAP], ()) == (
        Lack(LackKind.ROWS, "shop.carts", "a standby has none", OLDER),
        TRIGGER,
    )


def test_a_login_with_the_name_of_a_database_neither_hides_its_gap_nor_is_accepted_with_it() -> None:
    login = Lack(LackKind.LOGIN, "shop", "it has other rights", "ALTER ROLE shop LOGIN")
    gap = Lack(LackKind.GAP, "shop", "it is not readable")

    assert one_list([login], [gap], ()) == (gap, login)
    assert one_list([login, ROWS], [], {"shop", "shop.carts"}) == (login,)


def test_torn_data_stays_listed_beside_another_lack_of_that_table() -> None:
    torn = Lack(LackKind.TORN, "shop.carts", "it changed")

    assert one_list([ROWS], [torn], ()) == (ROWS, torn)


def test_each_kind_has_one_error_whose_hint_has_commands_but_no_sql() -> None:
    errors = errors_about([OF_GAP, TRIGGER, OF_GAP])

    assert [(error.code, error.message.partition("without ")[2]) for error in errors] == [
        (LackKind.GAP.code, "a part of shop.carts"),
        ("restore.objects_skipped", "trigger audit in shop"),
    ]
    assert [error.hint for error in errors] == [OLDER, "the result lists the reason for each, and any remedy"]
    assert [OF_GAP.text, ROWS.text] == [OF_GAP.reason, "the rows of shop.carts: a standby has none"]
