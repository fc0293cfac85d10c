"""What a selection records, and what it lacks."""

from __future__ import annotations

import pytest

from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.tags import selection_of, selection_tag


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
