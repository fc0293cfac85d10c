"""Reach what the port `Repository` does not show of a restic repository."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol, cast

from hasteward.ports.optional import provides

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository
    from hasteward_restic.disk import Disk
    from hasteward_restic.process import Launcher


def launcher_of(repository: Repository) -> Launcher:
    """Open the repository, and return the launcher that runs restic commands on it."""
    repository.open()
    return cast("Launcher", cast("Any", repository).launcher)


class WithDisk(Protocol):
    """A repository that may be a directory of this machine."""

    @property
    def disk(self) -> Disk | None:
        """The directory of a local repository; None for a remote repository."""


def local_disk(repository: object) -> Disk | None:
    """Return the directory of a local repository, or None for any other."""
    return repository.disk if provides(repository, WithDisk) else None
