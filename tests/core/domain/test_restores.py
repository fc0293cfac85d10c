"""An undo that names no run takes back the last restore, and never a second one."""

from __future__ import annotations

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.restores import KeptBy, last_restore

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
