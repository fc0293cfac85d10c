"""What a selection records, and what it lacks."""

from __future__ import annotations

import pytest

from hasteward.domain.capability import DumpLayout
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import inclusions, selection_of, selection_tag, tag_text, text_tag


def test_any_name_survives_the_tag() -> None:
    selection = Selection(("!a,b", "rows:c"), ("d&e", "é f"), ("database:*",))

    assert Selection.of(selection_of(selection_tag(selection.included, selection.excluded))) == selection


def test_directories_select_no_databases() -> None:
    assert not Selection.of(("/srv/wiki", "!cache"))


@pytest.mark.parametrize(
    ("held", "wanted", "lacking"),
    [
        (WHOLE, Selection(("a",), ("b",), ("c",)), ()),
        (Selection(("a", "b")), WHOLE, ("all databases but a, b",)),
        (Selection(("a", "b")), Selection(("b", "c")), ("database c",)),
        (Selection((), ("a", "b")), Selection((), ("a",)), ("database b",)),
        (Selection((), ("a",)), Selection(("b",)), ()),
        (Selection((), (), ("x*", "y*")), Selection((), (), ("x*",)), ("the rows of y*",)),
    ],
)
def test_what_it_lacks(held: Selection, wanted: Selection, lacking: tuple[str, ...]) -> None:
    assert held.lacks(wanted) == lacking


def test_any_one_flag_makes_a_selection() -> None:
    assert all((Selection(("a",)), Selection((), ("a",)), Selection((), (), ("a",))))


def test_databases_that_are_asked_for_replace_those_of_the_selection() -> None:
    usual = Selection(("a",), ("b",), ("log*",))

    assert usual.only(()) == usual
    assert usual.only(("b",)) == Selection(("b",), (), ("log*",))


def test_a_text_becomes_a_tag_without_a_comma_even_if_it_is_not_unicode() -> None:
    assert text_tag(" */5 1,2 \udcff ") == "*/5 1%2C2 %3F"


def test_a_text_is_read_back_from_its_tag() -> None:
    assert tag_text(text_tag("1,2 at 100%")) == "1,2 at 100%"


def test_the_tag_of_a_backup_joins_the_selections_of_the_layout_and_of_the_user() -> None:
    layout = DumpLayout("dump", "toy-1", selection=("/srv",), excluded=("cache",))

    tag = layout.tag(Selection(databases=("shop",), exclude_table_data=("log",)))

    assert selection_of(tag) == ("!cache", "!rows:log", "/srv", "database:shop")


def test_what_is_left_out_is_not_included() -> None:
    assert list(inclusions(["/srv", "!cache"])) == ["/srv"]
