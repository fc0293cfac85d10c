"""The record of what restores have put into a server."""

from __future__ import annotations

import pytest
from made_snapshots import at

from hasteward.domain.snapshots.origins import DataOrigin, parse_time


def test_the_record_keeps_its_format_and_has_no_comma() -> None:
    origin = DataOrigin(frozenset({"run2", "1.run1.40"}), ({"id": "a,b"},), at(1))

    assert origin.text == "state=1.run1.40&state=run2&cluster=id%3Da%252Cb&refilled=1767225600.000000"
    assert DataOrigin.of([origin.text]) == origin


def test_a_restore_that_brings_nothing_known_records_nothing() -> None:
    assert DataOrigin(clusters=({},)).text == ""
    assert DataOrigin.of([""]) == DataOrigin()


def test_several_restores_add_up_and_the_last_refill_counts() -> None:
    newer = DataOrigin(frozenset({"run2"}), ({"id": "b"},), at(2))
    older = DataOrigin(frozenset({"run1"}), ({"id": "a"},), at(1))

    assert DataOrigin.of([newer.text, older.text]) == DataOrigin(
        frozenset({"run1", "run2"}), ({"id": "b"}, {"id": "a"}), at(2)
    )


@pytest.mark.parametrize("seconds", ["", "soon", "nan", "inf", "1e18"])
def test_a_damaged_time_is_ignored(seconds: str) -> None:
    assert parse_time(seconds) is None
    assert DataOrigin.of([f"state=run1&refilled={seconds}&new=1"]) == DataOrigin(frozenset({"run1"}))
