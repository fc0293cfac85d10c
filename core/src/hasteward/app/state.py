"""What hasteward remembers on this machine, below ``XDG_STATE_HOME/hasteward``."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hasteward.adapters.restic.known import default_state_file
from hasteward.app.document import dumps
from hasteward.domain.errors import DependencyError


def state_folder(name: str) -> Path | None:
    """The folder for one kind of state, which may not exist yet; None without a home."""
    file = default_state_file(os.environ)
    return file and file.with_name(name)


def unwritable(folder: Path, error: OSError) -> DependencyError:
    """The error for a state folder that cannot be written."""
    return DependencyError(
        f"cannot write to {folder}: {error.strerror}",
        hint="set XDG_STATE_HOME to a folder that can be written, and is kept",
        code="state.unwritable",
    )


class StateFile:
    """A JSON document in the folder `kind`, found by the texts of `key`."""

    def __init__(self, kind: str, *key: str) -> None:
        self._folder = state_folder(kind)
        self._name = hashlib.sha256(json.dumps(key).encode()).hexdigest()[:32]

    def path(self) -> Path:
        """Its path, in a folder that exists. Raises DependencyError."""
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
        """Wait until nobody else is in this block. Raises DependencyError."""
        path = self.path().with_suffix(".lock")
        try:
            file = path.open("ab")
        except OSError as error:
            raise unwritable(path.parent, error) from error
        with file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def read(self) -> dict[str, Any]:
        """The document; empty if it is missing or damaged."""
        try:
            found = json.loads((self._folder / self._name).read_bytes()) if self._folder else {}
        except (OSError, ValueError):
            return {}
        return found if isinstance(found, dict) else {}

    def write(self, document: object) -> None:
        """Replace it atomically. Raises DependencyError."""
        path, name = self.path(), ""
        try:
            descriptor, name = tempfile.mkstemp(dir=path.parent, prefix=".")
            with os.fdopen(descriptor, "w", encoding="ascii") as file:
                file.write(dumps(document))
                file.flush()
                os.fsync(descriptor)
            Path(name).replace(path)
        except OSError as error:
            if name:
                Path(name).unlink(missing_ok=True)
            raise unwritable(path.parent, error) from error
