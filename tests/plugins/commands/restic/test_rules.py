"""Which command lines of restic open a repository, and which can delete."""

from __future__ import annotations

import pytest

from hasteward_commands.restic.rules import can_delete, needs_repository


@pytest.mark.parametrize(
    ("typed", "warns"),
    [
        ("unlock --remove-all", True),
        ("--cache-dir cache -vv --no-lock prune", True),
        ("--keep-last 1 forget", True),
        ("key remove 12ab", True),
        ("repair index", True),
        ("prune -n", False),
        ("key list", False),
        ("find forget", False),
        ("--tag prune snapshots", False),
    ],
)
def test_only_a_command_that_can_delete_warns(typed: str, warns: bool) -> None:
    assert needs_repository(typed.split())
    assert can_delete(typed.split()) is warns


@pytest.mark.parametrize("typed", ["", "--json", "version", "forget --help", "-h prune"])
def test_help_and_the_version_need_no_repository(typed: str) -> None:
    assert not needs_repository(typed.split())
