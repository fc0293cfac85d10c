"""The folder of this machine in which repairs on hosts keep their journals."""

from __future__ import annotations

import fcntl
from collections.abc import Collection
from pathlib import Path
from typing import Protocol

from hasteward.adapters.files import atomic_file, sync
from hasteward.adapters.folders import is_writable_or_creatable
from hasteward.domain.errors import DependencyError
from hasteward.ports.site import JournalConflict


class JournalFiles(Protocol):
    """Files by name. Each method raises DependencyError if the folder fails."""

    def path(self, name: str) -> str:
        """Return the file's path, for messages."""

    def require_writable(self) -> None:
        """Raise DependencyError if no file could be written. Creates nothing."""

    def read(self, name: str) -> bytes | None:
        """Return the file's content, or None if there is no such file."""

    def write(self, name: str, content: bytes, *, expected: Collection[bytes | None]) -> None:
        """Write the file in one step. Raises JournalConflict unless `read` would return one of `expected`."""

    def remove(self, name: str) -> None:
        """Delete the file, if it exists."""


class HostWithJournalFiles(Protocol):
    """A `Host` that keeps journals itself, as a fake does, so that tests leave the home alone. Optional."""

    @property
    def journal_files(self) -> JournalFiles:
        """The files."""


class JournalFolder:
    """Implements `JournalFiles` in `folder`, which is None for a user without a home.

    Unlike a lock, a journal never falls back to a temporary folder: a reboot would empty that, and nobody
    would know that the cluster is half repaired.
    """

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder

    def path(self, name: str) -> str:
        """Return the file's path."""
        return str(self._folder / name) if self._folder else name

    def require_writable(self) -> None:
        """Raise DependencyError if the folder can be neither written nor created."""
        self._writable_folder()

    def read(self, name: str) -> bytes | None:
        """Return the file's content, or None if it does not exist."""
        if self._folder is None:
            return None
        try:
            return (self._folder / name).read_bytes()
        except FileNotFoundError, NotADirectoryError:
            return None
        except OSError as error:
            raise DependencyError(
                f"cannot tell whether a repair is unfinished: {self.path(name)}: {error.strerror}",
                hint="make that file and its folder readable for this user",
                code="journal.inaccessible",
            ) from error

    def write(self, name: str, content: bytes, *, expected: Collection[bytes | None]) -> None:
        """Compare and replace the file under the folder's lock. It is synced, and only we can read it."""
        folder = self._writable_folder()
        try:
            _create_durably(folder)
            with (folder / ".lock").open("ab") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                if self.read(name) not in expected:
                    raise JournalConflict
                with atomic_file(folder / name) as file:
                    file.write(content)
        except OSError as error:
            raise _unwritable(folder, str(error.strerror)) from error

    def remove(self, name: str) -> None:
        """Delete the file, so that it does not return after a crash."""
        if self.read(name) is None:
            return
        folder = self._writable_folder()
        try:
            with (folder / ".lock").open("ab") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                (folder / name).unlink(missing_ok=True)
                sync(folder)
        except OSError as error:
            raise _unwritable(folder, str(error.strerror)) from error

    def _writable_folder(self) -> Path:
        if self._folder is None:
            raise DependencyError(
                "there is no folder for the journal of a repair",
                hint="set HOME or XDG_STATE_HOME",
                code="state.unwritable",
            )
        if not is_writable_or_creatable(self._folder):
            raise _unwritable(self._folder, "it is no writable folder")
        return self._folder


def _create_durably(folder: Path) -> None:
    """Create the folder and its missing parents. A crash could otherwise lose them, with the journal."""
    if not folder.is_dir():
        _create_durably(folder.parent)
        folder.mkdir(mode=0o700, exist_ok=True)
        sync(folder.parent)


def _unwritable(folder: Path, reason: str) -> DependencyError:
    return DependencyError(
        f"cannot write the journal of a repair to {folder}: {reason}",
        hint="make that folder writable, with free space; before a repair has begun, XDG_STATE_HOME may name"
        " another persistent one",
        code="state.unwritable",
    )
