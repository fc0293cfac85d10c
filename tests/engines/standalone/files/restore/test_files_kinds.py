"""File metadata, the top directory's own attributes, and volumes mounted inside it."""

from __future__ import annotations

import os
import shutil
import struct
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import Refused
from hasteward.streams.proof import Algorithm
from hasteward_standalone.files.collect.mounts import find_parts
from hasteward_standalone.files.collect.tar import Tar, check_readable

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.skipif(os.getuid() != 0, reason="owners and mounts need root")

NOBODY = 0xFFFFFFFF


#: Raw extended attributes: a POSIX ACL, and the capability to bind ports below 1024.
ATTRIBUTES = {
    "user.origin": b"mail",
    "system.posix_acl_access": struct.pack(
        "<I" + "HHI" * 5, 2, 1, 6, NOBODY, 2, 4, 4711, 4, 4, NOBODY, 16, 6, NOBODY, 32, 0, NOBODY
    ),
    "security.capability": struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0),
}


@pytest.fixture
def data() -> Iterator[Path]:
    # Use tmpfs: a restore calls fsync.
    memory = Path("/dev/shm")
    folder = Path(tempfile.mkdtemp(prefix="hsk-", dir=memory if os.access(memory, os.W_OK) else "/tmp"))
    yield folder
    subprocess.run(["umount", "-q", str(folder / "apps" / "data")], check=False)
    shutil.rmtree(folder)


@pytest.fixture
def keeper(tmp_path: Path, data: Path) -> Any:
    return standalone_kit.of_directory(data, tmp_path / "locks")


def whose(path: Path) -> tuple[str, int, int]:
    found = path.stat()
    return oct(found.st_mode), found.st_uid, found.st_gid


def test_the_directory_itself_rights_attributes_and_holes_come_back_and_go_back(
    keeper: Any, data: Path
) -> None:
    os.chown(data, 472, 473)
    data.chmod(0o2750)
    with (data / "hole").open("wb") as file:
        file.truncate(200 << 20)
    for name, value in ATTRIBUTES.items():
        os.setxattr(data / "hole", name, value)
    before = whose(data)
    keeper.backup()
    (data / "hole").unlink()
    os.chown(data, 0, 0)
    data.chmod(0o755)
    spoilt = whose(data)

    keeper.restore()

    assert whose(data) == before != spoilt
    assert (data / "hole").stat().st_size == 200 << 20
    assert (data / "hole").stat().st_blocks < 1000
    assert {name: os.getxattr(data / "hole", name) for name in os.listxattr(data / "hole")} == ATTRIBUTES
    keeper.undo()
    assert whose(data) == spoilt


def test_a_volume_inside_stays_where_it_is_and_gets_its_own_files_back(keeper: Any, data: Path) -> None:
    inner = data / "apps" / "data"
    inner.mkdir(parents=True)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", str(inner)], check=False).returncode:
        pytest.skip("this process may not mount")
    for path in (data / "index", data / "apps" / "a", inner / "d"):
        path.write_text("saved")
    keeper.backup()
    for path in (data / "index", data / "apps" / "a", inner / "d"):
        path.write_text("changed")
    (data / "apps" / "later").write_text("since then")

    def live() -> dict[str, str]:
        files = (path for path in data.rglob("*") if path.is_file() and ".hasteward" not in str(path))
        return {str(path.relative_to(data)): path.read_text() for path in files}

    changed = live()
    for _ in range(2):
        result = keeper.restore()
        assert live() == {"index": "saved", "apps/a": "saved", "apps/data/d": "saved"}
        assert inner.is_mount()
    assert len(result.outcome.kept) == 3
    keeper.undo()
    with pytest.raises(Refused, match="undone already"):
        keeper.undo()
    keeper.undo(f"{2:016x}")
    assert live() == changed


def test_an_ordinary_directory_has_one_part(keeper: Any, data: Path) -> None:
    found = find_parts(keeper.context(), keeper.via, str(data))

    assert [part.path for part in found.parts] == [str(data)]


def test_a_tar_that_cannot_read_them_is_given_no_holes(keeper: Any) -> None:
    """Other tar programs would read the sparse map as the file's first bytes."""
    other = Tar(gnu=False, algorithm=Algorithm.SHA256)

    with pytest.raises(Refused, match="saved by GNU tar"):
        check_readable(other, keeper.via, special=True)
    check_readable(other, keeper.via, special=False)
