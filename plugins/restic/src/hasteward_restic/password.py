"""The repository's password, which restic gets by file descriptor."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from hasteward.adapters.passwords import no_password_error

#: fits into every pipe without a reader
_MAX_BYTES = 4096


class Password:
    """A repository password. `obtain` returns it; `source` says where it comes from, for messages.

    Restic uses RESTIC_PASSWORD unchanged (`exact`), but strips spaces from the content of a file or the
    output of a command. If there are spaces around a password and the repository rejects it, the other
    variant is tried: the repository may have been created with a password from another kind of source, and an
    earlier release stripped all of them.
    """

    __slots__ = ("_exact", "_has_switched", "_obtain", "source")

    def __init__(
        self, obtain: Callable[[], str], source: str = "RESTIC_PASSWORD", *, exact: bool = False
    ) -> None:
        """`obtain` returns the password. With `exact`, spaces around it count as part of it."""
        self._obtain = obtain
        self._exact = exact
        self._has_switched = False
        self.source = source

    def __repr__(self) -> str:
        return f"Password(source={self.source!r})"

    def reveal(self) -> str:
        """Return the plain password, only for passing it to restic and for redaction.

        Raises InvalidInput if it is empty or too long.
        """
        given = self._obtain().strip("\r\n")
        value = given if self._exact else given.strip()
        if not value.strip():
            raise no_password_error(f"the repository password from {self.source} is empty")
        if len(encoded(value)) >= _MAX_BYTES:
            raise no_password_error(
                f"the repository password from {self.source} is longer than {_MAX_BYTES} bytes"
            )
        return value

    def has_outer_spaces(self) -> bool:
        """Return whether there are two variants of the password, with and without spaces around it."""
        given = self._obtain().strip("\r\n")
        return given != given.strip()

    def refused(self, value: str) -> bool:
        """Record that the repository has rejected `value`, and return whether there is a variant to try.

        The first rejection switches between keeping and stripping the spaces around the password, because the
        repository may have been created with either form.
        """
        if self.reveal() == value and not self._has_switched:
            self._has_switched = True
            self._exact = not self._exact
        return self.reveal() != value


def encoded(value: str) -> bytes:
    """Return the bytes of a password, even if its variable was not valid UTF-8."""
    return value.encode("utf-8", "surrogateescape")


@contextmanager
def password_descriptor(value: str) -> Iterator[int]:
    """Yield the reading end of a pipe that contains the password.

    The pipe is empty once restic has read it, so programs that restic starts cannot read the password.
    """
    reader, writer = os.pipe()
    try:
        try:
            os.write(writer, encoded(value) + b"\n")
        finally:
            os.close(writer)
        yield reader
    finally:
        os.close(reader)
