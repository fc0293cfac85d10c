"""Parses the sizes and free space of a member's volumes, and re-exports the helpers of `hasteward_sql`."""

from __future__ import annotations

import re
from collections.abc import Sequence

from hasteward import counted, rounded_size
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_sql.postgresql import (
    LEAST_MEMORY,
    MIB,
    Volume,
    parse_df,
    parse_memory,
    producer_limit,
)

__all__ = [
    "LEAST_MEMORY",
    "MIB",
    "Volume",
    "counted",
    "declared",
    "nearly_full",
    "parse_df",
    "parse_memory",
    "parse_volume_facts",
    "producer_limit",
    "rounded_size",
]


#: the blocks that are used, in a line of ``df -Pk``
_USED_BLOCKS = re.compile(r"\s(\d+)\s+-?\d+\s+\d+%\s")
#: a tenth of a large volume is still plenty
_PLENTY = 1024 * MIB


def nearly_full(volume: VolumeFacts) -> bool:
    """Return whether the volume's free space is below both a tenth of its size and 1 GiB."""
    return volume.free < min(volume.size / 10, _PLENTY)


def _spec_field(volumes: Sequence[Volume], index: int) -> str:
    """Return the field of the Cluster's spec that declares ``volumes[index]``.

    `volumes` are in the order data, WAL, tablespaces. A directory on the data volume counts as ``storage``.
    """
    data_volume = volumes[0]
    volume = volumes[index]
    if (volume.device, volume.mount) == (data_volume.device, data_volume.mount):
        return "storage"
    if index == 1:
        return "walStorage"
    tablespace = volume.mount.rpartition("/")[2]
    return f"tablespaces {tablespace}"


def declared(volumes: Sequence[Volume]) -> dict[str, int]:
    """Return each volume's free bytes, keyed by the field of the Cluster's spec that declares the volume."""
    return {_spec_field(volumes, index): volume.free for index, volume in enumerate(volumes)}


def parse_volume_facts(text: str) -> tuple[VolumeFacts, ...]:
    """Parse the size, free space and write fault of a member's volumes.

    `text` is ``df -Pk`` of the data, WAL and tablespace directories. For each directory, ``@@`` and its fault
    (empty if there is none) follow. Directories on the same volume give one entry, in which a fault wins.
    Raises ValueError as `parse_df` does.
    """
    table, *faults = text.split("@@")
    volumes = parse_df(table)
    by_field: dict[str, VolumeFacts] = {}
    for index, (volume, line) in enumerate(zip(volumes, table.splitlines()[1:], strict=True)):
        field = _spec_field(volumes, index)
        used = _USED_BLOCKS.search(line)
        used_bytes = int(used[1]) * 1024 if used else 0
        size = volume.free + used_bytes
        fault = faults[index].strip() if index < len(faults) else ""
        if field not in by_field or fault:
            by_field[field] = VolumeFacts(field, size, volume.free, fault)
    return tuple(by_field.values())
