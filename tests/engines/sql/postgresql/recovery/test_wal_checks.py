"""How much WAL a server is advised to keep."""

from __future__ import annotations

import pytest

from hasteward_sql.postgresql.recovery.wal_checks import WalRetention

MB = 1024**2
GB = 1024**3


@pytest.mark.parametrize(
    ("written", "room", "value"),
    [
        (0, 100 * GB, "1GB"),
        (3 * GB, 100 * GB, "8GB"),
        (30 * GB, 100 * GB, "16GB"),
        (0, 3 * GB, "512MB"),
        (0, 0, "64MB"),
        (30 * GB, None, "4GB"),
    ],
)
def test_the_advice_follows_the_rate_as_far_as_the_disk_allows(
    written: int, room: int | None, value: str
) -> None:
    assert WalRetention(0, written, room).value == value


@pytest.mark.parametrize(
    ("kept", "written", "is_too_small"),
    [(0, 0, True), (128 * MB, 0, True), (GB, GB, False), (GB, GB + 1, True), (50 * GB, 0, False)],
)
def test_a_setting_that_holds_what_is_written_is_left_alone(
    kept: int, written: int, is_too_small: bool
) -> None:
    assert WalRetention(kept, written, 100 * GB).is_too_small is is_too_small
