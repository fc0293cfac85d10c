"""Directories where tar has options from the environment, or runs as a user who is not root."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import Refused, RunFailed

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.skipif(os.getuid() != 0, reason="other owners need root")

USER = 65534
AS_USER = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups")


@pytest.fixture
def data() -> Iterator[Path]:
    # Use tmpfs: a restore calls fsync.
    memory = Path("/dev/shm")
    root = Path(tempfile.mkdtemp(prefix="hss-", dir=memory if os.access(memory, os.W_OK) else "/tmp"))
    root.chmod(0o755)
    folder = root / "as\\nsystemd"
    (folder / "modules" / "one").mkdir(parents=True)
    (folder / "a.log").write_text("saved")
    (folder / "modules" / "one" / "file").write_text("saved")
    for path in (folder, *folder.rglob("*")):
        os.chown(path, USER, USER)
    yield folder
    shutil.rmtree(root)


@pytest.fixture
def keeper(tmp_path: Path, data: Path) -> Any:
    made = standalone_kit.of_directory(data, tmp_path / "locks")
    made.via = standalone_kit.HostRef(AS_USER)
    return made


def picture(folder: Path) -> dict[str, tuple[int, str]]:
    """Modes and contents, without what a restore has replaced."""
    return {
        str(path.relative_to(folder)): (path.stat().st_mode, path.read_text() if path.is_file() else "")
        for path in folder.rglob("*")
        if ".hasteward-old-" not in str(path) and ".hasteward-restores" not in str(path)
    }


def there_and_back(keeper: Any, data: Path) -> None:
    saved = picture(data)
    keeper.backup()
    (data / "a.log").write_text("changed")
    changed = picture(data)
    keeper.restore()
    assert picture(data) == saved
    keeper.undo()
    assert picture(data) == changed


def test_options_of_the_environment_leave_nothing_out(keeper: Any, data: Path) -> None:
    keeper.via = standalone_kit.HostRef(("env", "TAR_OPTIONS=--exclude=*.log"))

    there_and_back(keeper, data)


def test_a_volume_of_root_is_restored_by_a_member_of_its_group(keeper: Any, data: Path) -> None:
    """As Kubernetes mounts it with fsGroup."""
    os.chown(data, 0, USER)
    data.chmod(0o2775)

    there_and_back(keeper, data)

    assert any("its own mode" in note for plan in keeper.approval.plans for note in plan.notes)


def test_lost_and_found_of_root_stays_where_it_is(keeper: Any, data: Path) -> None:
    (data / "lost+found").mkdir(mode=0o700)

    there_and_back(keeper, data)


def test_read_only_directories_are_moved_and_deleted(keeper: Any, data: Path) -> None:
    for path in (data / "modules", data / "modules" / "one"):
        path.chmod(0o555)

    there_and_back(keeper, data)

    assert keeper.restore(keep_old=False).outcome.kept == ()


@pytest.mark.parametrize("stop", ["u-w*hasteward-old*", "u+w*hasteward-new*"])
def test_a_directory_is_read_only_again_after_an_interrupted_move(keeper: Any, data: Path, stop: str) -> None:
    for name in ("modules", "second\n"):
        (data / name).mkdir(exist_ok=True)
        os.chown(data / name, USER, USER)
        (data / name).chmod(0o555)
    saved = picture(data)
    keeper.backup()
    dying = data.parent / "chmod"
    dying.write_text(
        f'#!/bin/sh\ncase "$*" in {stop}) [ $1 = u-w ] || /bin/chmod "$@"; kill -9 $PPID; exit ;; esac\n'
        'exec /bin/chmod "$@"\n'
    )
    dying.chmod(0o755)
    direct = keeper.via
    keeper.via = standalone_kit.HostRef((*AS_USER, "env", f"PATH={data.parent}:{os.environ['PATH']}"))
    with pytest.raises(RunFailed, match="stopped"):
        keeper.restore()
    keeper.via = direct

    keeper.undo()

    assert picture(data) == saved


def test_a_directory_that_the_user_cannot_move_is_refused_before_anything_moves(
    keeper: Any, data: Path
) -> None:
    keeper.backup()
    keeper.restore()
    (data / "of root").mkdir()
    before = picture(data)

    for run in (keeper.restore, keeper.undo):
        with pytest.raises(Refused, match="of root"):
            run()

    assert picture(data) == before


def test_what_a_restore_of_root_has_kept_is_closed_but_hinders_no_backup(keeper: Any, data: Path) -> None:
    keeper.backup()
    user, keeper.via = keeper.via, standalone_kit.HostRef()
    keeper.restore()
    keeper.via = user

    with pytest.raises(Refused, match="restore of another user"):
        keeper.undo()
    saved = keeper.backup()
    assert keeper.restore().snapshot == saved.snapshot


def test_a_record_that_root_owns_does_not_stop_the_owner_of_the_directory(keeper: Any, data: Path) -> None:
    (data / ".hasteward-restores").mkdir()

    there_and_back(keeper, data)


def test_a_file_in_a_read_only_directory_is_refused_before_anything_moves(keeper: Any, data: Path) -> None:
    keeper.backup()
    (data / "a.log").write_text("changed")
    (data / "modules" / "one").chmod(0o555)

    with pytest.raises(Refused, match="modules/one is not a writable directory"):
        keeper.restore(include_path=("a.log", "file"))

    assert (data / "a.log").read_text() == "changed"
