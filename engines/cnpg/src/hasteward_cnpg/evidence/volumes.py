"""The volumes of a running member, and writes that failed on them."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class VolumeFacts:
    """A volume, by the `field` of the Cluster's spec that declares it; `size` and `free` are bytes.

    `fault` says why the volume rejects writes regardless of free space; "" if no such fault is known.
    """

    field: str
    size: int
    free: int
    fault: str = ""


@dataclass(frozen=True, slots=True)
class FailedWrite:
    """The last write that the file system refused, from the server's log. `age` is in seconds."""

    line: str
    age: float
    #: whether the error was "No space left on device"
    for_space: bool
