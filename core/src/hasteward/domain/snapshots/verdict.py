"""The result of a restore drill of a snapshot.

A verdict is stored as a small snapshot, and is read from its tags. It refers to the trees of the data and of
the manifest, because a copy to another repository keeps trees, but not ids.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

#: The `verdict` tag which records that saved logs have replayed onto a backup. It is no `VerdictResult`, so
#: no release takes it for a comparison of the dump, but all of them copy and prune it with the backup.
LOGS_REPLAYED = "logs-replayed"


class VerdictResult(StrEnum):
    """The result of a restore test.

    `SEALED` means that the data loads, but cannot be compared without the unseal keys. `LOADS` means that the
    engine cannot compare at all: the test has run, but the backup is not verified. Releases before 0.2.2 do
    not know that value, and take it for no verdict.
    """

    VERIFIED = "verified"
    SEALED = "sealed"
    DIFFERS = "differs"
    LOADS = "loads"


@dataclass(frozen=True, slots=True)
class DrillVerdict:
    """The stored result of a restore test. `seconds` is how long the restore took, without the comparison."""

    result: VerdictResult
    time: datetime
    seconds: float


def verdict_subject(tree: str, manifest_tree: str) -> str:
    """Return the tag value that ties the result of a restore test to a backup.

    It consists of restic's tree ids, because a copy in another repository keeps those, but not snapshot ids.
    """
    return f"{tree}-{manifest_tree}"


def verdict_path(path: str) -> str:
    """Return the path of the verdict on a data snapshot."""
    return f"{path}.verdict.json"
