"""What a backup lacks or holds inconsistently, though nobody excluded it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

#: the code of a size that has collapsed
SHRUNK = "backup.shrunk"
#: of a database that a restore or a migration was changing
INCOMPLETE = "backup.incomplete"
#: of a backup that could not list the earlier ones
NOT_COMPARED = "backup.not_compared"
#: of the gap that stands for all that are too many to be named
MORE = "backup.more_gaps"
#: the errors of a backup that is saved, and ends with 5 because of a gap
SAVED_WITH_GAP = frozenset({"backup.gap", INCOMPLETE, SHRUNK})


@dataclass(frozen=True, slots=True)
class BackupGap:
    """A gap of a stored backup; see `Gap`. It keeps its `id` from the backup of the time `since` for as long
    as it lasts, and gets another if it comes back. It is open until it is `accepted`.

    `lost` means that an earlier backup had the data. `last_without` is the id of the last backup without the
    gap, "" if there is none.
    """

    id: str
    code: str
    subject: str
    text: str
    since: datetime
    hint: str = ""
    lost: bool = False
    accepted: bool = False
    last_without: str = ""
    last_without_time: datetime | None = None


def clipped(text: str, most: int) -> str:
    """At most so many bytes of it, and an ellipsis. What cannot be printed is escaped."""
    data = "".join(c if c.isprintable() or c == "\n" else ascii(c)[1:-1] for c in text).encode()
    return data[:most].decode(errors="ignore") + "…" * (len(data) > most)
