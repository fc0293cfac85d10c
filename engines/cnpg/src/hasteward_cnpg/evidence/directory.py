"""Readings of a data directory that say more than their base classes."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Absent, Reading, Unread


@dataclass(frozen=True, slots=True)
class Leftovers(Absent):
    """The data directory has no data, but the volume has files that a person may have put there.

    So the volume is never deleted. If the files are `inside` the directory, they are captured before a clone
    replaces it; a clone does not touch files beside it.
    """

    inside: bool


def has_nothing_to_capture(files: Reading[object]) -> bool:
    """Return whether a data directory is proven to have neither data nor a person's files."""
    return isinstance(files, Absent) and not (isinstance(files, Leftovers) and files.inside)


@dataclass(frozen=True, slots=True)
class NeedsDeepTriage(Unread):
    """A plain triage has not read the files, because only a helper pod can reach them."""


@dataclass(frozen=True, slots=True)
class InUse(Unread):
    """A server uses the files but does not answer, so that only a stop makes them readable."""


@dataclass(frozen=True, slots=True)
class Inaccessible(Unread):
    """The file system has refused to read some files, and will do so again until a person acts.

    Each of the `errors` names a file and the cause.
    """

    errors: tuple[str, ...]
