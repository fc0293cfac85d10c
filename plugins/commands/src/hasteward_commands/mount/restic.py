"""Mount the backups of a repository as files."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from hasteward.domain.errors import DependencyError, InvalidInput
from hasteward.domain.suggestion import ShellCommand, Suggestion
from hasteward_restic.process import Launcher, ResticProcess

_DEVICE = Path("/dev/fuse")
_POLL_SECONDS = 0.2
#: timeout for our own unmount, which is needed if a file is still open when restic ends
_UNMOUNT_SECONDS = 5.0


def require_fuse() -> str:
    """Return the path of fusermount. Raises DependencyError if FUSE is not available."""
    program = shutil.which("fusermount") or shutil.which("fusermount3")
    usable = os.access(_DEVICE, os.R_OK | os.W_OK)
    if program is None or not usable:
        reason = f"{_DEVICE} is missing or not accessible" if program else "the program fusermount is missing"
        raise DependencyError(
            f"nothing can be mounted on this machine: {reason}",
            hint="apt-get install fuse3, and in a container --device /dev/fuse; or write a backup to a file: "
            + Suggestion("export"),
            code="mount.no_fuse",
        )
    return program


def require_empty(directory: Path) -> None:
    """Raise InvalidInput unless the directory exists and is empty."""
    if not directory.is_dir():
        raise InvalidInput(
            f"{directory} is not a directory", hint=ShellCommand("mkdir", directory), code="mount.directory"
        )
    if any(directory.iterdir()):
        raise InvalidInput(f"{directory} is not empty", hint="name an empty one", code="mount.directory")


@contextmanager
def mounted(launcher: Launcher, directory: Path) -> Iterator[ResticProcess]:
    """Mount the backups below `directory` during the block, and yield restic's process.

    The process ends if somebody unmounts them.
    """
    fusermount = require_fuse()
    require_empty(directory)
    tag_flags = ["--tag", "type=backup", "--tag", "type=diverged"]
    path_flags = ["--path-template", "ids/%i", "--path-template", "times/%T"]
    process = launcher.start(["mount", "--no-lock", *tag_flags, *path_flags, str(directory)])
    try:
        while not directory.is_mount():
            if process.wait_gone(_POLL_SECONDS):
                if process.outcome().status == 0:
                    break  # it is unmounted already
                raise process.failure(f"mounting the repository on {directory}", launcher.location)
        yield process
    finally:
        process.end(0)
        # restic cannot unmount while a file is open, so detach the mount lazily (-z)
        with contextlib.suppress(OSError, subprocess.SubprocessError):
            if os.path.ismount(directory):
                subprocess.run(
                    [fusermount, "-u", "-z", str(directory)], check=False, timeout=_UNMOUNT_SECONDS
                )
