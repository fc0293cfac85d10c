"""Which kept data a discard means, and its plan."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward import ClusterRef, InvalidInput, KeptData, KeptKind, Refused, require_listed
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward_kit.domain.kept_data import Unwanted, discard_plan, still_in_use

NOW = datetime(2026, 3, 11, tzinfo=UTC)
CLUSTER = ClusterRef("toy", "db", "box")
OLD = KeptData("old_shop", "database shop", "a1", "20260301T000000Z", size=2048)
RECENT = KeptData("old_blog", "database blog", "b2", "20260301T000001Z")
FUTURE = KeptData("old_wiki", "database wiki", "b2", "20310101T000000Z")
LEFT = KeptData("new_1", "database shop", "", "", KeptKind.LEFTOVER)
MARKED = KeptData("my shop", "database my shop", "b2", "20260101T000000Z", KeptKind.INCOMPLETE)
LISTED = (OLD, RECENT, FUTURE, LEFT, MARKED)


@pytest.mark.parametrize(
    ("unwanted", "chosen"),
    [
        (Unwanted(), (OLD, RECENT, FUTURE, LEFT)),
        (Unwanted(("new_1", "old_shop")), (OLD, LEFT)),
        (Unwanted(("b2",)), (RECENT, FUTURE)),
        (Unwanted(older_than=10), (OLD,)),
        (Unwanted(("b2",), older_than=0), (RECENT,)),
        (Unwanted(mark="my shop"), (MARKED,)),
    ],
)
def test_what_is_chosen(unwanted: Unwanted, chosen: tuple[KeptData, ...]) -> None:
    assert unwanted.choose(LISTED, NOW) == chosen


@pytest.mark.parametrize(
    ("asked", "code"),
    [
        ({"names": ("old_shop", "old")}, "kept.unknown"),
        ({"names": ("",)}, "kept.unknown"),
        ({"names": ("my shop",)}, "kept.live"),
        ({"mark": ""}, "kept.unknown"),
        ({"mark": "old_shop"}, "kept.unknown"),
        ({"mark": "my shop", "names": ("a1",)}, "setting.conflict"),
        ({"mark": "my shop", "older_than": 0}, "setting.conflict"),
    ],
)
def test_a_wrong_name_chooses_nothing(asked: dict[str, Any], code: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        Unwanted(**asked).choose(LISTED, NOW)

    assert caught.value.code == code


def test_only_a_folder_is_also_named_by_its_last_component() -> None:
    folder, database = replace(OLD, name="/srv/site/.old"), replace(OLD, name="old_a/.old")

    assert Unwanted((".old",)).choose((folder, database), NOW) == (folder,)


def test_an_age_is_unknown_without_a_plausible_time() -> None:
    assert [data.age(NOW) for data in (OLD, FUTURE, LEFT)] == [864000, None, None]
    assert replace(OLD, job="20260311T000000Z").age(NOW) == 0


def test_the_plan_names_what_is_lost() -> None:
    plan, unmark = discard_plan(CLUSTER, (OLD, LEFT), LISTED), discard_plan(CLUSTER, (MARKED,), LISTED)

    assert plan.gives_up == (
        "old_shop (replaced data of database shop, 2.0 KiB, since 2026-03-01 00:00:00 UTC)",
        "new_1 (leftover data of database shop, ?)",
    )
    assert plan.notes == (
        "a pre-restore copy may hold data that is in no backup, and run a1 can no longer be undone",
    )
    assert (unmark.replaced, unmark.notes) == (("the mark of my shop",), ())


def test_only_its_size_may_change_until_it_is_removed() -> None:
    require_listed([OLD], [RECENT, replace(OLD, size=1)])

    with pytest.raises(Refused, match="old_shop has changed"):
        require_listed([RECENT, OLD], [RECENT, replace(OLD, run="c3")])


def test_a_clean_up_by_age_spares_a_recovered_server_unless_it_is_named() -> None:
    servers = (replace(OLD, kind=KeptKind.RECOVERED),)

    assert Unwanted(older_than=1).choose(servers, NOW) == ()
    assert Unwanted((OLD.name,), older_than=1).choose(servers, NOW) == servers
    assert Unwanted().choose(servers, NOW) == servers


@pytest.mark.parametrize(
    ("of", "database"), [("database my shop", "my shop"), ("schema a", "a"), ("server a", "")]
)
def test_kept_data_tells_its_database(of: str, database: str) -> None:
    assert KeptData("old", of, "", "").database == database


def test_skipped_data_is_named_with_the_command_that_removes_it() -> None:
    error = still_in_use({"my shop": "it is open", "wiki": "it has changed"})

    assert error.code == "discard.in_use"
    assert error.message == (
        "a copy may have data that exists nowhere else, so my shop is not discarded: it is open;"
        " wiki is not discarded: it has changed"
    )
    assert error.hint == (
        "stop what uses it, and save what you need from it; to remove it anyway:"
        " hasteward discard 'my shop' wiki --force"
    )


@pytest.mark.parametrize(
    ("asked", "message", "hint"),
    [
        ({"names": ("old",)}, "no pre-restore copy has the name or the run id 'old'", "hasteward get kept"),
        ({"mark": "old"}, "no database 'old' is marked as incomplete", "hasteward get kept"),
        (
            {"mark": "old", "older_than": 1},
            "--mark cannot be combined with a name or --older-than",
            "run one command for each",
        ),
    ],
)
def test_a_wrong_choice_says_what_to_do(asked: dict[str, Any], message: str, hint: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        Unwanted(**asked).choose(LISTED, NOW)

    assert (caught.value.message, caught.value.hint) == (message, hint)


@pytest.mark.parametrize(("run", "undo"), [("b2", "to undo that restore: hasteward undo b2; "), ("", "")])
def test_a_live_database_is_offered_an_undo_only_if_its_run_is_known(run: str, undo: str) -> None:
    with pytest.raises(InvalidInput, match="my shop is live") as caught:
        Unwanted(("my shop",)).choose([replace(MARKED, run=run)], NOW)

    assert caught.value.hint == f"{undo}if it is whole: hasteward discard --mark 'my shop'"


def test_the_plan_cannot_be_undone_and_its_token_covers_all_that_is_listed() -> None:
    plan = discard_plan(CLUSTER, [MARKED], [OLD, MARKED])

    assert plan == Plan(
        f"discard pre-restore copies of {CLUSTER}",
        steps=(Step("remove the mark of my shop", Reversal.FORWARD_ONLY),),
        gives_up=("the mark of my shop (its backups will count as whole)",),
        verb="removes",
    )
    assert plan.about == (str(CLUSTER), "old_shop a1 False", "my shop b2 True")
