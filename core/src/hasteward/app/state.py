"""What hasteward remembers on this machine, below ``XDG_STATE_HOME/hasteward``."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hasteward.adapters.files import atomic_file, read_json
from hasteward.adapters.xdg import xdg_path
from hasteward.app.output.document import dumps
from hasteward.domain.errors import DependencyError


def state_folder(name: str) -> Path | None:
    """Return the folder for one kind of state, which may not exist yet; None without a home directory."""
    return xdg_path(os.environ, "STATE", f"hasteward/{name}")


def unwritable(folder: Path, error: OSError) -> DependencyError:
    """Return the error for a state folder that cannot be written."""
    return DependencyError(
        f"cannot write to {folder}: {error.strerror}",
        hint="set XDG_STATE_HOME to a writable, persistent directory",
        code="state.unwritable",
    )


class StateFile:
    """A JSON document in the state folder `kind`. Its file name is a hash of `key`."""

    def __init__(self, kind: str, *key: str) -> None:
        self._folder = state_folder(kind)
        self._name = hashlib.sha256(json.dumps(key).encode()).hexdigest()[:32]

    def path(self) -> Path:
        """Return the file's path, and create its folder if necessary. Raises DependencyError."""
        if self._folder is None:
            raise DependencyError(
                "there is no folder for hasteward's state",
                hint="set HOME or XDG_STATE_HOME",
                code="state.unwritable",
            )
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise unwritable(self._folder, error) from error
        return self._folder / self._name

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Hold an exclusive lock on the document, waiting for it if necessary. Raises DependencyError."""
        path = self.path().with_suffix(".lock")
        try:
            file = path.open("ab")
        except OSError as error:
            raise unwritable(path.parent, error) from error
        with file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def read(self) -> dict[str, Any]:
        """Return the document; empty if it is missing or damaged."""
        return read_json(self._folder / self._name if self._folder else None)

    def write(self, document: object) -> None:
        """Replace the document atomically. Raises DependencyError."""
        path = self.path()
        try:
            with atomic_file(path) as file:
                file.write(dumps(document).encode())
        except OSError as error:
            raise unwritable(path.parent, error) from error
