"""Read a file that a user has named for a secret or for settings."""

from __future__ import annotations

import errno
from pathlib import Path

_LARGEST = 1024 * 1024


def read_small(path: Path) -> bytes:
    """Return the content of a small local file, such as a password file.

    Raises OSError if the file cannot be read, or is too large, like a dump or a device that was named by
    mistake.
    """
    with path.open("rb") as file:
        content = file.read(_LARGEST + 1)
    if len(content) > _LARGEST:
        raise OSError(errno.EFBIG, "it is larger than 1 MiB", str(path))
    return content
