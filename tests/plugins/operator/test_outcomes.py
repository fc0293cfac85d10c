"""The annotation that says on which days a cluster was backed up."""

from __future__ import annotations

from datetime import date

import pytest

from hasteward_operator.outcomes import backup_days


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "2026-03-04 p"),
        ("2026-03-04 p-p", "2026-03-04 p-p"),
        ("2026-03-02 pp", "2026-03-04 pp-p"),
        ("2026-03-05 p-p", "2026-03-05 ppp"),
        ("2025-03-04 pp", f"2026-03-04 {'-' * 29}p"),
        ("2026-13-04 pp", "2026-03-04 p"),
        ("yesterday", "2026-03-04 p"),
    ],
)
def test_a_backup_adds_its_day(before: str, after: str) -> None:
    assert backup_days(before, date(2026, 3, 4)) == after
