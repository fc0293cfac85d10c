"""The stored form of WAL, and of what a base backup knows about its server. Pure.

The log file of a piece is a timeline, and its offsets are WAL positions, so a piece spans segments. It holds
`HEADER` and then these bytes. Its details say where its timeline began, which replaces the history files.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from hasteward import LogRange, Manifest
from hasteward_sql.postgresql.recovery.history import BaseBackup, Stretch, WalHistory

#: restic saves no empty file
HEADER = b"hasteward-wal-1\n"
#: the sections of a base backup: the server's configuration files as JSON, and pg_basebackup's tar
CONFIGURATION_SECTION = "configuration"
FILES_SECTION = "files"
#: the key of a dump's catalog, and of a piece's details, whose value changes when a transaction ends
TRANSACTIONS = "transactions"
#: the detail that names another archive of the server, if it has one
ARCHIVE = "archive"
#: the details that have the versions of collations begin with this, and end with the provider's letter
COLLATION = "collation_"
SEAM_BYTES = 1024


def file_of(timeline: int) -> str:
    """Return the name of a timeline as a log file."""
    return f"timeline {timeline}"


def timeline_of(saved: LogRange) -> int:
    """Return the timeline of a range."""
    return int(saved.file.removeprefix("timeline "))


def details_of(stretch: Stretch, until: datetime | None) -> dict[str, str]:
    """Return the details that a replay needs of a range. It has every commit before `until`, if given."""
    details = {"parent": str(stretch.parent), "fork": str(stretch.start)}
    return details | ({"until": f"{until.timestamp():.6f}"} if until else {})


def stretch_of(saved: LogRange) -> Stretch:
    """Return the timeline of a range from its start up to the end of the range."""
    return Stretch(timeline_of(saved), int(saved.details["parent"]), int(saved.details["fork"]), saved.end)


def until_of(saved: LogRange) -> datetime | None:
    """Return the time before which the WAL up to the end of the range has every commit; None if unknown."""
    until = saved.details.get("until")
    return datetime.fromtimestamp(float(until), UTC) if until else None


def after_tail(saved: LogRange) -> datetime | None:
    """Return the whole second that stands for the end of a range which a failover has left behind."""
    until = until_of(saved)
    return until.replace(microsecond=0) + timedelta(seconds=1) if until else None


def collations_of(saved: LogRange) -> dict[str, str]:
    """Return the version of each provider of collations, when the range was saved."""
    details = saved.details.items()
    return {key.removeprefix(COLLATION): value for key, value in details if key.startswith(COLLATION)}


class Seam(NamedTuple):
    """Bytes near the end of the saved WAL, within one segment. An older copy of the server has others."""

    start: int
    length: int
    digest: str

    def __str__(self) -> str:
        return f"{self.start}.{self.length}.{self.digest}"

    @classmethod
    def of_range(cls, saved: LogRange) -> Seam | None:
        """Return the seam of a range; None if nothing was written between its base backup and its end."""
        if not saved.seam:
            return None
        start, length, digest = saved.seam.split(".")
        return cls(int(start), int(length), digest)

    @classmethod
    def of_bytes(cls, start: int, data: bytes) -> Seam | None:
        """Return the seam of some WAL, or None. The zeros after a switch of segments would prove nothing."""
        written = data.rstrip(b"\0")
        last = written[-SEAM_BYTES:]
        return cls(start + len(written) - len(last), len(last), digest_of(last)) if last else None


def digest_of(data: bytes) -> str:
    """Return a digest that is short enough for a tag."""
    return hashlib.sha256(data).hexdigest()[:16]


@dataclass(frozen=True, slots=True)
class SavedBase:
    """A base backup in the repository, with the `history` up to its end.

    `server` is what a scratch server needs to know of its source. `platform` is the processor that the
    programs were built for, and `collations` has the version of each provider of collations.
    """

    backup: BaseBackup
    history: WalHistory
    major: int
    platform: str
    collations: Mapping[str, str]
    server: list[Any]

    @property
    def catalog(self) -> dict[str, Any]:
        """The catalog of the backup's manifest."""
        backup = self.backup
        return {
            "wal": {
                "timeline": backup.timeline,
                "start": backup.start,
                "stop": backup.stop,
                "ended": backup.ended.isoformat(),
                "history": self.history.text,
                "segment_size": self.history.segment_size,
            },
            "major": self.major,
            "platform": self.platform,
            "collations": dict(self.collations),
            "server": self.server,
        }

    @classmethod
    def of(cls, manifest: Manifest, snapshot_id: str) -> SavedBase:
        """Reverse `catalog`."""
        catalog = manifest.catalog
        wal = catalog["wal"]
        ended = datetime.fromisoformat(wal["ended"])
        return cls(
            BaseBackup(snapshot_id[:8], ended, wal["timeline"], wal["start"], wal["stop"], manifest.size),
            WalHistory(wal["timeline"], wal["history"], wal["segment_size"]),
            catalog["major"],
            catalog["platform"],
            catalog["collations"],
            catalog["server"],
        )
