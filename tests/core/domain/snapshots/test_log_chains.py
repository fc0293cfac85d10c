"""The stored form of saved logs, and the chains in a listing."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logged_toy import started

from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.log_pieces import (
    BreakRecord,
    ChainId,
    EarlierRange,
    LogPiece,
    LogPosition,
    LogRange,
)


def tagged(snapshot: Snapshot, **tags: str) -> Snapshot:
    return replace(snapshot, tags=replace(snapshot.tags, **tags))


def test_a_piece_and_a_record_come_back_from_their_tags() -> None:
    piece, snapshot = started().chains[0].pieces[0]
    odd_range = replace(piece.range, file="a,b&c=d", details={"zone": "+01:00", "none": ""})
    piece = replace(piece, range=odd_range, tried=piece.until, is_partial=True)
    assert LogPiece.of(tagged(snapshot, logs=piece.tag, details=piece.details_tag)) == piece
    record = BreakRecord(
        ChainId(2, "a.b"), "lost, at last", tries_backup=True, has_lost_data=True, spoiled="run"
    )
    assert BreakRecord.of(tagged(snapshot, type=SnapshotType.LOGS_BROKEN, logs=record.tag)) == record
    assert "," not in piece.tag + piece.details_tag + record.tag


@pytest.mark.parametrize("kind", [SnapshotType.LOGS, SnapshotType.LOGS_BROKEN, "of a later release"])
@pytest.mark.parametrize("change", [("chain=", "name="), ("chain=", "chain=x"), ("until=", "until=99999999")])
def test_a_snapshot_with_illegible_tags_is_no_piece(kind: str, change: tuple[str, str]) -> None:
    snapshot = started().chains[0].last_snapshot
    assert log_chains([tagged(snapshot, type=kind, logs=snapshot.tags.logs.replace(*change))]) == []


def test_the_chains_of_another_name_are_left_out() -> None:
    listing = started().repository.listed
    assert (len(log_chains(listing, "toy/db/box")), log_chains(listing, "toy/db/other")) == (1, [])


def test_a_position_outside_of_the_pieces_has_no_offset() -> None:
    (chain,) = started().chains
    file, offset = chain.last.base.position
    assert [chain.offset_of(LogPosition(file, offset + step)) for step in (-1, 0, 5)] == [None, 0, 5]


def test_a_piece_with_several_files_has_the_positions_of_each() -> None:
    piece, snapshot = started().chains[0].pieces[0]
    earlier = (
        EarlierRange(LogRange("a", 30, 50, "seam", {"k": "v"}), 27),
        EarlierRange(LogRange("b", 0, 9), 9),
    )
    piece = replace(piece, earlier=earlier, range=LogRange("c", 0, 5), offset=100)
    (chain,) = log_chains([tagged(snapshot, logs=piece.tag)])
    assert (chain.last, piece.start, piece.end_offset) == (piece, ("a", 30), 134)
    positions = [("a", 29), ("a", 31), ("b", 2), ("b", 10), ("c", 5)]
    assert [chain.offset_of(LogPosition(*position)) for position in positions] == [None, 101, 122, None, 134]
    assert LogPiece.of(tagged(snapshot, logs=piece.tag.replace("earlier=", "earlier=AAAA"))) is None


def test_a_diverged_member_that_was_saved_in_the_run_of_a_base_is_no_base() -> None:
    site = started()
    (chain,) = site.chains
    (backup,) = entries(site.repository.listed)
    diverged = replace(backup, snapshot=tagged(backup.snapshot, type=SnapshotType.DIVERGED))
    assert chain.base_of_end([backup, diverged]) == backup
    assert chain.base_of(diverged.snapshot) is None
