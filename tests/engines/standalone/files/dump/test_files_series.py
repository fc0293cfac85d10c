"""Directories that are saved by separate runs under one name; also before selections were recorded."""

from __future__ import annotations

import json
import stat
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.listing import entries
from hasteward.pipelines.snapshots.catalog import with_selection
from hasteward_commands.prune.rules import decide

from tests.engines.standalone.support import standalone_kit


@pytest.fixture
def keeper(tmp_path: Path) -> Any:
    for name in ("site", "uploads", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").write_text(name * (9000 if name == "uploads" else 1))
    return standalone_kit.of_directory(tmp_path / "site", tmp_path / "locks")


def as_before(keeper: Any, ending: str) -> None:
    """Make the backups look like those of the earlier version, whose --path had this `ending`."""
    repository = keeper.repository
    repository.listed[:] = [replace(one, tags=replace(one.tags, selection="")) for one in repository.listed]
    for one in repository.listed:
        if one.tags.type == "manifest":
            manifest = json.loads(repository.files[one.id])
            del manifest["selection"], manifest["zone"]
            for section in manifest["sections"]:
                section["name"] += ending
            repository.files[one.id] = json.dumps(manifest).encode()


@pytest.mark.parametrize("old", [None, "", "/"])
def test_each_directory_has_its_own_latest_and_its_own_count(
    keeper: Any, tmp_path: Path, old: str | None
) -> None:
    uploads, site = tmp_path / "uploads", tmp_path / "site"
    only = keeper.backup(path=(f"{uploads}/",))
    first, last = keeper.backup(), keeper.backup(path=(f"{site}//",))
    assert first.shrunk_from is None
    if old is not None:
        as_before(keeper, old)
    (uploads / "file").unlink()

    assert keeper.restore(path=(str(uploads),)).snapshot == only.snapshot
    assert (uploads / "file").read_text() == "uploads" * 9000
    with pytest.raises(
        InvalidInput, match=f"(no proven backup of .* with|no directory or file) {tmp_path}/other"
    ):
        keeper.restore(path=(f"{tmp_path}/other",))
    known = standalone_kit.engine().info.selections
    found = [with_selection(keeper.repository, one, known) for one in entries(keeper.repository.listed)]
    decisions = decide(found, Policy(1, 0, 0, 0), keeper.context().run.started)
    assert [one.entries[0].snapshot.id for one in decisions if one.kept] == [last.snapshot, only.snapshot]


def test_one_directory_comes_from_the_newest_backup_that_holds_it(keeper: Any, tmp_path: Path) -> None:
    keeper.backup()
    both = keeper.backup(path=(f"{tmp_path}/other", f"{tmp_path}/site"))

    assert keeper.restore().snapshot == both.snapshot


def test_replaced_files_are_closed_to_others_and_undo_brings_the_mode_back(
    keeper: Any, tmp_path: Path
) -> None:
    site = tmp_path / "site"
    site.chmod(0o755)
    keeper.backup()
    site.chmod(0o775)

    def modes(kept: str) -> list[int]:
        return [stat.S_IMODE(one.stat().st_mode) for one in (site, Path(kept))]

    assert modes(keeper.restore().outcome.kept[0]) == [0o755, 0o700]
    keeper.undo()
    (kept,) = site.glob(".hasteward-old-*")
    assert modes(str(kept)) == [0o775, 0o700]
