"""The volumes that this machine should have mounted."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

FSTAB = Path("/etc/fstab")


def unmounted_volume(path: str) -> str:
    """Return the mount point at or above `path` that fstab lists but is not mounted; "" if there is none.

    A directory that seems lost may only be on that volume. Creating it anew would write to the wrong disk.
    """
    real = Path(os.path.realpath(path))
    above = {real, *real.parents[:-1]}
    with suppress(OSError):
        expected = above & _mount_points(FSTAB)
        unmounted = expected - _mount_points(Path("/proc/mounts"))
        return str(min(unmounted, default=""))
    return ""


def _mount_points(table: Path) -> set[Path]:
    """Read the mount points from a file with lines such as ``/dev/sdb1 /srv/data ext4 defaults 0 2``."""
    points = re.findall(rb"^[ \t]*[^#\s]\S*[ \t]+(/\S*)", table.read_bytes(), re.MULTILINE)
    return {Path(os.fsdecode(point).replace(r"\040", " ")) for point in points}
