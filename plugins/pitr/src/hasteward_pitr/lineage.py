"""Record on this machine which cluster was restored from which."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.files import read_json, try_write
from hasteward.domain.snapshots.identity import from_tag, to_tag
from hasteward_restic.known_repositories import default_state_file


class StoredLineage:
    """Implements `hasteward.ports.lineage.Lineage` with a small JSON file.

    If `file` is None, nothing is recorded.
    """

    def __init__(self, file: Path | None) -> None:
        self._file = file

    def origin(self, cluster: Mapping[str, str]) -> dict[str, str]:
        """Return the identity of the cluster that `cluster` was restored from; empty if none is recorded."""
        origins = read_json(self._file)
        origin_tag = origins.get(to_tag(cluster), "")
        return from_tag(str(origin_tag))

    def remember(self, cluster: Mapping[str, str], origin: Mapping[str, str]) -> None:
        """Record that `cluster` was restored from `origin`. The write is atomic, and a failure is ignored."""
        if cluster:
            origins = read_json(self._file) | {to_tag(cluster): to_tag(origin)}
            try_write(self._file, json.dumps(origins, indent=1, sort_keys=True).encode())


def default_lineage() -> StoredLineage:
    """Return the record of restores that is kept in this user's state directory."""
    state_file = default_state_file(os.environ)
    if state_file is None:
        return StoredLineage(None)
    return StoredLineage(state_file.with_name("restored.json"))
