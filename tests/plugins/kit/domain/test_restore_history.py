"""An undo that names no run takes back the last restore, and never a second one."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.plan import EarlierRestores
from hasteward.domain.restore.server_share import RunSubject, ServerShare
from hasteward.domain.snapshots.selection import Selection
from hasteward_kit.domain.restore_history import KeptBy, Restores, last_restore

FIRST, SECOND, UNDO = (
    KeptBy("1", "first", undo=False),
    KeptBy("2", "second", undo=False),
    KeptBy("3", "u", undo=True),
)


def test_undo_selects_the_last_restore() -> None:
    assert last_restore([SECOND, FIRST]) == "second"
    assert last_restore([]) == ""
    assert last_restore([UNDO]) == ""


def test_a_restore_after_an_undo_is_the_last_one() -> None:
    assert last_restore([FIRST, UNDO, KeptBy("4", "third", undo=False)]) == "third"


def test_an_older_restore_is_named_but_not_undone() -> None:
    with pytest.raises(Refused, match="there is an older one, run first of 1") as caught:
        last_restore([FIRST, UNDO])

    assert caught.value.hint == "hasteward undo first   # with the same options"


def stored(restores: Restores, *kept: KeptBy) -> Restores:
    """As the next run reads it."""
    return Restores.read(restores.text, kept)


def test_the_stored_format() -> None:
    restores = Restores.read("", [FIRST]).begun("a", "5").swapped("b", "6", undo=True)

    assert restores.text == '[["1","first",false,true],["5","a",false,false],["6","b",true,true]]'
    assert stored(restores, FIRST) == restores


def test_the_order_is_that_of_the_record_and_not_of_the_clock() -> None:
    restores = stored(Restores().swapped("second", "2").swapped("first", "1"), FIRST, SECOND)

    assert (restores.to_undo(), restores.last) == ("first", "first")
    assert [restores.after(run) for run in ("first", "second", "?")] == [(), ("first",), ("second", "first")]


def test_a_restore_by_a_version_without_a_record_is_the_newest() -> None:
    assert stored(Restores().swapped("second", "2"), FIRST, SECOND).to_undo() == "first"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (Restores.read("", [FIRST]).swapped("b", "5").text, "run b of 5. has no pre-restore copy"),
        (Restores.read("", [FIRST]).begun("b", "5").text, "run b of 5. has changed no live data"),
        (Restores.read("", [FIRST]).swapped("b", "5", undo=True).text, "undone already .by run b"),
        ('[["1","fir', "not known"),
        ("[1]", "not known"),
    ],
)
def test_an_older_restore_is_not_taken_for_the_last(text: str, why: str) -> None:
    with pytest.raises(Refused, match=f"{why}.*an older one, run first"):
        Restores.read(text, [FIRST]).to_undo()


def test_only_a_change_of_live_data_ends_a_token() -> None:
    begun = Restores.read("", [FIRST]).begun("b", "5")

    assert (Restores().last, begun.last, begun.swapped("b", "5").last) == ("", "first", "b")
    assert begun.swapped("b", "5").after("first") == ("b",)


def test_the_record_stays_short_and_forgets_nothing_that_is_needed() -> None:
    restores = Restores.read("", [FIRST]).swapped("forgotten", "2").swapped("live", "3")
    for number in range(30):
        restores = stored(restores.begun(str(number), "4"), FIRST)

    assert restores.after("") == ("first", "live", *map(str, range(20, 30)))


def test_a_plan_is_outdated_when_another_run_begins_or_ends() -> None:
    idle = Restores.read("", [FIRST])
    begun = idle.begun("b", "5")

    stored(idle).require_unchanged(idle)
    for planned, now in ((Restores(), idle), (idle, begun), (begun, begun.swapped("b", "5"))):
        with pytest.raises(Refused, match="since this plan was made"):
            now.require_unchanged(planned)


def test_a_restore_whose_kept_data_is_gone_is_not_said_to_be_undone() -> None:
    restored = Restores().swapped("a", "1", undo=True).swapped("b", "2").swapped("c", "3")

    with pytest.raises(Refused, match="run c cannot be undone") as caught:
        restored.to_undo()

    assert caught.value.code == "undo.nothing_kept"
    assert caught.value.hint == "hasteward get backups   # restore from a backup instead"
    assert restored.begun("d", "4").to_undo() == ""
    assert restored.swapped("e", "5", undo=True).to_undo() == ""


def test_each_cluster_of_a_server_has_its_own_last_restore() -> None:
    blog = ServerShare("t/blog", Selection(("blog",)))
    restores = Restores.read("", [FIRST, SECOND]).about("second", RunSubject(("shop",), "t/shop"))

    assert restores.subjects_text == '{"second":[["shop"],"t/shop",false]}'
    assert restores.within(blog).to_undo() == "first"
    assert restores == Restores.read("", [FIRST, SECOND])


@pytest.mark.parametrize("text", ["", "[]", '{"a": 1}'])
def test_damaged_subjects_are_unknown(text: str) -> None:
    assert Restores().with_subjects(text).subjects == {}


def test_a_busy_neighbour_pushes_no_last_run_out_of_the_record() -> None:
    subjects = {
        "first": RunSubject(("blog",), "t/all"),
        "last of blog": RunSubject(("blog",), "t/all"),
        "forgotten": RunSubject(("copy",), "t/all"),
        "last of wiki": RunSubject(("wiki",), "t/wiki", claimed=True),
    }
    subjects |= {str(number): RunSubject(("shop",), "t/all") for number in range(10)}
    restores = Restores.read("", [FIRST]).swapped("unknown", "0")
    for run, subject in subjects.items():
        restores = restores.about(run, subject).swapped(run, "1")

    read = stored(restores, FIRST).with_subjects(restores.subjects_text)

    del subjects["forgotten"]
    assert (read.after(""), read.subjects) == (tuple(subjects), subjects)


def test_after_a_damaged_record_a_restore_is_undone_only_by_name() -> None:
    with pytest.raises(Refused) as caught:
        Restores.read("[1]", [FIRST]).to_undo()

    assert caught.value.code == "undo.older"
    assert caught.value.message == (
        "the last restore (run (not known) of an unknown time) has no pre-restore copy to put back;"
        " there is an older one, run first of 1, which is undone only if you name it"
    )


def test_an_outdated_plan_names_the_last_run() -> None:
    planned = Restores.read("", [FIRST, SECOND])

    planned.require_unchanged(planned)
    with pytest.raises(Refused, match=r"another restore or undo has run \(b\) since"):
        planned.begun("b", "5").require_unchanged(planned)


def test_a_plan_is_outdated_when_the_history_has_gone() -> None:
    with pytest.raises(Refused, match="another restore or undo has run since"):
        Restores().require_unchanged(Restores.read("", [FIRST]))


def test_a_run_seems_undone_if_the_next_change_of_its_database_was_an_undo() -> None:
    restores = Restores()
    for run, database in (("a", "shop"), ("b", "shop"), ("c", "wiki"), ("u", "shop")):
        subject = RunSubject((database,), "db/box", False)  # noqa: FBT003
        restores = restores.swapped(run, "1", undo=run == "u").about(run, subject)

    for run in ("a", "c", "unknown"):
        restores.require_not_undone(run)
    with pytest.raises(Refused, match=r"seems to be undone already \(by run u\)"):
        restores.require_not_undone("b")


def test_a_restore_is_in_effect_from_its_swap_until_an_undo() -> None:
    restores = Restores().swapped("first", "1").begun("second", "2")
    assert restores.in_effect == ("first",)
    assert restores.swapped("second", "2").in_effect == ("second", "first")
    assert restores.swapped("u", "3", undo=True).swapped("third", "4").in_effect == ("third",)


def test_the_origin_of_each_restore_is_stored_apart_from_the_history() -> None:
    subject = RunSubject(("shop",))
    restores = (
        Restores().about("a", subject, "state=run1").swapped("a", "1").about("gone", subject, "state=x")
    )
    restores = restores.about("b", subject).swapped("b", "2")

    assert restores.origins_text == '{"a":"state=run1"}'
    assert stored(restores).with_origins(restores.origins_text).origins == {"a": "state=run1"}


@pytest.mark.parametrize("text", ["", "{", "[]"])
def test_damaged_origins_are_unknown(text: str) -> None:
    assert Restores().with_origins(text).origins == {}


# --- the tries of an interrupted restore ---------------------------------------------------------------

NOON, NEXT_NOON, LATER = "20260101T120000Z", "20260102T120000Z", "20260102T120001Z"


def history(runs: str, kept: str, **changed: dict[str, str]) -> Restores:
    """`runs` are words such as ``killed:a``. `changed` gives a run another `job`, `part` or `database`."""
    restores = Restores()
    for word in runs.split():
        fate, run = word.split(":")
        fields = {"job": NOON, "part": "", "database": "shop", **changed.get(run, {})}
        restores = restores.begun(run, fields["job"]).about(
            run, RunSubject(tuple(fields["database"].split()))
        )
        if fate != "loading":
            restores = restores.swapped(
                run, fields["job"], undo=fate == "undo", ends_later=fate != "undo", part=fields["part"]
            )
        if fate == "done":
            restores = restores.ended(run)
    return replace(Restores.read(restores.text), undoable=frozenset(kept), subjects=restores.subjects)


@pytest.mark.parametrize(
    ("restores", "tries", "further"),
    [
        (history("done:z", "z"), "", ""),
        (history("done:a done:z", "az"), "", "a"),
        (history("killed:a done:b done:z", "az"), "", ""),
        (history("killed:a done:z", "az"), "a", ""),
        (history("done:a killed:b loading:c undo:u killed:d done:z", "abduz"), "db", "a"),
        (history("killed:a killed:b done:z", "az"), "a", ""),
        (history("loading:a done:z", "az", z={"part": "t"}), "a", ""),
        (history("killed:a loading:z", "a", a={"part": "t"}), "a", ""),
        (history("killed:a undo:z", "az"), "", ""),
        (history("killed:a", "a"), "", ""),
        (history("killed:a done:z", "az", z={"job": NEXT_NOON}), "a", ""),
        (history("killed:a done:z", "az", z={"job": LATER}), "", "a"),
        (history("killed:a done:z", "az", a={"job": LATER}), "", "a"),
        (history("killed:a killed:b done:z", "abz", b={"job": NEXT_NOON}, z={"job": LATER}), "ba", ""),
        (history("killed:a done:z", "az", a={"job": "an unknown time"}), "", "a"),
        (history("killed:a done:z", "az", a={"part": "t"}, z={"part": "t"}), "a", ""),
        (history("killed:a done:z", "az", a={"part": "t"}, z={"part": "u"}), "", ""),
        (history("killed:a done:z", "az", z={"part": "u"}), "", "a"),
        (history("killed:a done:z", "az", a={"database": "blog"}), "", ""),
        (history("killed:a done:z", "az", a={"database": ""}), "a", ""),
        (history("killed:a done:b done:z", "abz", b={"database": "blog"}), "a", ""),
        (history("killed:a killed:b done:z", "abz", a={"database": "x"}, b={"database": "x shop"}), "ba", ""),
    ],
)
def test_only_unfinished_restores_of_the_same_data_are_tries(
    restores: Restores, tries: str, further: str
) -> None:
    assert restores.earlier("z") == EarlierRestores("z", tuple(tries), further)


@pytest.mark.parametrize(
    ("restores", "remaining"),
    [
        (history("", ""), ""),
        (history("killed:a done:z", "az"), ""),
        (history("killed:a done:z", "a"), ""),
        (history("killed:a undo:u done:z", "au"), ""),
        (history("killed:a done:z undo:u", "au", u={"database": "blog"}), ""),
        (history("killed:a done:z undo:u", "au"), "a"),
        (history("killed:a killed:b done:z undo:u", "abu"), "b"),
        (history("killed:a killed:b done:z undo:u undo:v", "auv"), "a"),
        (history("killed:a done:z undo:u undo:v", "uv"), ""),
        (history("killed:a loading:z", "a"), "a"),
        (history("done:a loading:z", "a"), ""),
    ],
)
def test_an_undo_goes_on_with_the_try_that_is_left(restores: Restores, remaining: str) -> None:
    assert restores.remaining_try() == restores.remaining_try("z") == remaining
    assert restores.remaining_try("unknown") == ""


def test_only_the_copy_of_a_repeated_try_has_a_caution() -> None:
    restores = history("done:a killed:b killed:c loading:d undo:u done:e", "", e={"database": "blog"})

    assert [run for run in "abcduex" if restores.caution(run)] == ["b"]


def test_an_unfinished_try_is_stored_in_the_four_fields_that_earlier_releases_read() -> None:
    rows = json.loads(history("killed:a done:b loading:c", "").text)

    assert [(run, bool(live)) for _, run, _, live in rows] == [("a", True), ("b", True), ("c", False)]
