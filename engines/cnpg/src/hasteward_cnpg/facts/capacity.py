"""Sizes and free space, with the helpers of `hasteward_sql`."""

from __future__ import annotations

import re
from collections.abc import Sequence

from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_sql.formatting import counted, human
from hasteward_sql.postgresql.facts.capacity import (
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
    "human",
    "nearly_full",
    "parse_df",
    "parse_memory",
    "parse_volume_facts",
    "producer_limit",
]


#: the blocks that are used, in a line of ``df -Pk``
_BLOCKS = re.compile(r"\s(\d+)\s+-?\d+\s+\d+%\s")
#: a tenth of a large volume is still plenty
_PLENTY = 1024 * MIB


def nearly_full(volume: VolumeFacts) -> bool:
    """Whether less than a tenth is free, and that is not plenty."""
    return volume.free < min(volume.size / 10, _PLENTY)


def _field(volumes: Sequence[Volume], place: int) -> str:
    """The field of the Cluster's spec that declares a volume. They are those of data, WAL and tablespaces."""
    data, volume = volumes[0], volumes[place]
    if (volume.device, volume.mount) == (data.device, data.mount):
        return "storage"
    return "walStorage" if place == 1 else f"tablespaces {volume.mount.rpartition('/')[2]}"


def declared(volumes: Sequence[Volume]) -> dict[str, int]:
    """Free bytes by the field of the Cluster's spec that declares the volume."""
    return {_field(volumes, place): volume.free for place, volume in enumerate(volumes)}


def parse_volume_facts(text: str) -> tuple[VolumeFacts, ...]:
    """Parse ``df -Pk`` of data, WAL and tablespaces, followed by ``@@`` and the fault of each.

    A volume that is the same as that of the data is left out. Raises ValueError as `parse_df` does.
    """
    table, *faults = text.split("@@")
    volumes = parse_df(table)
    found: dict[str, VolumeFacts] = {}
    for place, (volume, line) in enumerate(zip(volumes, table.splitlines()[1:], strict=True)):
        field = _field(volumes, place)
        used = _BLOCKS.search(line)
        size = volume.free + (int(used[1]) * 1024 if used else 0)
        fault = faults[place].strip() if place < len(faults) else ""
        if field not in found or fault:
            found[field] = VolumeFacts(field, size, volume.free, fault)
    return tuple(found.values())
