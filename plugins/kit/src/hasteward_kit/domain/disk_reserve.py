"""The space that a job leaves free on a disk that a live server uses."""

from __future__ import annotations

_MOST_BYTES = 2 * 1024**3


def reserve_of(total: int) -> int:
    """Return the bytes that must stay free for a live server, on a file system of `total` bytes."""
    return min(total // 10, _MOST_BYTES)
