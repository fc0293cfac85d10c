"""The names in a tar, read while it passes by."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from hasteward_standalone.files.collect.tar_index import TarIndex


@pytest.mark.parametrize("piece", [1, 511, 512, 513, 1 << 20])
@pytest.mark.parametrize("options", ["--format=posix --sparse", "--format=gnu"])
def test_every_file_is_found_however_the_tar_is_cut(tmp_path: Path, options: str, piece: int) -> None:
    times = {"a": 0, "n" * 200: 10**18 - 1, "new\nline \udce9": -1_500_000_000, "sparse": 2**34 * 10**9}
    for size, (name, time) in enumerate(times.items()):
        (tmp_path / name).write_bytes(b"x" * size * 256)
        os.truncate(tmp_path / name, 20_000 if name == "sparse" else size * 256)
        os.utime(tmp_path / name, ns=(0, time))
    (tmp_path / ("l" * 200)).symlink_to("t" * 200)
    (tmp_path / ("h" * 200)).hardlink_to(tmp_path / ("n" * 200))
    tar = subprocess.check_output(["tar", *options.split(), "-C", tmp_path, "-cf", "-", "."])
    found: dict[str, int] = {}
    index = TarIndex(lambda path, _size, mtime: found.update({path: mtime}))

    for start in range(0, len(tar), piece):
        index.write(memoryview(tar)[start : start + piece])

    files = (path for path in tmp_path.iterdir() if not path.is_symlink())
    assert found == {path.name: path.stat().st_mtime_ns // 10**9 for path in files}
