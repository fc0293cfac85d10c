"""Files that exist only in memory."""

from __future__ import annotations

import hashlib
import os

from hasteward.adapters.descriptors import memory_descriptor

_paths_by_digest: dict[str, str] = {}


def memory_file(data: bytes) -> str:
    """Return the path of an in-memory file with this content, for libraries that accept only paths.

    A key on disk would remain there if we are killed, and a container may have no writable directory.
    """
    digest = hashlib.sha256(data).hexdigest()
    if digest not in _paths_by_digest:
        descriptor = memory_descriptor("hasteward")
        os.write(descriptor, data)
        _paths_by_digest[digest] = f"/proc/self/fd/{descriptor}"
    return _paths_by_digest[digest]
