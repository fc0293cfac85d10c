"""The size of snapshots in a repository."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hasteward.adapters.restic.process import Launcher


def stored_size(launcher: Launcher, tags: Sequence[str] = ()) -> int:
    """Return the bytes that the snapshots with these tags take in the repository. Shared data counts once."""
    tag_flags = ["--tag", ",".join(tags)] if tags else []
    command = ["stats", "--json", "--no-lock", "--mode", "raw-data", *tag_flags]
    output = launcher.run(command, doing="calculating the size of the snapshots")
    return int(json.loads(output)["total_size"])
