"""Only evidence makes a server a survivor, or empty."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward import BranchPosition, Identity, Known, LiveData, Unread
from hasteward.domain.recovery.survival import (
    Fate,
    judge_survival,
    may_be_older_copy,
    may_restore_part,
    newer_data_note,
)
from hasteward.domain.snapshots.relation import DataState

TIME = datetime(2027, 1, 4, 4, 30, tzinfo=UTC)
WHOLE = LiveData(is_empty=False)
EMPTY = LiveData(is_empty=True, missing=("database shop",))
PARTIAL = LiveData(is_empty=False, missing=("database shop",))


def at(number: int) -> BranchPosition:
    return BranchPosition("history", {"line": number}, writes=("line",))


def server(identifier: str, number: int = 9) -> Identity:
    return Identity({"id": identifier}, Known(value=True, source="test"), at(number))


SAVED = DataState("run", TIME, {"id": "own"}, at(5), boot="first")


@pytest.mark.parametrize(
    ("live", "data", "fate", "reason"),
    [
        (server("own"), WHOLE, Fate.SURVIVED, "has its data"),
        (Identity(boot="first"), WHOLE, Fate.SURVIVED, "has its data"),
        (Identity(), replace(WHOLE, is_original=True), Fate.SURVIVED, "has its data"),
        (server("own"), LiveData(is_empty=True), Fate.SURVIVED, "has its data"),
        (server("own"), EMPTY, Fate.EMPTY, "empty"),
        (server("other"), EMPTY, Fate.EMPTY, "empty"),
        (server("own"), PARTIAL, Fate.DOUBTFUL, "is the original, but lacks database shop"),
        (server("own", 4), WHOLE, Fate.DOUBTFUL, "may lack saved changes"),
        (replace(server("own", 4), boot="first"), WHOLE, Fate.DOUBTFUL, "may lack saved changes"),
        (replace(server("own", 5), boot="first"), WHOLE, Fate.SURVIVED, "has its data"),
        (server("other"), WHOLE, Fate.DOUBTFUL, "is another server"),
        (Identity(), PARTIAL, Fate.DOUBTFUL, "not known to be the original and lacks database shop"),
    ],
)
def test_the_fate_of_a_server(live: Identity, data: LiveData, fate: Fate, reason: str) -> None:
    survival = judge_survival(SAVED, live, Known(data, "test"))

    assert survival.fate is fate
    assert reason in survival.reason


def test_the_log_outweighs_numbers_that_a_server_may_have_issued_again() -> None:
    data = Known(replace(WHOLE, restore={"database": ("shop",)}), "test")

    assert judge_survival(SAVED, server("own"), data, is_in_log=False).fate is Fate.DOUBTFUL
    assert not may_restore_part(SAVED, server("own"), is_in_log=False)
    assert judge_survival(SAVED, server("own"), data, is_in_log=True).fate is Fate.SURVIVED
    assert may_be_older_copy(SAVED, server("own"))
    assert not may_be_older_copy(SAVED, server("own"), is_in_log=True)
    assert not may_be_older_copy(SAVED, replace(server("own"), boot="first"))


def test_a_server_that_cannot_be_read_is_neither_empty_nor_a_survivor() -> None:
    assert judge_survival(SAVED, server("own"), Unread("no answer"))[:2] == (Fate.UNREAD, "no answer")


def test_a_restore_spares_only_databases_of_the_original_that_has_not_gone_back() -> None:
    assert may_restore_part(SAVED, server("own"))
    assert may_restore_part(SAVED, None)
    for live in (server("other"), server("own", 4), Identity()):
        assert not may_restore_part(SAVED, live)


def test_a_plan_names_the_original_unless_it_has_no_newer_data() -> None:
    emptied = replace(server("own"), data=Known(value=False, source="test"))

    assert "has been written to since 2027-01-04 04:30" in newer_data_note(SAVED, server("own"), TIME)
    assert "may have changed" in newer_data_note(SAVED, replace(server("own"), branch=None), TIME)
    for live in (None, server("own", 5), server("other"), emptied):
        assert newer_data_note(SAVED, live, TIME) == ""
