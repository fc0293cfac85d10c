"""Keep the manifest of the last backup on this machine. That saves the next backup a start of restic."""

from __future__ import annotations

from contextlib import suppress

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError


class LastManifest:
    """A `ManifestCache` that holds one manifest in a state file. `key` identifies the series of backups."""

    def __init__(self, *key: str) -> None:
        self._file = StateFile("manifests", *key)

    def get(self, snapshot_id: str) -> bytes | None:
        """Return the cached manifest if it has this id, otherwise None."""
        document = self._file.read()
        return str(document.get("manifest")).encode() if document.get("id") == snapshot_id else None

    def put(self, snapshot_id: str, manifest: bytes) -> None:
        """Replace the cached manifest. A failure is ignored, because it only slows the next backup down."""
        with suppress(DependencyError):
            self._file.write({"id": snapshot_id, "manifest": manifest.decode()})
