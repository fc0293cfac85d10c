"""Many log files, runs or bytes need few saves and reads of the repository, which each start restic."""

from __future__ import annotations

import io
from collections.abc import Sequence
from dataclasses import fields
from pathlib import Path
from typing import BinaryIO

import pytest
from logged_toy import LoggedToy, started

from hasteward.adapters.folders import SpareSpace, spare_space
from hasteward.domain.errors import HastewardError, Refused, Unproven
from hasteward.domain.snapshots.log_pieces import LogPiece, LogPosition, LogRange
from hasteward.pipelines.snapshots.log_ranges import saved_ranges
from hasteward.ports.logs import SavedRange
from hasteward.testing import FailNth
from hasteward_pitr.logs.drafts import MOST_FILES, Drafter
from hasteward_pitr.logs.pieces import PIECE_BYTES
from hasteward_testing.faults import no_fault
from hasteward_testing.toy.log_source import ToyLogSource


def rotate(site: LoggedToy, files: int) -> None:
    for _ in range(files):
        site.logs.write()
        site.logs.rotate()


def files_of_pieces(site: LoggedToy) -> list[list[int]]:
    pieces = (stored.piece for stored in site.chains[0].pieces)
    return [[int(saved.file.removeprefix("log.")) for saved in piece.ranges] for piece in pieces]


def content(ranges: Sequence[SavedRange]) -> str:
    parts = []
    for saved in ranges:
        with saved.open() as stream:
            parts.append(stream.read().decode())
    return "".join(parts)


def log_after_backup(site: LoggedToy) -> str:
    return "".join(site.logs.files["box-1"].values())[site.chains[0].last.base.position.offset :]


@pytest.mark.parametrize(("runs", "files"), [(1, 2), (1, 30), (10, 1)])
def test_small_files_become_one_piece_however_many_runs_save_them(runs: int, files: int) -> None:
    site = started()
    for _ in range(runs):
        rotate(site, files)
        assert site.save(piece_bytes=PIECE_BYTES).pieces == 1
    assert files_of_pieces(site) == [list(range(1, runs * files + 2))]
    assert site.saved_rows() == site.rows


def test_a_piece_has_no_more_files_than_its_tag_can_list() -> None:
    site = started()
    for _ in range(MOST_FILES):
        site.logs.rotate()
    site.save(piece_bytes=PIECE_BYTES)
    assert [len(files) for files in files_of_pieces(site)] == [MOST_FILES, 1]
    assert len(site.chains[0].pieces[0].piece.tag) < 32 * 1024


@pytest.mark.parametrize("loss", ["purge", "damage"])
def test_a_new_piece_begins_if_the_server_cannot_send_the_saved_files_again(loss: str) -> None:
    site = started()
    rotate(site, 1)
    site.save(piece_bytes=PIECE_BYTES)
    files = site.logs.files["box-1"]
    if loss == "purge":
        site.logs.purge()
    else:
        files["log.0001"] = files["log.0001"].replace(" add 726f7", " incident ")
    rotate(site, 1)
    assert site.save(piece_bytes=PIECE_BYTES).broken is None
    assert files_of_pieces(site) == [[1, 2], [2, 3]]
    assert site.saved_rows() == site.rows


class RecyclingSource(ToyLogSource):
    """A server that no longer has what was saved, so that a range begins at the saved end."""

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        assert last
        return super().read(start._replace(offset=last.end), limit, last, into)


class RefusingSource(ToyLogSource):
    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        raise Refused(f"{start.file} may not be read", hint="grant that")


def extended(site: LoggedToy, kind: type[ToyLogSource], folder: Path) -> LogPiece:
    world = site.world
    toy = world.engine.hooks.logs(context=world.context(), cluster=world.cluster, member="")
    source = kind(*(getattr(toy, field.name) for field in fields(ToyLogSource)))
    drafter = Drafter(
        source, PIECE_BYTES, joins_files=True, lacks_tables=lambda *_: False, folder=str(folder)
    )
    return drafter.extended(site.chains[0].last, io.BytesIO()).piece


