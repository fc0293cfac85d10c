"""The keys of a repository, each of them opened by a password, and the places that store a password."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol


@dataclass(frozen=True, slots=True)
class Key:
    """A key of the repository, created by `user` on `host`.

    `current` marks the key that opened the repository just now.
    """

    id: str
    created: datetime
    user: str
    host: str
    current: bool

    @property
    def short_id(self) -> str:
        """The first eight characters of the id, as restic prints it."""
        return self.id[:8]


class KeyRing(Protocol):
    """All keys of one repository. In each method, `password` is a password that opens the repository."""

    def list(self, password: str) -> list[Key]:
        """Return all keys of the repository. Raises WrongPassword."""

    def add(self, password: str, new: str) -> None:
        """Add a key for the password `new`."""

    def remove(self, password: str, key: Key) -> None:
        """Remove a key. It must not be the one that `password` opens."""


class PasswordPlace(Protocol):
    """Where a password is stored, together with its successor and the passwords that were replaced.

    The process can be killed after any of these methods; the next run calls them again.
    """

    @property
    def name(self) -> str:
        """The name of the place, for messages."""

    def read(self) -> str:
        """Return the current password, read again on every call."""

    def following(self) -> str:
        """Return the password that will replace the current password.

        The first call creates and stores it; later calls return the same password.
        """

    def replace(self, key: Key) -> None:
        """Make the next password the current password, in one step.

        The old password, which opened `key`, stays stored, because it may also open other repositories.
        """

    def replaced(self) -> Collection[str]:
        """Return the short ids of the keys whose passwords were replaced here."""
