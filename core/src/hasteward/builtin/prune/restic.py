"""Remove snapshots, and the data that no snapshot needs any more.

Without ``--json``, because only then does restic report its deletions, which shows that it has not stalled.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from hasteward.adapters.restic.locks import run_locking
from hasteward.adapters.restic.process import Launcher
from hasteward.domain.errors import RunFailed
from hasteward.domain.units import counted

#: the kernel limits the arguments to 2 MiB
_IDS_AT_ONCE = 20_000


def forget(launcher: Launcher, ids: Sequence[str], recheck: Callable[[], None] | None = None) -> None:
    """Remove snapshots by their full ids; restic would have to look up shorter ones.

    An append-only server can refuse this although restic reports success, so check which snapshots are left.
    `recheck` is as in `run_locking`.
    """
    for start in range(0, len(ids), _IDS_AT_ONCE):
        some = ids[start : start + _IDS_AT_ONCE]
        run_locking(
            launcher, ["forget", *some], doing=f"forgetting {counted(len(some), 'snapshot')}", recheck=recheck
        )


def prune(launcher: Launcher) -> None:
    """Delete unused data. On a full disk, delete only what can be deleted without rewriting other data."""
    doing = "deleting unused data"
    try:
        run_locking(launcher, ["prune"], doing=doing)
    except RunFailed as error:
        if error.code != "restic.full":
            raise
        run_locking(launcher, ["prune", "--max-repack-size", "0"], doing=doing)
