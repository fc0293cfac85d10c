"""What the restores of PostgreSQL and MySQL share when they name who loses access."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hasteward import EngineContext, Warned

#: Privileges and programs are stored after the rows. A plan reads no further into a backup to get at them.
READ_AHEAD: Final = 1024**3


def postponed_note(subject: str) -> str:
    """Return the plan's note for a backup that is too large to read ahead."""
    return f"the backup is large, so privileges on {subject} are compared only after the restore"


def as_estimate(lines: Iterable[str], snapshot_id: str) -> list[str]:
    """Mark `lines` as an estimate. Before a recovery, only an earlier backup shows what it may bring back."""
    return [f"judging by backup {snapshot_id[:8]}, {line}" for line in lines]


def warn(context: EngineContext, lines: Iterable[str]) -> None:
    """Put the access that is lost into the result of the run."""
    for line in lines:
        #: A role or account has lost access that it had before the restore or undo. Grant it again, or undo.
        #: Or a revoked privilege has come back with its object: revoke it again.
        #: In PostgreSQL, `restore --owner ROLE` gives the data to a role of the target.
        context.reporter.emit(Warned("restore.access", line))
