"""Keep the manifest of the last backup on this machine. That saves the next backup a start of restic."""

from __future__ import annotations

from contextlib import suppress

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError


class LastManifest:
    """Implements `ManifestCache` for the backups that the texts of `key` stand for."""

    def __init__(self, *key: str) -> None:
        self._file = StateFile("manifests", *key)

    def get(self, snapshot_id: str) -> bytes | None:
        """The manifest with this id, if it is the one that was kept."""
        document = self._file.read()
        return str(document.get("manifest")).encode() if document.get("id") == snapshot_id else None

    def put(self, snapshot_id: str, manifest: bytes) -> None:
        """Keep this manifest instead of the last. If that fails, the next backup is only slower."""
        with suppress(DependencyError):
            self._file.write({"id": snapshot_id, "manifest": manifest.decode()})
