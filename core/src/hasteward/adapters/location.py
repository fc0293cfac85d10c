"""The location of a repository: its backend, its server, credentials in the URL, mounted volumes."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from hasteward.adapters.fstab import unmounted_volume
from hasteward.domain.errors import Refused
from hasteward.domain.suggestion import Flags, Suggestion
from hasteward.domain.text import without_passwords

_REMOTE = re.compile(r"(s3|sftp|rest|b2|azure|gs|swift|rclone):")
_MOUNTS = Path("/proc/self/mountinfo")
_MOUNT_POINT_FIELD = 4
_FOR_MOUNTS = ("/mnt", "/media")


def redact_location(text: str) -> str:
    """Return the text with the password in every ``user:password@`` hidden."""
    return without_passwords(text)


def command_for(location: str, named: Sequence[str], *words: str) -> Suggestion:
    """Return a hasteward command for this repository, to suggest in a hint.

    `words` are the subcommand and its options. `named` are the flags by which the user selected the
    repository. Without them the location is used, unless it contains a password.
    """
    return Suggestion(words[0], _repository_flags(location, named), Flags.of_words(words[1:]))


def restic_command(location: str, named: Sequence[str], *words: str) -> Suggestion:
    """Return the command that runs restic with `words` on this repository. See `command_for`."""
    return Suggestion("restic", _repository_flags(location, named), passed=words)


def _repository_flags(location: str, named: Sequence[str]) -> Flags:
    if not named and redact_location(location) == location:
        return Flags(backups_path=location)
    return Flags.of_words(named)


def backend_of(location: str) -> str:
    """Return the backend of a remote location, for example ``s3``, or "" for a directory."""
    match = _REMOTE.match(location)
    return match[1] if match else ""


def host_of(location: str) -> str:
    """Return the server (with port) that receives our credentials, or "" if the location names none."""
    if backend_of(location) not in {"s3", "rest"}:
        return ""
    host = re.sub(r"^\w+:(https?:)?(//)?([^/@]*@)?", "", location).partition("/")[0].lower()
    # the same account has a different host name for each region
    return "amazonaws.com" if host.endswith(".amazonaws.com") else host


def canonical(location: str) -> str:
    """Return a normalised location, so that different spellings of the same place compare equal."""
    path = local_path(location)
    return without_passwords(location).rstrip("/") if path is None else os.path.realpath(path)


def local_path(location: str) -> Path | None:
    """Return the directory of a local repository, or None for a remote repository."""
    if location.startswith("local:"):
        return Path(location.removeprefix("local:"))
    return None if _REMOTE.match(location) else Path(location)


def require_mount(location: str) -> None:
    """Refuse a local repository on the root file system.

    If the volume of a Pod is not mounted, the path is an empty directory of the container, and a repository
    in it would be lost with the container.
    """
    path = local_path(location)
    if path is None:
        return
    real = path.resolve()
    if _mount_point_of(real) == Path("/"):
        raise Refused(
            f"{path} is not on a mounted volume: everything written there would go to the root file system",
            hint="mount the volume for the repository, or omit --require-mount",
            code="repository.not_mounted",
        )


def absent_volume(location: str) -> str:
    """Return the path, at or above a local repository, whose volume is not mounted; else "".

    A volume is expected where fstab lists one, and below the usual folders for mount points.
    """
    path = local_path(location)
    if path is None:
        return ""
    real = path.resolve()
    is_bare = any(map(real.is_relative_to, _FOR_MOUNTS)) and _mount_point_of(real) == Path("/")
    return unmounted_volume(str(real)) or (str(real) if is_bare else "")


def is_mounted_here(location: str) -> bool:
    """Return whether the PVC that holds the repository at `location` appears to be mounted here.

    That is assumed if the path is a mount point or, in a pod, below a mount point other than the root.
    """
    real = Path(location).resolve()
    mount_point = _mount_point_of(real)
    if mount_point == real:
        return True
    return mount_point != Path("/") and "KUBERNETES_SERVICE_HOST" in os.environ


def _mount_point_of(real: Path) -> Path:
    """Return the deepest mount point at or above the resolved path `real`, which need not exist yet."""
    points = _mount_points()
    for candidate in (real, *real.parents):
        if candidate in points or (not points and os.path.ismount(candidate)):
            return candidate
    return Path("/")


def _mount_points() -> frozenset[Path]:
    """Return all mount points, including bind mounts within a file system, which `st_dev` would not show."""
    try:
        lines = _MOUNTS.read_text("utf-8", "surrogateescape").splitlines()
    except OSError:
        return frozenset()
    return frozenset(Path(_unescape(line.split()[_MOUNT_POINT_FIELD])) for line in lines)


def _unescape(field: str) -> str:
    r"""Decode the octal escapes in a field of mountinfo, such as ``\040`` for a space."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field)
