"""The stored form of saved logs (format 1) stays readable, and a798272d leaves them alone."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest
from own_machine import Machine
from real_restic import PASSWORD, environment, open_at, program, scratch, write_repository  # noqa: F401  fixtures
from toy_cli import CLUSTER

from hasteward.domain.snapshots.listing import LOG_TYPES, Snapshot, SnapshotTags
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.log_pieces import (
    BreakRecord,
    ChainBase,
    ChainId,
    EarlierRange,
    LogPiece,
    LogPosition,
    LogRange,
)
from hasteward_restic.repository import ResticRepository

from tests.compatibility.released_files import check_out
from tests.compatibility.test_recovered import Release

TIME = datetime(2026, 3, 1, tzinfo=UTC)
DIGEST = "ab" * 32
PIECE = (
    "type=logs",
    "run=r2",
    "proof=commit-1",
    "identity=server-id=7",
    "subject=toy/db/box",
    (
        "logs=chain=1772236800.r1&member=db-0&file=log.000002&start=4&end=900&seam=850%3Af00d&offset=300"
        "&until=1772323200&base=r1&base_time=1772236800&base_file=log.000001&base_offset=328&seen=r1"
        f"&crash=log.000002&sha256={DIGEST}&tried=1772323200&partial=1"
    ),
    "details=zone=%2B01%3A00",
)
BREAK = (
    "type=logs-broken",
    "run=r3",
    "subject=toy/db/box",
    "logs=chain=1772236800.r1&reason=it+was+reset&backup=1&lost=1&spoiled=r1",
)


def test_the_tags_of_a_piece_and_of_a_break_keep_their_meaning() -> None:
    (chain,) = log_chains(
        [Snapshot(tags[0], TIME, "", SnapshotTags.parse(tags), "") for tags in (PIECE, BREAK)]
    )

    chain_id = ChainId(1772236800, "r1")
    assert chain.last == LogPiece(
        chain_id,
        member="db-0",
        range=LogRange("log.000002", 4, 900, "850:f00d", {"zone": "+01:00"}),
        offset=300,
        until=TIME,
        base=ChainBase("r1", datetime(2026, 2, 28, tzinfo=UTC), LogPosition("log.000001", 328)),
        seen="r1",
        crash="log.000002",
        digest=DIGEST,
        tried=TIME,
        is_partial=True,
    )
    # That release made a backup only if it took the server to have the data.
    (found,) = chain.breaks
    assert found.record == BreakRecord(
        chain_id, "it was reset", tries_backup=True, has_lost_data=True, spoiled="r1", is_continued=True
    )
    assert f"logs={chain.last.tag}" == PIECE[-2]
    assert f"logs={found.record.tag}" == f"{BREAK[-1]}&continued=1"


def test_the_tags_of_a_piece_with_several_files_keep_their_meaning() -> None:
    earlier = "eJyLjlbKyU_XMwABQyUdBWMjCx0FMxBhamqmo6CUCBSrVspWslJQKlOqjY0FAApICv8%3D"
    tags = [tag.replace("&offset=300", f"&first_offset=0&earlier={earlier}") for tag in PIECE]
    (chain,) = log_chains([Snapshot("id", TIME, "", SnapshotTags.parse(tags), "")])

    assert chain.last.earlier == (EarlierRange(LogRange("log.000001", 328, 628, "a", {"k": "v"}), 556),)
    assert (chain.offset_of(LogPosition("log.000002", 4)), chain.last.end_offset) == (300, 1196)


@pytest.mark.servers
def test_a_release_without_saved_logs_neither_lists_nor_prunes_nor_copies_them(
    tmp_path: Path,
    open_at: Callable[..., ResticRepository],  # noqa: F811
) -> None:
    check_out("a798272d", tmp_path)
    first, second = (open_at(write_repository(tmp_path / name, PASSWORD)) for name in ("first", "second"))
    release = Release(Machine(tmp_path), tmp_path)
    for days in (2, 1):
        release("backup", *CLUSTER, days_ago=days)
    for tags in (PIECE, PIECE, BREAK):
        with first.save("db/box/logs", SnapshotTags.parse(tags), TIME, stall_seconds=60) as stream:
            stream.write(b"log")
            stream.commit()

    listed = release("get", "backups")
    assert ([row["type"] for row in listed["backups"]], "logs" in listed) == (["backup", "backup"], False)
    release("copy", "--to", str(tmp_path / "second"))
    assert {snapshot.tags.type for snapshot in second.snapshots()} == {"backup", "manifest"}
    only_the_last = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
    assert len(release("prune", *only_the_last, "--yes")["removed"]) == 1
    assert release("prune", *only_the_last, "--type", "all", "--yes")["removed"] == []
    assert sum(snapshot.tags.type in LOG_TYPES for snapshot in first.snapshots()) == 3
