"""Awkward files come back as the source has them, from both kinds of backup."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import Any

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures

NAMES = (b"-rf", b"new\nline", b"latin-\xe9", "e\u0301".encode(), "é".encode(), b" *?[\\ ", b"n" * 255)
MODES = (0o4755, 0o2750, 0o1644, 0o400, 0o777)
#: before 1970, at its start, a nanosecond before a full second, and after 2038 and 2106
TIMES = (-86_400 * 10**9, 0, 1_700_000_000 * 10**9 - 1, 2**31 * 10**9 + 1, 2**33 * 10**9)


def state(folder: Path) -> dict[str, tuple[object, ...]]:
    """All that the kernel says of each entry, except its inode and the times that nobody can set."""
    found = {}
    for path in folder.rglob("*"):
        name = str(path.relative_to(folder))
        status = path.lstat()
        content: object = None
        if stat.S_ISLNK(status.st_mode):
            content = os.readlink(path)  # noqa: PTH115  Path would normalise it
        elif stat.S_ISREG(status.st_mode):
            content = (path.read_bytes(), status.st_nlink, status.st_blocks * 512 < status.st_size // 2)
        if not name.startswith(".hasteward-"):
            found[name] = (status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns, content)
    return found


def test_awkward_files_come_back_as_they_are(either: Any, site: Path) -> None:
    (deep := site.joinpath(*["d" * 100] * 4)).mkdir(parents=True)
    for number, name in enumerate(NAMES):
        for file in (site / os.fsdecode(name), deep / os.fsdecode(name)):
            file.write_bytes(name * number)
            file.chmod(MODES[number % len(MODES)])
            os.utime(file, ns=(0, TIMES[number % len(TIMES)]))
    with (deep / "sparse").open("wb") as sparse:
        sparse.seek(20 << 20)
        sparse.write(b"middle")
        sparse.truncate(40 << 20)
    (site / "twin").hardlink_to(deep / "-rf")
    os.mkfifo(site / "pipe")
    (site / "empty").mkdir(0o1700)
    for name, target in {
        "dangling": "/no//where/",
        "loop": "loop",
        "long": "x/" * 200,
        "up": "d" * 100,
    }.items():
        (site / name).symlink_to(target)
    either.backup()

    either.restore(into=str(copy := site.with_name("copy")))

    assert state(copy) == state(site)
    assert either.reporter.warnings() == []
