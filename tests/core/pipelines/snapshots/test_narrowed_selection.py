"""Which backup ``latest`` means after the selection has changed."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.domain.recovery.request import Holdings
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotTags
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_tag
from hasteward.pipelines.snapshots.catalog import find_snapshot
from hasteward.testing import FakeRepository

ROWS, MORE_ROWS = "!rows:public.log*", "!rows:cache !rows:public.log*"
ONLY_SHOP, NO_SHOP = "database:shop", "!database:shop"
#: day, job and selection
Backup = tuple[int, str, str]


def latest(backups: list[Backup], **wanted: Any) -> tuple[int, list[str]]:
    """The day of the chosen backup, and the warnings."""
    listed, warnings = [], []
    for day, job, selection in reversed(backups):
        tag = selection_tag(selection.split())
        tags = SnapshotTags("toy", "box", "db", "backup", schedule_name=job, selection=tag)
        time = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=day)
        listed.append(SnapshotEntry(Snapshot(f"{day:08}", time, "db/box/dump", tags, ""), proven=True))
    entry = find_snapshot(
        FakeRepository(), "latest", SnapshotFilter(**wanted), holdings=Holdings(listed), tell=warnings.append
    )
    return int(entry.snapshot.id), [warning.text for warning in warnings]


@pytest.mark.parametrize(
    ("backups", "day"),
    [
        pytest.param([(0, "a", ""), (1, "a", ROWS), (2, "a", MORE_ROWS)], 2, id="a job gains exclusions"),
        pytest.param([(0, "", ""), (1, "a", ROWS), (2, "a", ROWS)], 2, id="the first was by hand"),
        pytest.param([(0, "", ""), (1, "a", ROWS)], 0, id="yesterday by hand"),
        pytest.param([(0, "", ""), (1, "", ROWS), (10, "", ROWS)], 10, id="a cron line"),
        pytest.param([(0, "a", ""), (1, "b", ROWS), (7, "b", ROWS)], 0, id="a weekly whole backup"),
        pytest.param([(0, "a", ""), (30, "", ROWS)], 0, id="one partial backup by hand"),
        pytest.param([(0, "", ""), (1, "b", ONLY_SHOP)], 0, id="a job for one database"),
        pytest.param([(0, "a", ""), (1, "a", ROWS), (2, "", ONLY_SHOP)], 1, id="one database by hand"),
    ],
)
def test_a_whole_backup_is_preferred_only_while_such_backups_go_on(backups: list[Backup], day: int) -> None:
    assert latest(backups)[0] == day


def test_what_is_asked_for_by_name_comes_from_the_last_backup_that_has_it() -> None:
    backups = [(0, "a", ""), (1, "a", ROWS), (2, "a", f"{NO_SHOP} {ROWS}")]
    shop = Selection(("shop",))

    assert latest(backups, selected=shop, table="orders")[0] == 1
    assert latest(backups, selected=shop, table="logins")[0] == 0


def test_the_warning_names_the_last_whole_backup() -> None:
    _, (warning,) = latest([(0, "a", ""), (1, "a", ROWS)])

    assert warning == (
        "the newest backup, 00000001, leaves out the rows of public.log*, which an older one has;"
        " for snapshot 00000000 of 2026-01-01 00:00:00 UTC: --snapshot 00000000"
    )
