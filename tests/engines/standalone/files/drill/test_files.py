"""A restore drill of directories, and the comparison of two tars."""

from __future__ import annotations

import io
import shutil
import tarfile
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_commands.verify.pipeline.verdict import VerifyResult
from hasteward_kit.domain.inventory import differences
from hasteward_standalone.files.inventory import TarInventory

from tests.engines.standalone.support import standalone_kit


@pytest.fixture
def data() -> Iterator[Path]:
    root = Path(tempfile.mkdtemp(prefix="hsd-", dir="/tmp"))
    folder = root / "da ta"
    (folder / "sub" / "empty").mkdir(parents=True)
    (folder / "plain").write_bytes(bytes(range(256)) * 500)
    (folder / "new\nline").write_text("x")
    (folder / "sub" / "run").write_text("#!/bin/sh\n")
    (folder / "sub" / "run").chmod(0o4750)
    (folder / "link").symlink_to("sub/run")
    (folder / "twin").hardlink_to(folder / "plain")
    yield folder
    shutil.rmtree(root)


def drill(keeper: Any) -> VerifyResult:
    """Verify the newest backup."""
    context = keeper.context()
    return verify(
        standalone_kit.engine(), context, standalone_kit.CLUSTER, keeper.repository, VerifyParameters()
    )


def test_a_directory_is_verified_whatever_became_of_it_since(data: Path, tmp_path: Path) -> None:
    with (data / "holes").open("wb") as file:
        file.truncate(5_000_000)
        file.seek(3_000_000)
        file.write(b"island")
    keeper = standalone_kit.of_directory(data, tmp_path / "locks")
    keeper.backup()
    shutil.rmtree(data)

    result = drill(keeper)

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


def tar(*files: tuple[str, bytes], uid: int = 0, link: str = "") -> bytes:
    with io.BytesIO() as output:
        with tarfile.open(fileobj=output, mode="w") as made:
            for name, content in files:
                member = tarfile.TarInfo(name)
                member.size, member.uid = len(content), uid
                if link == name:
                    member.type, member.linkname, member.size = tarfile.LNKTYPE, files[0][0], 0
                made.addfile(member, io.BytesIO(content))
        return output.getvalue()


def found(data: bytes, *, owned: bool = True) -> TarInventory:
    inventory = TarInventory("/tmp/x", owned=owned)
    inventory.begin("files", "/tmp/x/srv")
    inventory.write(data)
    return inventory


def compared(one: bytes, other: bytes, *, owned: bool = True) -> list[str]:
    return list(differences(found(one, owned=owned).things(), found(other, owned=owned).things()))


def test_what_differs_in_a_directory_is_named_by_its_path() -> None:
    a, b, c = ("./a", b"1" * 2_000_000), ("./b", b"2"), ("./c", b"3")

    assert compared(tar(a, b, c), tar(c, b, a)) == []
    assert compared(tar(a, b), tar(a, ("./b", b"7"), c)) == [
        "/srv/b: not the same",
        "/srv/c is not in the snapshot",
    ]
    assert compared(tar(a, b), tar(a, b, uid=5)) == ["/srv/a: not the same", "/srv/b: not the same"]
    assert compared(tar(a, b), tar(a, b, uid=5), owned=False) == []


def test_a_comparison_that_breaks_off_leaves_no_thread() -> None:
    """A leftover thread would keep the process from exiting after a failed drill."""
    before = threading.active_count()
    inventory = TarInventory("/tmp/x", owned=True)
    inventory.begin("files", "/tmp/x/srv")
    inventory.write(b"the beginning of a tar")
    assert threading.active_count() == before + 1

    del inventory

    deadline = time.monotonic() + 10
    while threading.active_count() > before:
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_of_two_names_of_one_file_either_may_come_first() -> None:
    a, b = ("./a", b"same"), ("./b", b"same")

    assert compared(tar(a, b, link="./b"), tar(b, a, link="./a")) == []


def test_a_tar_that_is_none_is_a_difference() -> None:
    assert compared(tar(("./a", b"1")), b"no tar" * 200) == [
        "/srv/a is missing",
        "/srv/ is not in the snapshot",
    ]
