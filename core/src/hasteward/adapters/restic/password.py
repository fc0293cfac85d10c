"""Read the repository's password, and pass it to restic by file descriptor."""

from __future__ import annotations

import base64
import binascii
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from hasteward.adapters.programs import run_program
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.text import NotText, text_of
from hasteward.kit.small_file import read_small
from hasteward.ports.kubernetes import SECRETS, ApiNotFound, Kubernetes

#: fits into every pipe without a reader
_MAX_BYTES = 4096
#: enough for a user to touch a security key or type into a dialogue
COMMAND_SECONDS = 60.0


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
            raise _no_password_error(f"the repository password from {self.source} is empty")
        if len(encoded(value)) >= _MAX_BYTES:
            raise _no_password_error(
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


def _no_password_error(message: str, hint: str = "") -> InvalidInput:
    return InvalidInput(message, hint=hint, code="repository.no_password")


def from_file(name: str, place: str) -> str:
    """Read a password file, only once, because it may be a pipe. `place` is where its name was given."""
    try:
        value = text_of(read_small(Path(name).expanduser())).strip("\r\n")
    except OSError as error:
        raise _no_password_error(
            f"the password file {name} cannot be read: {error.strerror}", f"see {place}"
        ) from error
    except NotText as error:
        message = f"the password file {name} cannot be read: it is not text: {error}"
        raise _no_password_error(message, "save it again and choose UTF-8") from None
    if not value.strip():
        raise _no_password_error(f"the password file {name} is empty")
    return value


def from_command(
    argv: Sequence[str], place: str, environment: Mapping[str, str], *, seconds: float = COMMAND_SECONDS
) -> str:
    """Run a password command without a shell, and return the first line that it prints.

    Its output is never shown in an error. `place` is where the command was configured.
    """
    name = f"the password command {argv[0]!r}"
    hint = f"run it yourself to see what it says; it is given by {place}"
    try:
        finished = run_program(argv, environment, seconds=seconds)
    except OSError as error:
        raise _no_password_error(f"{name} cannot be started: {error.strerror}", f"see {place}") from error
    if finished.status != 0:
        raise RunFailed(f"{name} {finished.ending}", hint=hint, code="repository.password_command")
    line = finished.output.partition(b"\n")[0]
    try:
        value = line.decode("utf-8").strip()
    except UnicodeDecodeError:
        raise _no_password_error(f"{name} printed something that is not text", hint) from None
    if not value:
        raise _no_password_error(f"{name} printed an empty first line", hint)
    return value


def secret_reference(text: str, place: str) -> tuple[str, str, str]:
    """Split ``NAMESPACE/NAME/KEY`` into its parts. Raise InvalidInput, naming `place`, if it is malformed."""
    parts = tuple(text.split("/"))
    match parts:
        case (str(namespace), str(name), str(key)) if all(parts):
            return namespace, name, key
        case _:
            raise InvalidInput(f"{place}: {text!r} is not NAMESPACE/NAME/KEY", code="setting.invalid")


def from_secret(kubernetes: Kubernetes, text: str, place: str) -> str:
    """Read the password from the Kubernetes Secret that `text` names as ``NAMESPACE/NAME/KEY``.

    This needs only the permission to `get` this Secret. Raises InvalidInput and the Api* errors.
    """
    namespace, name, key = secret_reference(text, place)
    try:
        data = kubernetes.get(SECRETS, namespace, name).get("data") or {}
    except ApiNotFound:
        raise ApiNotFound(f"the Secret {namespace}/{name} does not exist", hint=f"see {place}") from None
    if key not in data:
        keys = ", ".join(sorted(data)) or "none"
        raise _no_password_error(
            f"the Secret {namespace}/{name} has no key {key!r}; it has: {keys}", f"see {place}"
        )
    try:
        value = text_of(base64.b64decode(str(data[key]), validate=True)).strip("\r\n")
    except binascii.Error, NotText:
        # not chained: these errors would quote the value
        raise _no_password_error(
            f"key {key} of the Secret {namespace}/{name} is not text", f"see {place}"
        ) from None
    if not value.strip():
        raise _no_password_error(f"key {key} of the Secret {namespace}/{name} is empty", f"see {place}")
    return value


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
