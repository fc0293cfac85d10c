"""The size of snapshots in a repository."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hasteward.adapters.restic.process import Launcher


def stored(launcher: Launcher, tags: Sequence[str] = ()) -> int:
    """The bytes that all snapshots with these tags need together. Data that they share counts once."""
    chosen = ["--tag", ",".join(tags)] if tags else []
    command = ["stats", "--json", "--no-lock", "--mode", "raw-data", *chosen]
    answer = launcher.run(command, doing="calculating the size of the snapshots")
    return int(json.loads(answer)["total_size"])
