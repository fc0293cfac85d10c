"""Atomic writes and locks for local files. Neither a reader nor a crash finds a file half written."""

from __future__ import annotations

import contextlib
import errno
import json
import os
import secrets
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO

_DESCRIPTORS = Path("/proc/self/fd")


@contextlib.contextmanager
def atomic_file(path: Path, *, replace: bool = True, like: Path | None = None) -> Iterator[BinaryIO]:
    """Yield a file that appears at `path`, complete and synced, only if the block ends without an error.

    The file gets the owner and mode of `like`. Without `like`, only we can read it, since it may hold
    secrets. Raises OSError.
    """
    part = path.with_name(f".hasteward-{secrets.token_hex(8)}.part")
    unnamed = _open_unnamed_file(path.parent)
    descriptor = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600) if unnamed is None else unnamed
    try:
        with os.fdopen(descriptor, "wb") as file:
            if like is not None:
                model = like.stat()
                os.fchown(descriptor, model.st_uid, model.st_gid)
                os.fchmod(descriptor, stat.S_IMODE(model.st_mode))
            yield file
            file.flush()
            os.fsync(descriptor)
            if unnamed is not None:
                # Name the file through its symlink in /proc. `src_dir_fd` is only there to make Python
                # follow that symlink; its value is ignored for an absolute path.
                os.link(_DESCRIPTORS / str(unnamed), part, src_dir_fd=unnamed)
        publish(part, path, replace=replace)
    finally:
        part.unlink(missing_ok=True)


def _open_unnamed_file(directory: Path) -> int | None:
    """Open a file without a name, so that a kill leaves nothing behind. Return None if unsupported."""
    try:
        if not _DESCRIPTORS.is_dir():
            return None
        return os.open(directory, os.O_WRONLY | os.O_TMPFILE, 0o600)
    except OSError:
        return None


def publish(part: Path, path: Path, *, replace: bool = True) -> None:
    """Give the finished temporary file `part` its final name `path`, and sync the directory.

    Without `replace`, raise FileExistsError if `path` exists.
    """
    if replace:
        part.replace(path)
    else:
        try:
            # unlike a rename, a link never replaces what somebody else put there meanwhile
            os.link(part, path)
        except OSError:
            if os.path.lexists(path):
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(path)) from None
            part.rename(path)  # a file system without hard links
        else:
            part.unlink()
    sync(path.parent)


def sync(path: Path) -> None:
    """Write a file or a directory to disk, if its file system can."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
    finally:
        os.close(descriptor)


def read_json(path: Path | None) -> dict[str, Any]:
    """Return the JSON object in a file, or an empty dict if the file is missing or damaged."""
    try:
        document = json.loads(path.read_bytes()) if path else {}
    except OSError, ValueError, RecursionError:
        return {}
    return document if isinstance(document, dict) else {}


def try_write(path: Path | None, content: bytes) -> None:
    """Replace a non-essential file atomically, creating a private folder for it. Failures are ignored."""
    if path is not None:
        with contextlib.suppress(OSError):
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with atomic_file(path) as file:
                file.write(content)


def try_lock(file: BinaryIO | int, *, shared: bool = False) -> bool:
    """Lock an open file until it is closed. Return False, without waiting, if another lock conflicts."""
    import fcntl  # Windows has none, and needs this module to print an error

    try:
        fcntl.flock(file, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
