"""List the snapshots of a repository with as few runs of restic as possible.

Each run derives the key from the password, which is made to take half a second of a core. So the last listing
is kept in the user's cache. It holds the names, times and sizes of snapshots, and no secret.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, cached_property
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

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

#: Fewer snapshots are quicker to list whole, because a listing of some needs a second restic for the id.
MANY = 1000
_SNAPSHOT_ID = re.compile(r"[0-9a-f]{64}")

#: the time of a file's last change, its name and its size
type _FileState = tuple[int, str, int]


@dataclass(frozen=True)
class _Files:
    """The metadata of a local repository's files, oldest first. `keys` include its config."""

    keys: list[_FileState]
    snapshots: list[_FileState]

    @cached_property
    def fingerprint(self) -> str:
        """The hash that shows whether a cached listing is of these files."""
        return hashlib.sha256(repr((__version__, self.keys, self.snapshots)).encode()).hexdigest()

    def without_newest(self, count: int) -> _Files:
        """Return the files as they were before the last `count` snapshots were added."""
        return _Files(self.keys, self.snapshots[:-count])


class _Cached(NamedTuple):
    """A cache file; see `_store`."""

    fingerprint: str
    snapshots: int
    listing: bytes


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


class PendingListing:
    """The current snapshots of a repository. The cache stands in for files that have not changed.

    restic lists the others in the background, and the thread that has created this object must last until it
    is closed. The cache is never used in place of a repository that cannot be reached.
    """

    def __init__(self, run: Execution, request: RepositoryRequest) -> None:
        self.request = request
        self._files = files = _files_of(request.location)
        self._earlier: list[Snapshot] = []
        self._source: Listing | Repository
        if cached := _load(request.location, files):
            self._source = cached
            return
        if files and (added := _added_snapshots(request.location, files)):
            self._source = _start_listing(run, replace(request, needed=added))
            if earlier := _load(request.location, files.without_newest(len(added))):
                self._earlier = earlier.snapshots
                return
            self.close()
        self._source = _start_listing(run, request)

    def result(self) -> Listing:
        """Wait for the listing. Raises as a `Repository` does."""
        source = self._source
        if isinstance(source, Listing):
            return source
        repository_id = source.open().id
        # restic may have listed more than was `needed`.
        by_id = {snapshot.id: snapshot for snapshot in (*self._earlier, *source.snapshots())}
        current = Listing(repository_id, list(by_id.values()))
        if self._files:
            _store(self.request.location, self._files, current)
        return current

    def close(self) -> None:
        """End restic if it is still running."""
        if not isinstance(self._source, Listing):
            self._source.close()


def _start_listing(run: Execution, request: RepositoryRequest) -> Repository:
    password = run.secret(request.password, request.access)
    # `run.repository` would keep the repository open until the run ends.
    repository = run.world.repository(request, password)
    repository.prefetch("snapshots")
    repository.prefetch("open")
    return repository


def opened_listing(repository: Repository, location: str) -> list[Snapshot]:
    """Open a repository and return its snapshots, from the cache if a current one is there.

    So the commands behind a page of the console share one listing. Each still proves the password and the id.
    """
    cached = _load(location, _files_of(location))
    if not cached:
        repository.prefetch("snapshots")
    info = repository.open()
    return cached.snapshots if cached and cached.id == info.id else repository.snapshots()


def _files_of(location: str) -> _Files | None:
    """Return None unless the repository is a readable local directory; the cache is then not used."""
    folder = local_path(location)
    if folder is None:
        return None
    try:
        keys = _states_of([folder / "config", *os.scandir(folder / "keys")])
        return _Files(keys, _states_of(os.scandir(folder / "snapshots")))
    except OSError:
        return None


def _states_of(files: Iterable[Path | os.DirEntry[str]]) -> list[_FileState]:
    """Return the states, oldest first. A Path for each snapshot would cost more than its stat."""
    stats = ((file.name, file.stat()) for file in files)
    return sorted((stat.st_ctime_ns, name, stat.st_size) for name, stat in stats)


def _cache_file(location: str) -> Path | None:
    """Return the file that caches the repository's listing, or None if the user has no cache directory."""
    name = hashlib.sha256(os.fsencode(location_key(location))).hexdigest()
    return xdg_path(os.environ, "CACHE", f"hasteward/listings/{name}.json")


def _store(location: str, files: _Files, listing: Listing) -> None:
    """Cache a listing, under a title with the fingerprint of the `files` and the number of their snapshots.

    The number is 0 unless the listing has exactly these files. So one that restic has skipped is read again
    after the next change.
    """
    is_exact = {snapshot.id for snapshot in listing.snapshots} == {name for _, name, _ in files.snapshots}
    title = f"{files.fingerprint} {len(files.snapshots) if is_exact else 0}\n"
    try_write(_cache_file(location), title.encode() + _codec().dump_json(listing, exclude_defaults=True))


def _read(location: str) -> _Cached | None:
    """Return the cache's content; None if it is missing or has no valid title."""
    file = _cache_file(location)
    if file is None:
        return None
    try:
        with file.open("rb") as cached:
            fingerprint, count = cached.readline().decode().split()
            return _Cached(fingerprint, int(count), cached.read())
    except OSError, ValueError:
        return None


def _load(location: str, files: _Files | None) -> Listing | None:
    """Return the cached listing; None if it is missing or invalid, or is of other files."""
    if files and (cached := _read(location)) and cached.fingerprint == files.fingerprint:
        with suppress(ValueError):
            return _codec().validate_json(cached.listing)
    return None


def _added_snapshots(location: str, files: _Files) -> tuple[str, ...]:
    """Return the ids of the few snapshots that a long cached listing lacks, if nothing else has changed."""
    cached = _read(location)
    if cached is None:
        return ()
    added = tuple(name for _, name, _ in files.snapshots[cached.snapshots :])
    is_worthwhile = 0 < len(added) <= MANY < cached.snapshots and all(map(_SNAPSHOT_ID.fullmatch, added))
    return (
        added if is_worthwhile and files.without_newest(len(added)).fingerprint == cached.fingerprint else ()
    )
