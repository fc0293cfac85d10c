"""Which accounts a restore creates, and which of them can log in."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from hasteward import AccessEvidence, AccessVerdict, AccountRights, Lack, LackKind, decide_access


def account(name: str, databases: str = "", groups: str = "", owns: str = "", **more: bool) -> AccountRights:
    return AccountRights(
        name,
        databases=frozenset(databases.split()),
        groups=frozenset(groups.split()),
        owns=frozenset(owns.split()),
        **more,
    )


def evidence(
    saved: Iterable[AccountRights], occupied: str, live: Iterable[AccountRights] = (), **more: Any
) -> AccessEvidence:
    return AccessEvidence(list(saved), list(live), frozenset({"wiki"}), frozenset(occupied.split()), **more)


APP = account("app", "wiki", owns="wiki")
ADMIN = account("admin", everywhere=True)
CLERK = account("clerk", "payroll", owns="payroll")


@pytest.mark.parametrize(("occupied", "takes_over"), [("", False), ("wiki payroll", True)])
def test_an_empty_server_and_a_takeover_get_every_missing_account(occupied: str, takes_over: bool) -> None:
    found = evidence([APP, ADMIN, CLERK], occupied, [CLERK], open_to_all=True)

    verdict = decide_access(found, takes_over=takes_over, only_needed=takes_over)

    assert verdict == AccessVerdict(created=("app", "admin"), is_replacement=True)
    assert verdict.notes == []


def test_a_partial_copy_on_an_empty_server_gets_the_needed_accounts_and_their_groups() -> None:
    saved = [account("app", "wiki", groups="admin"), ADMIN, CLERK]

    verdict = decide_access(evidence(saved, ""), only_needed=True)

    assert (verdict.created, verdict.confined, verdict.left_out) == (("app", "admin"), set(), ("clerk",))


def test_a_lost_database_comes_back_with_its_login_and_no_other() -> None:
    verdict = decide_access(evidence([APP, ADMIN, CLERK], "payroll"))

    assert verdict == AccessVerdict(created=("app",), left_out=("admin", "clerk"))
    assert verdict.notes == ["not created, because the restored data does not need them: admin, clerk"]


@pytest.mark.parametrize(
    "found",
    [
        evidence([APP], "wiki"),
        evidence([APP], "payroll", open_to_all=True),
        evidence([replace(APP, everywhere=True)], "payroll"),
        evidence([account("app", "wiki payroll", owns="wiki payroll")], "payroll"),
        evidence([replace(APP, groups=frozenset({"clerk", "unknown"})), CLERK], "payroll"),
    ],
)
def test_an_owner_whose_rights_reach_live_data_cannot_log_in_and_is_a_lack(found: AccessEvidence) -> None:
    verdict = decide_access(found)

    assert (verdict.created, verdict.confined, verdict.locked) == (("app",), {"app"}, {"app": ("wiki",)})
    assert verdict.notes[0] == "these get no login and no rights outside the restored data: app"
    reason = "this server has other data, and the account may have been dropped on purpose"
    assert verdict.lacks({"app": "ENABLE"}) == (
        Lack(LackKind.LOGIN, "app", f"it cannot log in to wiki: {reason}", "ENABLE"),
    )
    assert (verdict.switched_off({"app": "ENABLE"}), verdict.lacks({})) == ((), ())


def test_a_locked_owner_is_no_lack_in_a_copy_or_beside_an_owner_that_can_log_in() -> None:
    successor = replace(APP, name="successor")
    in_copy = decide_access(evidence([APP], "wiki", renamed=True), is_copy=True)
    beside_live = decide_access(evidence([APP], "wiki", [successor]))
    beside_new = decide_access(evidence([replace(APP, everywhere=True), successor], "payroll"))
    beside_locked = decide_access(evidence([APP], "wiki", [replace(successor, logs_in=False)]))

    for verdict in (in_copy, beside_live, beside_new):
        assert verdict.lacks({"app": "ENABLE"}) == ()
        assert verdict.switched_off({"app": "ENABLE"}) == ("the login of app: ENABLE",)
    assert beside_locked.locked == {"app": ("wiki",)}


def test_an_existing_account_rejoins_only_a_group_that_was_lost_with_its_data() -> None:
    saved = [account("readers", "wiki", logs_in=False), account("bob", groups="readers staff")]
    live = [account("bob"), account("staff")]

    lost = decide_access(evidence(saved, "payroll", live, open_to_all=True))
    dropped = decide_access(evidence(saved, "wiki", live))

    assert (lost.memberships, lost.withheld) == ({("bob", "readers")}, set())
    assert (dropped.memberships, dropped.withheld) == (set(), {("bob", "readers")})
    assert dropped.switched_off({"readers": "GRANT"}) == ("the former access of readers: GRANT",)


@pytest.mark.parametrize("renamed", [False, True])
def test_a_confined_account_joins_no_group_that_reaches_other_data(renamed: bool) -> None:
    saved = [account("alice", "wiki", groups="editors nested new"), account("new", "wiki", groups="clerk")]
    live = [account("editors", "wiki"), account("nested", groups="admin"), ADMIN, CLERK]

    verdict = decide_access(evidence(saved, "wiki payroll", live, renamed=renamed))

    editors = {("alice", "editors")}
    assert verdict.withheld == {("alice", "nested"), ("new", "clerk")} | (editors if renamed else set())
    assert verdict.memberships == {("alice", "new")} | (set() if renamed else editors)


def test_members_come_back_with_a_missing_group_unless_it_is_a_superuser() -> None:
    saved = [
        account("owners", "wiki", logs_in=False),
        account("app", groups="owners"),
        account("root", "wiki", everywhere=True),
        account("deputy", groups="root"),
        account("readers", "wiki"),
        account("former", groups="readers"),
    ]

    verdict = decide_access(evidence(saved, "payroll", [account("readers")]))

    assert (verdict.created, verdict.confined) == (("owners", "app", "root"), {"root"})


def test_a_second_try_finishes_the_accounts_of_an_interrupted_restore() -> None:
    found = evidence([APP, ADMIN, CLERK], "wiki", resumed=frozenset({"app", "admin", "gone"}))

    assert decide_access(found) == AccessVerdict(created=("app", "admin"), left_out=("clerk",))
