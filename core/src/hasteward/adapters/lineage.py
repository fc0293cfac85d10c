"""Record on this machine which cluster was restored from which."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.files import read_json, try_write
from hasteward.adapters.restic.known import default_state_file
from hasteward.domain.identity import from_tag, to_tag


class StoredLineage:
    """Implements `hasteward.ports.lineage.Lineage` with a small JSON file. Without a file, nothing is
    recorded.
    """

    def __init__(self, file: Path | None) -> None:
        self._file = file

    def origin(self, cluster: Mapping[str, str]) -> dict[str, str]:
        """The recorded origin, or nothing."""
        return from_tag(str(read_json(self._file).get(to_tag(cluster), "")))

    def remember(self, cluster: Mapping[str, str], origin: Mapping[str, str]) -> None:
        """Replace the file atomically. A failure to write is ignored."""
        if cluster:
            known = read_json(self._file) | {to_tag(cluster): to_tag(origin)}
            try_write(self._file, json.dumps(known, indent=1, sort_keys=True).encode())


def default_lineage() -> StoredLineage:
    """The lineage in this user's state directory."""
    state = default_state_file(os.environ)
    return StoredLineage(state and state.with_name("restored.json"))
