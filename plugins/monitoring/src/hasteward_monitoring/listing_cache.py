"""List the snapshots of a repository with as few runs of restic as possible.

Each run derives the key from the password, which is made to take half a second of a core. So the last listing
is kept in the user's cache. It holds the names, times and sizes of snapshots, and no secret.
"""

from __future__ import annotations

import hashlib
import os
from contextlib import closing
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward import __version__
from hasteward.adapters.files import try_write
from hasteward.adapters.location import local_path
from hasteward.adapters.xdg import xdg_path
from hasteward.domain.snapshots.listing import Snapshot
from hasteward_restic.known_repositories import location_key

if TYPE_CHECKING:
    from pydantic import TypeAdapter

    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class Listing:
    """The id and the snapshots of a repository."""

    id: str
    snapshots: list[Snapshot]


@cache
def _codec() -> TypeAdapter[Listing]:
    """Return the cache's codec. pydantic is imported late, so that restic can start before."""
    from pydantic import TypeAdapter

    return TypeAdapter(Listing)


def listing(run: Execution, request: RepositoryRequest) -> Listing:
    """Return the current snapshots of a repository, from the cache if its directory has not changed.

    The cache is never used in place of a repository that cannot be reached.
    """
    fingerprint = _fingerprint(request.location)
    if cached := _load(request.location, fingerprint):
        return cached
    password = run.secret(request.password, request.access)
    # `run.repository` would keep the repository open until the run ends.
    with closing(run.world.repository(request, password)) as repository:
        repository.prefetch("snapshots")
        current = Listing(repository.open().id, repository.snapshots())
    if fingerprint and (cache_file := _cache_file(request.location)):
        try_write(
            cache_file, f"{fingerprint}\n".encode() + _codec().dump_json(current, exclude_defaults=True)
        )
    return current


def opened_listing(repository: Repository, location: str) -> list[Snapshot]:
    """Open a repository and return its snapshots, from the cache if `listing` has left a current one.

    So the commands behind a page of the console share one listing. Each still proves the password and the id.
    """
    cached = _load(location, _fingerprint(location))
    if not cached:
        repository.prefetch("snapshots")
    info = repository.open()
    return cached.snapshots if cached and cached.id == info.id else repository.snapshots()


def _fingerprint(location: str) -> str:
    """Return a hash of the repository's file metadata, which shows whether a cached listing is still valid.

    Return "" unless the repository is a readable local directory; the cache is then not used.
    """
    folder = local_path(location)
    if folder is None:
        return ""
    file_states = []
    try:
        files: list[Path | os.DirEntry[str]]  # a Path for each snapshot would cost more than its stat
        files = [folder / "config", *os.scandir(folder / "keys"), *os.scandir(folder / "snapshots")]
        for file in files:
            stat = file.stat()
            file_states.append((file.name, stat.st_size, stat.st_ctime_ns))
    except OSError:
        return ""
    return hashlib.sha256(repr((__version__, sorted(file_states))).encode()).hexdigest()


def _cache_file(location: str) -> Path | None:
    """Return the file that caches the repository's listing, or None if the user has no cache directory."""
    name = hashlib.sha256(os.fsencode(location_key(location))).hexdigest()
    return xdg_path(os.environ, "CACHE", f"hasteward/listings/{name}.json")


def _load(location: str, fingerprint: str) -> Listing | None:
    """Return the cached listing; None if it is missing or invalid, or its title is another fingerprint."""
    file = _cache_file(location)
    if not (file and fingerprint):
        return None
    try:
        with file.open("rb") as cached:
            title = f"{fingerprint}\n".encode()
            return _codec().validate_json(cached.read()) if cached.read(len(title)) == title else None
    except OSError, ValueError:
        return None
