"""Replace a stored password: in a file, or in a key of a Secret."""

from __future__ import annotations

import base64
import contextlib
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from hasteward.adapters.files import atomic_file, publish
from hasteward.adapters.restic.password import from_file, from_secret, secret_reference
from hasteward.domain.errors import InvalidInput, Refused, RunFailed
from hasteward.ports.keys import Key
from hasteward.ports.kubernetes import SECRETS, Kubernetes

_FOLLOWING = ".next"
_REPLACED = ".old-"


def new_password() -> str:
    """A random password with 256 bits, which can be typed."""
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

    def _beside(self, suffix: str) -> Path:
        return self._path.with_name(self._path.name + suffix)

    def read(self) -> str:
        """The password, read like every command reads it."""
        return from_file(str(self._path), self.name).strip()

    def following(self) -> str:
        """The next password. Its file has the same owner and mode."""
        file = self._beside(_FOLLOWING)
        if not file.exists():
            self._write(file, new_password())
        return from_file(str(file), self.name).strip()

    def replace(self, key: Key) -> None:
        """Replace the file by a rename, which is atomic."""
        self._write(self._beside(_REPLACED + key.short_id), self.read())
        with self._told():
            publish(self._beside(_FOLLOWING), self._path)

    def replaced(self) -> set[str]:
        """Taken from the names of the files."""
        start = self._path.name + _REPLACED
        with self._told():
            names = [one.name for one in self._path.parent.iterdir()]
        return {name.removeprefix(start) for name in names if name.startswith(start)}

    def create(self) -> None:
        """Create the file with a first password."""
        self._write(self._path, new_password())

    def _write(self, file: Path, password: str) -> None:
        """Write the file completely or not at all."""
        with self._told(), atomic_file(file, like=self._path if self._path.exists() else None) as stream:
            stream.write(f"{password}\n".encode())

    @contextlib.contextmanager
    def _told(self) -> Iterator[None]:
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
        self._kubernetes = kubernetes
        self._reference, self._place = reference, place
        self._namespace, self._object, self._key = secret_reference(reference, place)
        self.name = f"the Secret {self._namespace}/{self._object}"
        self._require_ours()

    def _get(self) -> dict[str, Any]:
        return self._kubernetes.get(SECRETS, self._namespace, self._object)

    def _require_ours(self) -> None:
        """Refuse a Secret that is immutable, or that has an owner, which would restore the old password."""
        found = self._get()
        owners = [one.get("kind", "") for one in found["metadata"].get("ownerReferences") or ()]
        if owners or found.get("immutable"):
            why = f"is made by its {owners[0]}" if owners else "is immutable"
            raise Refused(
                f"{self.name} {why}, so its password cannot be replaced here",
                hint="add a key, change the password where it comes from, then remove the old key",
                code="key.owned_secret",
            )

    def read(self) -> str:
        """The password, read like every command reads it."""
        return from_secret(self._kubernetes, self._reference, self._place).strip()

    def following(self) -> str:
        """The next password. It is stored in the Secret before it opens the repository."""
        name = self._key + _FOLLOWING

        def keep(data: dict[str, str]) -> None:
            data.setdefault(name, base64.b64encode(new_password().encode()).decode())

        return base64.b64decode(self._update(keep)[name]).decode().strip()

    def replace(self, key: Key) -> None:
        """Replace the password in a single update."""

        def swap(data: dict[str, str]) -> None:
            data[f"{self._key}{_REPLACED}{key.short_id}"] = data[self._key]
            data[self._key] = data.pop(self._key + _FOLLOWING)

        self._update(swap)

    def replaced(self) -> set[str]:
        """Taken from the names of the keys."""
        start = self._key + _REPLACED
        return {name.removeprefix(start) for name in self._get().get("data") or {} if name.startswith(start)}

    def _update(self, change: Callable[[dict[str, str]], None]) -> dict[str, str]:
        found = self._get()
        data = dict(found.get("data") or {})
        change(data)
        if data != found.get("data"):
            self._kubernetes.replace(SECRETS, self._namespace, self._object, {**found, "data": data})
        return data
