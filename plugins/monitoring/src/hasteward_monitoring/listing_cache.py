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
from stat import S_ISREG
from typing import TYPE_CHECKING, NamedTuple

from hasteward import __version__
from hasteward.adapters.files import try_write
from hasteward.adapters.location import local_path
from hasteward.adapters.xdg import xdg_path
from hasteward.app.traits import WarningRepository
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.ports.optional import provides
from hasteward.ports.request import PasswordFile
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
    password: str
    listing: bytes


@dataclass(frozen=True, slots=True)
class Listing:
    """The id and the snapshots of a repository. `damage` says which snapshots could not be read, if any."""

    id: str
    snapshots: list[Snapshot]
    damage: str = ""


@cache
def _codec() -> TypeAdapter[Listing]:
    """Return the cache's codec. pydantic is imported late, so that restic can start before."""
    from pydantic import TypeAdapter

    return TypeAdapter(Listing)


class PendingListing:
    """The current snapshots of a repository. The cache stands in for files that have not changed.

    restic lists the others in the background, and the thread that has created this object must last until it
    is closed. The cache is never used in place of a repository that cannot be reached, or that the password
    does not open: restic tests the password, unless it is in the unchanged file that has passed that test.
    """

    def __init__(self, run: Execution, request: RepositoryRequest) -> None:
        self.request = request
        self._files = files = _files_of(request.location)
        self._earlier: list[Snapshot] = []
        self._source: Listing | Repository
        self._password = _password_state(request)
        self._unopened: Listing | None = None
        if self._password and (cached := _load(request.location, files, password=self._password)):
            self._source = cached
            return
        if cached := _load(request.location, files):
            self._unopened = cached
            self._source = _start_opening(run, request)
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
        current = self._unopened
        if current is None or current.id != repository_id:
            current = self._list(source, repository_id)
        elif not self._password:
            return current  # the cache would stay as it is
        # A damaged listing is not cached, so that every command that lists the snapshots meets the damage.
        if self._files and not current.damage:
            _store(self.request.location, self._files, current, self._password)
        return current

    def _list(self, repository: Repository, repository_id: str) -> Listing:
        warnings: dict[str, str] = {}
        if provides(repository, WarningRepository):
            repository.on_warning(warnings.__setitem__)
        # restic may have listed more than was `needed`.
        by_id = {snapshot.id: snapshot for snapshot in (*self._earlier, *repository.snapshots())}
        return Listing(repository_id, list(by_id.values()), warnings.get("repository.damaged", ""))

    def close(self) -> None:
        """End restic if it is still running."""
        if not isinstance(self._source, Listing):
            self._source.close()


def _start_opening(run: Execution, request: RepositoryRequest) -> Repository:
    password = run.secret(request.password, request.access)
    # `run.repository` would keep the repository open until the run ends.
    repository = run.world.repository(request, password)
    repository.prefetch("open")
    return repository


def _start_listing(run: Execution, request: RepositoryRequest) -> Repository:
    repository = _start_opening(run, request)
    repository.prefetch("snapshots")
    return repository


def _password_state(request: RepositoryRequest) -> str:
    """Return a word that changes with the password's file, and tells nothing of it; "" for other sources."""
    if isinstance(request.password, PasswordFile):
        with suppress(OSError):
            state = Path(request.password.name).stat()
            if S_ISREG(state.st_mode):
                return f"{state.st_dev}-{state.st_ino}-{state.st_ctime_ns}"
    return ""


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


def _store(location: str, files: _Files, listing: Listing, password: str) -> None:
    """Cache a listing, under a title with the fingerprint of the `files` and the number of their snapshots.

    The number is 0 unless the listing has exactly these files. So one that restic has skipped is read again
    after the next change. The title ends with the `_password_state` that has opened the repository.
    """
    is_exact = {snapshot.id for snapshot in listing.snapshots} == {name for _, name, _ in files.snapshots}
    title = f"{files.fingerprint} {len(files.snapshots) if is_exact else 0} {password or '-'}\n"
    try_write(_cache_file(location), title.encode() + _codec().dump_json(listing, exclude_defaults=True))


def _read(location: str) -> _Cached | None:
    """Return the cache's content; None if it is missing or has no valid title."""
    file = _cache_file(location)
    if file is None:
        return None
    try:
        with file.open("rb") as cached:
            fingerprint, count, password = cached.readline().decode().split()
            return _Cached(fingerprint, int(count), password, cached.read())
    except OSError, ValueError:
        return None


def _load(location: str, files: _Files | None, *, password: str = "") -> Listing | None:
    """Return the cached listing; None if it is missing or invalid, or is of other files.

    If a `password` is given, as a `_password_state`, the listing must have been opened with that.
    """
    cached = _read(location) if files else None
    if files and cached and cached.fingerprint == files.fingerprint and password in {"", cached.password}:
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
