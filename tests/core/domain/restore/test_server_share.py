"""Clusters that share a server leave each other's restores alone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.restore.server_share import RunSubject, ServerShare
from hasteward.domain.snapshots.selection import Selection

BLOG = ServerShare("t/blog", Selection(("blog",)))
SHOP = ServerShare("t/shop", Selection(("shop",)))


def test_only_databases_divide_a_server() -> None:
    assert ServerShare(selection=Selection(exclude_table_data=("log",))).is_whole
    assert not ServerShare(selection=Selection(exclude_databases=("log",))).is_whole
    assert not BLOG.is_whole


def test_a_run_claims_what_the_selection_has_not_chosen() -> None:
    assert BLOG.subject(["blog"]) == RunSubject(("blog",), "t/blog")
    assert BLOG.subject(["copy", "blog"]) == RunSubject(("blog", "copy"), "t/blog", claimed=True)
    assert replace(BLOG, claims=True).subject(["blog"]).claimed


@pytest.mark.parametrize(
    ("database", "subject", "owned"),
    [
        ("blog", SHOP.subject(["blog"]), True),
        ("shop", None, False),
        ("shop", RunSubject(("shop",), "t/blog"), False),
        ("copy", BLOG.subject(["copy"]), True),
        ("copy", SHOP.subject(["copy"]), False),
        ("", None, True),
        ("", RunSubject(()), True),
        ("", RunSubject(("blog", "shop")), True),
        ("", RunSubject(("", "shop")), False),
    ],
)
def test_a_cluster_owns_what_it_selects_or_has_claimed(
    database: str, subject: RunSubject | None, owned: bool
) -> None:
    assert BLOG.owns(database, subject) is owned


def test_a_claim_needs_the_name_of_a_cluster() -> None:
    nameless = ServerShare(selection=BLOG.selection)

    assert not nameless.owns("copy", nameless.subject(["copy"]))


@pytest.mark.parametrize(
    "subject", [SHOP.subject(["shop"]), RunSubject(("blog", "shop")), RunSubject(("shop",), "t/blog")]
)
def test_the_run_of_another_cluster_is_not_undone_even_by_name(subject: RunSubject) -> None:
    with pytest.raises(Refused, match="would change shop, which t/blog does not select") as caught:
        BLOG.require_undoable("a1", subject.databases, subject, named=True)

    assert caught.value.code == "undo.other_cluster"
    assert caught.value.hint.endswith("shop, or give each with --database")


@pytest.mark.parametrize("subject", [None, RunSubject(("blog", "shop"), "t/blog")])
def test_a_run_that_may_be_its_own_goes_beyond_the_selection_only_by_name(subject: RunSubject | None) -> None:
    BLOG.require_undoable("a1", ["blog"], subject, named=False)
    BLOG.require_undoable("a1", ["blog", "shop"], subject, named=True)

    with pytest.raises(Refused) as caught:
        BLOG.require_undoable("a1", ["blog", "shop"], subject, named=False)

    assert caught.value.hint == "if that is intended: hasteward undo a1"


def test_a_cluster_undoes_its_own_copy_without_naming_the_run() -> None:
    copy = BLOG.subject(["copy"])

    assert BLOG.concerns(copy)
    BLOG.require_undoable("a1", ["copy"], copy, named=False)
