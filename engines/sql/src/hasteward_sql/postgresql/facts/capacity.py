"""Parses the memory and disk usage of a container."""

from __future__ import annotations

from dataclasses import dataclass, field

#: the bytes of a mebibyte
MIB = 1024 * 1024
#: With less free memory, another member is dumped: an OOM kill of the container would stop its server.
LEAST_MEMORY = 128 * MIB
_LIMIT_FROM = 256 * MIB
#: device, size, used and available
_COLUMNS_BEFORE_PERCENT = 4


def parse_memory(text: str) -> int | None:
    """Return a container's free memory in bytes, or None if it has no limit or `text` cannot be parsed.

    `text` holds ``memory.max``, ``memory.current`` and one line of ``memory.stat``::

        1073741824
        524288000
        inactive_file 104857600

    Inactive page cache is reclaimed under pressure and counts as free, as it does for the kubelet.
    """
    lines = [line.split() for line in text.splitlines() if line.split()]
    values = [line[0] for line in lines if len(line) == 1]
    cached = next((line[1] for line in lines if line[0] == "inactive_file" and len(line) > 1), "0")
    match values:
        case [limit, used] if limit.isdigit() and used.isdigit() and cached.isdigit():
            working_set = max(0, int(used) - int(cached))
            return max(0, int(limit) - working_set)
        case _:
            return None


def producer_limit(free: int | None) -> int:
    """Return the address space limit for pg_dump, which is half of the `free` memory.

    pg_dump shares the server's container, where an OOM kill would stop the server. Returns 0, for no limit,
    if the free memory is unknown or below 256 MiB.
    """
    return free // 2 if free is not None and free >= _LIMIT_FROM else 0


@dataclass(frozen=True, slots=True)
class Volume:
    """One file system from ``df -Pk``, in bytes."""

    device: str
    free: int
    mount: str
    total: int = field(default=0, compare=False)


def parse_df(text: str) -> tuple[Volume, ...]:
    """Parse the output of ``df -Pk``. Raises ValueError if it is malformed or lists no file system."""
    volumes = tuple(_parse_df_line(line) for line in text.splitlines()[1:])
    if not volumes:
        raise ValueError("df listed no file system")
    return volumes


def _parse_df_line(line: str) -> Volume:
    """Parse a line such as ``/dev/sda1 1000 400 600 40% /data``.

    The device and the mount point may contain spaces, so the columns are counted from the percentage.
    """
    words = line.split()
    for position in range(_COLUMNS_BEFORE_PERCENT, len(words)):
        if words[position].endswith("%"):
            *device, size, _used, available = words[:position]
            if not available.lstrip("-").isdigit():
                break
            mount = " ".join(words[position + 1 :])
            return Volume(" ".join(device), int(available) * 1024, mount, int(size) * 1024)
    raise ValueError(f"df answered {line!r}")
