"""Which programs a restore names as users of the replaced files."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.engines.standalone.support.standalone_kit import of_directory


@pytest.fixture
def uploads(tmp_path: Path) -> Path:
    folder = tmp_path / "app/uploads"
    folder.mkdir(parents=True)
    (folder / "photo").write_text("1")
    return folder


def test_a_container_that_mounts_a_replaced_folder_is_named(uploads: Path, tmp_path: Path) -> None:
    keeper = of_directory(uploads.parent, tmp_path / "locks")
    keeper.backup()
    (tmp_path / "inside").mkdir()
    script = "mount --bind app/uploads inside && echo mounted && read line"
    argv = ["unshare", "--mount", "sh", "-c", script]

    with subprocess.Popen(argv, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
        assert container.stdout
        if not container.stdout.readline():
            pytest.skip("needs the privilege to mount")
        keeper.restore()

    assert f"sh (process {container.pid}) has uploads open" in str(keeper.reporter.events)


def test_a_restore_that_is_started_in_a_replaced_folder_does_not_name_itself(
    uploads: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keeper = of_directory(uploads.parent, tmp_path / "locks")
    keeper.backup()
    monkeypatch.chdir(uploads)

    keeper.restore()

    assert "restore.in_use" not in str(keeper.reporter.events)
