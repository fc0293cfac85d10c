"""List the snapshots of a repository with as few runs of restic as possible.

Each run derives the key from the password, which is made to take half a second of a core. So the last listing
is kept in the user's cache. It holds the names, times and sizes of snapshots, and no secret.
"""

from __future__ import annotations

import hashlib
import os
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import TypeAdapter

from hasteward import __version__
from hasteward.adapters.files import try_write
from hasteward.adapters.restic.known import place_of
from hasteward.adapters.restic.location import local_path
from hasteward.domain.snapshot import Snapshot
from hasteward.kit.xdg import xdg_path

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class Listing:
    """The id and the snapshots of a repository, and the `_fingerprint` that it had before they were read."""

    id: str
    snapshots: list[Snapshot]
    fingerprint: str


_LISTING = TypeAdapter(Listing)


def listing(run: Execution, request: RepositoryRequest) -> Listing:
    """The listing as it is now. The cache never stands in for a repository that cannot be reached."""
    file, fingerprint = _cache_file(request.location), _fingerprint(request.location)
    last = _load(file)
    if last and fingerprint and last.fingerprint == fingerprint:
        return last
    # not `run.repository`, which stays open until the run ends
    with closing(run.world.repository(request, run.secret(request.password, request.access))) as repository:
        repository.prefetch("snapshots")
        found = Listing(repository.open().id, repository.snapshots(), fingerprint)
    if file and found != last:
        try_write(file, _LISTING.dump_json(found, exclude_defaults=True))
    return found


def _fingerprint(location: str) -> str:
    """Changes with every file that a listing depends on; "" unless it is a directory that can be read."""
    if (folder := local_path(location)) is None:
        return ""
    try:
        files: list[Path | os.DirEntry[str]]  # a Path for each snapshot would cost more than its stat
        files = [folder / "config", *os.scandir(folder / "keys"), *os.scandir(folder / "snapshots")]
        marks = sorted((one.name, (found := one.stat()).st_size, found.st_ctime_ns) for one in files)
    except OSError:
        return ""
    return hashlib.sha256(repr((__version__, marks)).encode()).hexdigest()


def _cache_file(location: str) -> Path | None:
    name = hashlib.sha256(os.fsencode(place_of(location))).hexdigest()
    return xdg_path(os.environ, "CACHE", f"hasteward/listings/{name}.json")


def _load(file: Path | None) -> Listing | None:
    try:
        return _LISTING.validate_json(file.read_bytes()) if file else None
    except (OSError, ValueError):
        return None
