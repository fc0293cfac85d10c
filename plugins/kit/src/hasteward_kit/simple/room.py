"""How large the copy of a dump may get next to the database, without endangering the server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import PurePosixPath

from hasteward.ports.kubernetes import Json
from hasteward_kubernetes.domain.quota import parse_quantity

#: The server may write to the same disk, so a copy takes at most this part of it.
_SHARE_OF_DISK = 2
#: A database may use most of its memory, and is killed if a file in memory exceeds the rest.
_SHARE_OF_MEMORY = 10


def room_on_disk(free: int) -> int:
    """Return the bytes that a copy may take of a disk with `free` bytes."""
    return free // _SHARE_OF_DISK


def rooms_in_pod(pod: Json, container_name: str, directory: str) -> Iterator[int]:
    """Yield the bytes that each limit of the pod leaves for a copy in `directory`.

    ``df`` does not show these limits, and the kubelet evicts a pod that exceeds one.
    """
    container = next(entry for entry in pod["spec"]["containers"] if entry["name"] == container_name)
    limits = (container.get("resources") or {}).get("limits") or {}
    volume = _volume_at(pod, container, directory)
    if volume and "emptyDir" not in volume:
        return
    empty_dir = volume.get("emptyDir") or {}
    if "sizeLimit" in empty_dir:
        yield room_on_disk(int(parse_quantity(empty_dir["sizeLimit"])))
    if empty_dir.get("medium") == "Memory":
        if "memory" in limits:
            yield int(parse_quantity(limits["memory"])) // _SHARE_OF_MEMORY
    elif "ephemeral-storage" in limits:
        yield room_on_disk(int(parse_quantity(limits["ephemeral-storage"])))


def _volume_at(pod: Json, container: Json, directory: str) -> Json:
    """Return the volume that holds `directory`, or {} if that is in the container's own file system."""
    mounts = container.get("volumeMounts") or []
    above = [mount for mount in mounts if PurePosixPath(directory).is_relative_to(mount["mountPath"])]
    if not above:
        return {}
    nearest = max(above, key=lambda mount: len(mount["mountPath"]))
    volumes: list[Json] = pod["spec"]["volumes"]
    return next(volume for volume in volumes if volume["name"] == nearest["name"])
