"""Find folders that can be written, also in an image without a home or /tmp."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from hasteward.adapters.xdg import xdg_path
from hasteward.domain.errors import DependencyError


class SpareSpace(NamedTuple):
    """A `folder` for temporary files that only save time, and the `size` that they may take."""

    folder: str
    size: int


def spare_space() -> SpareSpace:
    """Return an eighth of the free space in TMPDIR or /var/tmp, which a database may need too.

    A folder that is in memory, or cannot be written, has nothing to spare.
    """
    folder = os.environ.get("TMPDIR") or "/var/tmp"  # noqa: S108 (for unnamed files)
    try:
        with tempfile.TemporaryFile(dir=folder) as probe:
            device = os.fstat(probe.fileno()).st_dev
        mounts = Path("/proc/self/mountinfo").read_bytes().splitlines()
        free = shutil.disk_usage(folder).free
    except OSError:
        return SpareSpace(folder, 0)
    number = b"%d:%d" % (os.major(device), os.minor(device))
    is_in_memory = any(mount.split()[2] == number and b" - tmpfs " in mount for mount in mounts)
    return SpareSpace(folder, 0 if is_in_memory else free // 8)


def lock_folder(environment: Mapping[str, str]) -> Path:
    """Return the folder of our lock files: in the state directory, or a temporary one if that is unusable."""
    folder = xdg_path(environment, "STATE", "hasteward/locks")
    if folder is not None and is_writable_or_creatable(folder):
        return folder
    return Path(temporary_directory(environment), f"hasteward-{os.getuid()}", "locks")


def temporary_directory(environment: Mapping[str, str]) -> str:
    """Return a writable directory for restic's temporary files, even in an image without /tmp."""
    candidates = [environment.get("TMPDIR", "/tmp"), "/tmp", "/var/tmp"]  # noqa: S108 (restic's own default)
    candidates += [
        environment[name] for name in ("RESTIC_CACHE_DIR", "XDG_CACHE_HOME") if name in environment
    ]
    candidates += ["/dev/shm"]  # noqa: S108 (the last resort: memory)
    for directory in candidates:
        try:
            with tempfile.TemporaryFile(dir=directory):
                return directory
        except OSError:
            continue
    raise DependencyError(
        "there is no writable directory for temporary files, which restic needs for a backup",
        hint="set TMPDIR to a directory that can be written",
        code="restic.no_temp",
    )


def is_writable_or_creatable(directory: Path) -> bool:
    """Return whether the directory is writable, or can be created."""
    for candidate in (directory, *directory.parents):
        if candidate.exists():
            return candidate.is_dir() and os.access(candidate, os.W_OK | os.X_OK)
    return False
