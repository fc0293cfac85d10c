"""Replace a stored password: in a file, or in a key of a Secret."""

from __future__ import annotations

import base64
import contextlib
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from hasteward.adapters.files import atomic_file, publish
from hasteward.adapters.passwords import from_file, from_secret, secret_reference
from hasteward.domain.errors import InvalidInput, Refused, RunFailed
from hasteward.ports.kubernetes import SECRETS, Kubernetes
from hasteward_commands.keys.port import Key

_NEXT_SUFFIX = ".next"
_OLD_SUFFIX = ".old-"


def new_password() -> str:
    """Return a random password of 256 bits that can be typed."""
    return secrets.token_urlsafe(32)


class PasswordInFile:
    """A password file. The next password is in ``FILE.next``, replaced ones are in ``FILE.old-KEY``."""

    def __init__(self, name: str) -> None:
        self.name = name
        path = Path(name).expanduser()
        # replace the target of a symbolic link, not the link
        self._path = path.resolve() if path.is_symlink() else path
        if self._path.exists() and not self._path.is_file():
            raise InvalidInput(
                f"{name} is not a regular file, so another password cannot be stored there",
                hint="add a key, change the password where it comes from, then remove the old key",
                code="key.no_place",
            )

    def _sibling(self, suffix: str) -> Path:
        return self._path.with_name(self._path.name + suffix)

    def read(self) -> str:
        """Return the current password, read as every command reads it."""
        return from_file(str(self._path), self.name).strip()

    def following(self) -> str:
        """Return the password that a rotation switches to, from ``FILE.next``.

        An interrupted rotation may have left that file. Otherwise it is created with a random password, and
        with the owner and mode of the password file.
        """
        file = self._sibling(_NEXT_SUFFIX)
        if not file.exists():
            self._write(file, new_password())
        return from_file(str(file), self.name).strip()

    def replace(self, key: Key) -> None:
        """Make ``FILE.next`` the password file, atomically.

        The old password is first saved as ``FILE.old-KEY``, named after the repository `key` that it opens.
        """
        self._write(self._sibling(_OLD_SUFFIX + key.short_id), self.read())
        with self._translate_os_errors():
            publish(self._sibling(_NEXT_SUFFIX), self._path)

    def replaced(self) -> set[str]:
        """Return the short ids of the keys whose passwords were replaced, from the files ``FILE.old-KEY``."""
        prefix = self._path.name + _OLD_SUFFIX
        with self._translate_os_errors():
            names = [file.name for file in self._path.parent.iterdir()]
        return {name.removeprefix(prefix) for name in names if name.startswith(prefix)}

    def create(self) -> None:
        """Create the file with a first password."""
        self._write(self._path, new_password())

    def _write(self, file: Path, password: str) -> None:
        """Write the file completely or not at all."""
        with (
            self._translate_os_errors(),
            atomic_file(file, like=self._path if self._path.exists() else None) as stream,
        ):
            stream.write(f"{password}\n".encode())

    @contextlib.contextmanager
    def _translate_os_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise RunFailed(
                f"no password can be written to {self.name}: {error.strerror}",
                hint="nothing was removed: the password that is there opens the repository",
                code="key.not_written",
            ) from error


class PasswordInSecret:
    """A key of a Secret. The next password is in ``KEY.next``, replaced ones are in ``KEY.old-ID``.

    Each step is a single update, which fails if the Secret was changed in the meantime.
    """

    def __init__(self, kubernetes: Kubernetes, reference: str, place: str) -> None:
        """Use the Secret entry `reference` (``NAMESPACE/NAME/KEY``); refuse if it cannot be replaced.

        `place` names the setting that gave the reference, for error messages.
        """
        self._kubernetes = kubernetes
        self._reference = reference
        self._place = place
        self._namespace, self._secret_name, self._key = secret_reference(reference, place)
        self.name = f"the Secret {self._namespace}/{self._secret_name}"
        self._require_replaceable()

    def _get_secret(self) -> dict[str, Any]:
        return self._kubernetes.get(SECRETS, self._namespace, self._secret_name)

    def _require_replaceable(self) -> None:
        """Refuse a Secret that is immutable, or that has an owner, which would restore the old password."""
        secret = self._get_secret()
        owners = [owner.get("kind", "") for owner in secret["metadata"].get("ownerReferences") or ()]
        if owners or secret.get("immutable"):
            why = f"is made by its {owners[0]}" if owners else "is immutable"
            raise Refused(
                f"{self.name} {why}, so its password cannot be replaced here",
                hint="add a key, change the password where it comes from, then remove the old key",
                code="key.owned_secret",
            )

    def read(self) -> str:
        """Return the current password, read as every command reads it."""
        return from_secret(self._kubernetes, self._reference, self._place).strip()

    def following(self) -> str:
        """Return the password that a rotation switches to, from the Secret's entry ``KEY.next``.

        An interrupted rotation may have left that entry; otherwise a random password is stored there. That
        happens before a repository key is added for it, so that the password cannot be lost.
        """
        name = self._key + _NEXT_SUFFIX

        def keep(data: dict[str, str]) -> None:
            data.setdefault(name, base64.b64encode(new_password().encode()).decode())

        return base64.b64decode(self._update(keep)[name]).decode().strip()

    def replace(self, key: Key) -> None:
        """Make the entry ``KEY.next`` the current password, in a single update of the Secret.

        The old password is kept as ``KEY.old-ID``, with the id of the repository `key` that it opens.
        """

        def swap(data: dict[str, str]) -> None:
            data[f"{self._key}{_OLD_SUFFIX}{key.short_id}"] = data[self._key]
            data[self._key] = data.pop(self._key + _NEXT_SUFFIX)

        self._update(swap)

    def replaced(self) -> set[str]:
        """Return the short ids of the keys whose passwords were replaced, from the entries ``KEY.old-ID``."""
        prefix = self._key + _OLD_SUFFIX
        return {
            name.removeprefix(prefix)
            for name in self._get_secret().get("data") or {}
            if name.startswith(prefix)
        }

    def _update(self, change: Callable[[dict[str, str]], None]) -> dict[str, str]:
        """Apply `change` to the Secret's data, write it if it differs, and return the new data.

        The write fails if somebody else has changed the Secret in the meantime.
        """
        secret = self._get_secret()
        data = dict(secret.get("data") or {})
        change(data)
        if data != secret.get("data"):
            self._kubernetes.replace(SECRETS, self._namespace, self._secret_name, {**secret, "data": data})
        return data
