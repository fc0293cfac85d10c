"""The size of snapshots in a repository."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward.domain.errors import RunFailed
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_restic.messages import StatsDocument, find_message
from hasteward_restic.process import Launcher


def stored_size(launcher: Launcher, tags: Sequence[str] = ()) -> int:
    """Return the bytes that the snapshots with these tags take in the repository. Shared data counts once."""
    tag_flags = ["--tag", ",".join(tags)] if tags else []
    command = ["stats", "--json", "--no-lock", "--mode", "raw-data", *tag_flags]
    output = launcher.run(command, doing="calculating the size of the snapshots")
    stats = find_message(StatsDocument, output.decode(errors="replace"))
    if stats is None:
        raise RunFailed(
            "restic's answer about the size of the snapshots was not understood",
            hint=Hint("install a tested restic: ", Suggestion("install-restic")),
            code="restic.answer",
        )
    return stats.total_size
