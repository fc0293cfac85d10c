"""Read a repository's password from a file, a command or a Secret."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping, Sequence
from pathlib import Path

from hasteward.adapters.programs import run_program
from hasteward.adapters.small_file import read_small
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.text import NotText, text_of
from hasteward.ports.kubernetes import SECRETS, ApiNotFound, Kubernetes

#: enough for a user to touch a security key or type into a dialogue
COMMAND_SECONDS = 60.0


def no_password_error(message: str, hint: str = "") -> InvalidInput:
    """Return the error for a password that cannot be used."""
    return InvalidInput(message, hint=hint, code="repository.no_password")


def from_file(name: str, place: str) -> str:
    """Read a password file, only once, because it may be a pipe. `place` is where its name was given."""
    try:
        value = text_of(read_small(Path(name).expanduser())).strip("\r\n")
    except OSError as error:
        raise no_password_error(
            f"the password file {name} cannot be read: {error.strerror}", f"see {place}"
        ) from error
    except NotText as error:
        message = f"the password file {name} cannot be read: it is not text: {error}"
        raise no_password_error(message, "save it again and choose UTF-8") from None
    if not value.strip():
        raise no_password_error(f"the password file {name} is empty")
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
        raise no_password_error(f"{name} cannot be started: {error.strerror}", f"see {place}") from error
    if finished.status != 0:
        raise RunFailed(f"{name} {finished.ending}", hint=hint, code="repository.password_command")
    line = finished.output.partition(b"\n")[0]
    try:
        value = line.decode("utf-8").strip()
    except UnicodeDecodeError:
        raise no_password_error(f"{name} printed something that is not text", hint) from None
    if not value:
        raise no_password_error(f"{name} printed an empty first line", hint)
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
        raise no_password_error(
            f"the Secret {namespace}/{name} has no key {key!r}; it has: {keys}", f"see {place}"
        )
    try:
        value = text_of(base64.b64decode(str(data[key]), validate=True)).strip("\r\n")
    except binascii.Error, NotText:
        # not chained: these errors would quote the value
        raise no_password_error(
            f"key {key} of the Secret {namespace}/{name} is not text", f"see {place}"
        ) from None
    if not value.strip():
        raise no_password_error(f"key {key} of the Secret {namespace}/{name} is empty", f"see {place}")
    return value
