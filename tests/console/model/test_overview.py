"""How the rows of several repositories become one cluster."""

from __future__ import annotations

import pytest

from hasteward_console.model.overview import protection


@pytest.mark.parametrize(("copied_on", "first"), [("01", "local"), ("02", "local"), ("03", "offsite")])
def test_latest_is_looked_for_where_the_newest_backup_is(copied_on: str, first: str) -> None:
    row = dict.fromkeys(("reason", "schedule", "days", "lastVerified", "due")) | {"state": "unknown"}
    copy = {"repository": "offsite", "copied": True, "lastProven": f"2026-03-{copied_on}T00:00:00Z"}
    original = {"repository": "local", "copied": False, "lastProven": "2026-03-02T00:00:00Z"}

    assert protection([row | copy, row | original]).repositories[0] == first
