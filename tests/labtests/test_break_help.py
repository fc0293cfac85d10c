"""The help of `lab break`."""

from __future__ import annotations

from hasteward_lab.chaos.actions import ACTIONS


def test_unschedulable_says_that_it_matches_a_prefix() -> None:
    texts = {action.name: action.text for action in ACTIONS}
    assert "begins with" in texts["unschedulable"]
