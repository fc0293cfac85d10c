from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import (
    DependencyError,
    InvalidInput,
    RepositoryMissing,
    RunFailed,
    WrongPassword,
)
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_restic.repository import ResticRepository

pytestmark = pytest.mark.servers

NOW = datetime(2026, 3, 4, 5, 6, 7, tzinfo=UTC)
NOWHERE = "rest:http://somebody:hunter22@127.0.0.1:9/nowhere"


def test_only_init_creates_and_it_never_does_so_twice(
    open_at: Callable[..., ResticRepository], tmp_path: Path
) -> None:
    fresh = open_at(tmp_path / "fresh")
    with pytest.raises(RepositoryMissing):
        fresh.open()
    with pytest.raises(RepositoryMissing):
        fresh.snapshots()
    assert not (tmp_path / "fresh").exists()
    made = fresh.init()
    assert fresh.open() == made
    assert made.location == str(tmp_path / "fresh")
    with pytest.raises(InvalidInput, match="already a repository") as told:
        fresh.init()
    assert told.value.code == "repository.exists"


def test_only_the_needed_snapshots_are_listed_unless_one_is_gone_or_has_gaps(
    open_at: Callable[..., ResticRepository], location: Path, tags: SnapshotTags
) -> None:
    def save(tags: SnapshotTags) -> str:
        with open_at(location).save("shop/pg/dump.sql", tags, NOW, stall_seconds=20) as stream:
            stream.write(b"data")
            return stream.commit().snapshot_id

    def listed(*needed: str) -> set[str]:
        return {snapshot.id for snapshot in open_at(location, needed=needed).snapshots()}

    first, second = save(tags), save(replace(tags, gaps="some"))
    assert listed(first) == {first}
    assert listed(first, "0" * 64) == listed(second) == {first, second}


def test_a_wrong_password_does_not_open(open_at: Callable[..., ResticRepository], location: Path) -> None:
    with pytest.raises(WrongPassword):
        open_at(location, password="not the one").open()


def test_a_cache_that_another_restic_is_just_making_is_read_again(
    open_at: Callable[..., ResticRepository], location: Path, environment: dict[str, str]
) -> None:
    """A backup lists and opens concurrently; with a new cache, restic can fail on an empty version file."""
    repository = open_at(location)
    known = repository.open()
    version = Path(environment["XDG_CACHE_HOME"], "restic", known.id, "version")
    written = version.read_bytes()
    version.unlink()
    os.mkfifo(version)
    repository.prefetch("open")
    with version.open("wb"):
        # By now restic has opened the file and found it empty.
        version.with_suffix(".new").write_bytes(written)
        version.with_suffix(".new").replace(version)
    assert repository.open() == known


def test_a_cache_that_a_killed_restic_left_incomplete_is_reported(
    open_at: Callable[..., ResticRepository], location: Path, environment: dict[str, str]
) -> None:
    repository = open_at(location)
    version = Path(environment["XDG_CACHE_HOME"], "restic", repository.open().id, "version")
    written = version.read_bytes()
    version.write_bytes(b"")
    try:
        with pytest.raises(RunFailed, match="restic cannot read its cache: strconv") as told:
            repository.snapshots()
    finally:
        version.write_bytes(written)
    assert (told.value.code, "~/.cache/restic" in told.value.hint) == ("restic.cache", True)


def test_an_empty_password_is_refused_before_anything_is_started(
    open_at: Callable[..., ResticRepository], location: Path
) -> None:
    with pytest.raises(InvalidInput, match="password from the tests is empty"):
        open_at(location, password="\n").open()


def test_snapshots_of_other_tools_are_ignored(
    repository: ResticRepository, by_hand: Callable[..., str], tmp_path: Path
) -> None:
    (tmp_path / "notes.txt").write_text("mine")
    by_hand("backup", "--tag", "nightly", str(tmp_path / "notes.txt"))
    by_hand("backup", str(tmp_path / "notes.txt"))
    assert repository.snapshots() == []


def test_an_unreachable_store_ends_after_the_deadline_and_hides_the_credentials(
    open_at: Callable[..., ResticRepository], processes: Any
) -> None:
    with pytest.raises(DependencyError, match="connection refused") as told:
        open_at(NOWHERE, patience=1.5).snapshots()
    assert "hunter22" not in told.value.message + repr(open_at(NOWHERE))
    assert processes.groups(NOWHERE) == set()


@pytest.mark.parametrize("home", [False, True], ids=["none", "read-only"])
def test_an_image_without_home_and_tmp_can_save_and_read(
    open_at: Callable[..., ResticRepository],
    location: Path,
    tags: SnapshotTags,
    environment: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    read_only: Path,
    home: bool,
) -> None:
    for name in ("HOME", "XDG_CACHE_HOME", "RESTIC_CACHE_DIR"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.delitem(environment, "XDG_CACHE_HOME")
    monkeypatch.setenv("TMPDIR", "/nonexistent")
    if home:
        monkeypatch.setenv("HOME", str(read_only))
    repository = open_at(location)
    with repository.save("shop/pg/dump.sql", tags, NOW, stall_seconds=20) as stream:
        stream.write(b"data")
        saved = stream.commit()
    assert repository.read_small(saved.snapshot_id, "shop/pg/dump.sql") == b"data"
