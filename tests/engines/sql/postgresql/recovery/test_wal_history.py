"""Which base backup, WAL files and pgBackRest options a recovery takes."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hasteward import HostRef, Refused
from hasteward_sql.postgresql.recovery.history import BaseBackup, WalHistory, choose_backup, parse_lsn
from hasteward_sql.postgresql.recovery.stanza import Stanza, command_of, first_error

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)
HISTORY = WalHistory(4, "1\t0/3000100\tno recovery target specified\n\n3\t1/0\tafter LSN 0/FFFFFF00\n", 2**24)


def backup(hour: int, timeline: int, stop: str) -> BaseBackup:
    return BaseBackup(str(hour), NOON.replace(hour=hour), timeline, 0, parse_lsn(stop))


def test_a_segment_with_a_fork_is_read_from_the_later_timeline() -> None:
    assert [HISTORY.segment(number) for number in (2, 3, 255, 256)] == [
        "000000010000000000000002",
        "000000030000000000000003",
        "0000000300000000000000FF",
        "000000040000000100000000",
    ]


def test_a_fork_before_that_of_its_parent_skips_the_parent() -> None:
    history = WalHistory(3, "1\t0/90\tfailover\n2\t0/50\trecovery\n", 2**24)
    assert [history.timeline_at(position) for position in (0x4F, 0x50, 0x90)] == [1, 3, 3]


def test_the_backup_is_the_newest_on_the_history_that_has_surely_ended() -> None:
    old, new = backup(9, 1, "0/3000100"), backup(12, 4, "1/28")
    usable = HISTORY.usable([new, backup(10, 1, "0/3000108"), backup(11, 2, "0/5000000"), old])
    times = (NOON + timedelta(seconds=0.9), NOON + timedelta(seconds=1), None)
    assert [choose_backup(usable, time) for time in times] == [old, new, new]
    with pytest.raises(Refused) as refused:
        choose_backup(usable, old.ended)
    assert refused.value.hint == "the earliest moment is --at '2026-01-01 09:00:01 UTC'"


@pytest.mark.parametrize(
    ("archive_command", "command"),
    [
        ("pgbackrest --stanza=a archive-push %p", ["pgbackrest", "--stanza=a"]),
        (
            'nice /opt/pgbackrest --config "/a b" --pg1-path=/live archive-push "%p" --stanza a; true',
            ["/opt/pgbackrest", "--config=/a b", "--stanza=a"],
        ),
        (
            "PGBACKREST_REPO1_S3_KEY=secret PGBACKREST_STANZA=a pgbackrest --repo1-path=/r archive-push %p",
            ["pgbackrest", "--stanza=a", "--repo1-path=/r"],
        ),
        ("/opt/pgbackrest/push.sh --config=x %p", ["pgbackrest"]),
    ],
)
def test_only_the_way_to_the_repository_is_taken(archive_command: str, command: list[str]) -> None:
    assert command_of(archive_command) == command


def test_an_error_quotes_no_line_of_the_configuration() -> None:
    assert first_error("missing '=' at line 3: repo1-cipher-pass secret") == "missing '=' at line 3"


def test_pgbackrest_is_not_asked_for_the_latest_timeline() -> None:
    """From 2.55 on it would refuse the backup if a test restore has archived a timeline of its own."""
    backup = BaseBackup("full", datetime(2026, 1, 1, tzinfo=UTC), timeline=1, start=1, stop=2)
    stanza = Stanza("main", ("pgbackrest",), HostRef(), "26", (backup,))

    assert "--target-timeline=current" in stanza.restore(backup, "/scratch")
