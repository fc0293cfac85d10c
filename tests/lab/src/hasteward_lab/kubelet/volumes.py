"""Volumes with an enforced size: each PVC is a tmpfs in the supervisor's mount namespace."""

from __future__ import annotations

import errno
import os
import re
from pathlib import Path

from hasteward_lab.kubelet.network import run
from hasteward_lab.state import LabError

_UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30}
_BALLAST = ".lab-ballast"
_BLOCK = 1 << 20


def parse_size(text: str) -> int:
    """Convert a Kubernetes quantity, such as `512Mi`, to bytes."""
    parsed = re.fullmatch(r"(\d+)(Ki|Mi|Gi|k|M|G|)", text)
    if not parsed:
        raise LabError(f"{text!r} is no size: write 512Mi or 1Gi")
    return int(parsed[1]) * _UNITS[parsed[2]]


class Volumes:
    """The storage behind the PVCs of one lab."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def path(self, namespace: str, claim: str) -> Path:
        """Return the mount point of a PVC, whether or not it exists."""
        return self.root / f"{namespace}_{claim}"

    def provision(self, namespace: str, claim: str, size: str) -> Path:
        """Mount a tmpfs of this size for a PVC, and return its path."""
        path = self.path(namespace, claim)
        path.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", f"size={parse_size(size)},mode=0755", "tmpfs", str(path))
        return path

    def resize(self, namespace: str, claim: str, size: str) -> None:
        """Resize a PVC's volume while it is in use."""
        path = self.path(namespace, claim)
        if path.exists():
            run("mount", "-o", f"remount,size={parse_size(size)}", str(path))

    def release(self, namespace: str, claim: str) -> None:
        """Delete a PVC's volume with all its data."""
        path = self.path(namespace, claim)
        if path.exists():
            run("umount", "--lazy", str(path))
            path.rmdir()

    def fill(self, namespace: str, claim: str, leave: int) -> int:
        """Fill a volume until `leave` bytes are free, and return the free bytes.

        A negative `leave` removes the filler file.
        """
        path = self.path(namespace, claim)
        ballast = path / _BALLAST
        ballast.unlink(missing_ok=True)
        if leave < 0:
            return _free_bytes(path)
        ballast.touch(0o600)
        with ballast.open("wb") as filler:
            # The server may allocate or free space meanwhile, so measure again after each allocation.
            while (free := _free_bytes(path)) > leave:
                try:
                    os.posix_fallocate(filler.fileno(), ballast.stat().st_size, free - leave)
                except OSError as error:
                    if error.errno != errno.ENOSPC or _free_bytes(path) == free:
                        raise
        return free


def _free_bytes(path: Path) -> int:
    stats = os.statvfs(path)
    return stats.f_bavail * stats.f_frsize