@pytest.mark.parametrize("files", [0, 1])
def test_a_range_that_the_engine_begins_at_the_saved_end_is_a_new_piece(tmp_path: Path, files: int) -> None:
    site = started()
    rotate(site, files)
    site.save(piece_bytes=PIECE_BYTES)
    last = site.chains[0].last
    site.logs.write()
    piece = extended(site, RecyclingSource, tmp_path)
    assert (piece.start, piece.offset) == ((last.range.file, last.range.end), last.end_offset)


def test_only_damage_ends_the_extension_of_a_piece(tmp_path: Path) -> None:
    site = started()
    site.logs.crash()
    with pytest.raises(Refused, match=r"log\.0001 may not be read"):
        extended(site, RefusingSource, tmp_path)


def test_the_files_before_a_damaged_one_are_saved_once() -> None:
    site = started()
    rotate(site, 2)
    site.logs.damage()
    results = [site.save(piece_bytes=PIECE_BYTES) for _ in range(2)]
    assert [(result.pieces, bool(result.broken)) for result in results] == [(1, True), (0, True)]
    assert files_of_pieces(site) == [[1, 2]]


def test_the_pieces_of_a_backlog_grow_and_a_failed_run_keeps_those_that_it_has_saved() -> None:
    site = started()
    site.logs.write(100)
    site.repository.on_call = FailNth(3, match="commit")
    with pytest.raises(HastewardError):
        site.save()
    site.repository.on_call = no_fault
    site.save()
    assert [stored.piece.length // 80 for stored in site.chains[0].pieces] == [1, 4, 1, 4, 16, 11]
    assert site.saved_rows() == site.rows


@pytest.mark.parametrize(
    ("folder", "size", "reads"), [("", 10_000, 3), ("", 200, 4), ("", 0, 6), ("gone", 10_000, 6)]
)
def test_a_piece_is_fetched_when_it_is_needed_and_not_again_if_there_is_space(
    tmp_path: Path, folder: str, size: int, reads: int
) -> None:
    site = started()
    rotate(site, 2)
    site.logs.write(12)
    site.save(piece_bytes=120)
    assert files_of_pieces(site) == [[1, 2], [2, 3], [3]]
    calls: list[str] = []
    site.repository.on_call = calls.append
    ranges = saved_ranges(
        site.repository, site.chains[0], 1, lambda: SpareSpace(str(tmp_path / folder), size)
    )
    assert calls == []
    assert content(ranges) == content(ranges) == log_after_backup(site)
    assert calls.count("read") == reads


@pytest.mark.parametrize("size", [0, 10_000])
def test_no_file_of_a_piece_with_other_bytes_is_read(tmp_path: Path, size: int) -> None:
    site = started()
    rotate(site, 2)
    snapshot = site.save(piece_bytes=PIECE_BYTES).snapshot
    site.repository.files[snapshot] = site.repository.files[snapshot][:-1] + b"?"
    ranges = saved_ranges(site.repository, site.chains[0], 1, lambda: SpareSpace(str(tmp_path), size))
    for _ in range(2):
        with pytest.raises(Unproven, match="does not match its digest"):
            content(ranges[:1])


def test_the_files_of_overlapping_runs_stay_in_the_order_of_the_log() -> None:
    site = started()
    rotate(site, 1)
    listing = list(site.repository.listed)
    site.back_up()
    site.save(piece_bytes=PIECE_BYTES)
    rotate(site, 1)
    site.save(listing, piece_bytes=PIECE_BYTES)
    rotate(site, 1)
    site.save(site.repository.listed[:-1], piece_bytes=PIECE_BYTES)
    assert files_of_pieces(site) == [[1, 2, 3], [2, 3, 4]]
    files = [saved.range.file for saved in saved_ranges(site.repository, site.chains[0], 1)]
    assert files == ["log.0001", "log.0002", "log.0002", "log.0003", "log.0004"]
    assert site.saved_rows() == site.rows


@pytest.mark.parametrize("folder", ["/dev/shm", "/nonexistent"])
def test_a_folder_in_memory_or_a_missing_one_has_no_spare_space(
    monkeypatch: pytest.MonkeyPatch, folder: str
) -> None:
    monkeypatch.setenv("TMPDIR", folder)
    assert spare_space() == SpareSpace(folder, 0)
