"""The stored form of a server's saved logs: pieces, and records of breaks.

A piece is one snapshot with a range of one log file, or of several that follow one another. It has no
manifest: all that is known about it is in its tags, so that a listing shows whether the logs are complete.
Neither kind of snapshot has the tag ``engine``, because releases before 0.2.2 would take it for a backup.
"""

from __future__ import annotations

import json
import zlib
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import unquote, urlencode

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.tags import Snapshot, SnapshotType


class LogPosition(NamedTuple):
    """A byte offset in a log file."""

    file: str
    offset: int


class LoggedSwap(NamedTuple):
    """What hasteward's own restores and undos have logged, up to the offset `end` of a log file.

    A replay needs a backup that has all tables of the `databases`. `is_undo` means that data has come back
    from a pre-restore copy, which no backup holds.
    """

    end: int
    databases: frozenset[str]
    is_undo: bool


@dataclass(frozen=True, slots=True)
class LogRange:
    """The bytes from `start` up to `end` of the log file `file`.

    `seam` lets the engine recognise the end of the range in the server's log. `details` are whatever else the
    engine needs to replay it without the server. They are stored in a tag, so they must be short.
    `follows_crash` means that the server did not close the previous file. `swap` is about the part that no
    earlier range has. For `LogSource.check`, core sets `branch` to the `LogEvidence.branch` of the run that
    has saved the range.
    """

    file: str
    start: int
    end: int
    seam: str = ""
    details: Mapping[str, str] = field(default_factory=dict, hash=False)
    follows_crash: bool = field(default=False, compare=False)
    branch: BranchPosition | None = field(default=None, compare=False)
    swap: LoggedSwap | None = field(default=None, compare=False)

    @property
    def length(self) -> int:
        """The number of bytes of the log file. The stored piece may have a header too."""
        return self.end - self.start

    def holds(self, position: LogPosition) -> bool:
        """Return whether the position is in the range, or at its end."""
        return self.file == position.file and self.start <= position.offset <= self.end


class EarlierRange(NamedTuple):
    """A range before the last one of its piece, and the `size` of its stored bytes."""

    range: LogRange
    size: int


class ChainId(NamedTuple):
    """The name of a chain: its `number` under the cluster's name, and the `run` of its first backup."""

    number: int
    run: str

    def __str__(self) -> str:
        return f"{self.number}.{self.run}"

    @classmethod
    def parse(cls, text: str) -> ChainId:
        """Reverse `str`. Raises ValueError for any other text."""
        number, _, run = text.partition(".")
        return cls(int(number), run)


class ChainBase(NamedTuple):
    """A backup that a chain continues. `run` and `time` identify it, also in a copy."""

    run: str
    time: datetime
    position: LogPosition


@dataclass(frozen=True, slots=True)
class LogPiece:
    """The `earlier` ranges and the last `range` of the log of `member`, which is "" for a single server.

    `offset` counts the chain's bytes before the piece. With this piece, the chain has every commit before
    `until`, by the server's clock. `base` is the newest backup that the chain continued when the piece was
    begun, and `seen` is the run of the newest backup that was examined as a base.

    `crash` is the file that the server has opened after a crash, if no base follows it: the log may lack
    changes before that file. `swap` is where a restore or an undo ends that may not replay onto `base`.
    Either needs a backup, and `tried` is when a run last set out to make that. `healed` is the run of the
    last `BreakRecord` that has turned out to be wrong.

    `digest` is the SHA-256 of the stored bytes. `is_partial` means that the log had more than this piece.
    """

    chain: ChainId
    member: str
    range: LogRange
    offset: int
    until: datetime
    base: ChainBase
    seen: str
    crash: str = ""
    digest: str = ""
    tried: datetime | None = None
    is_partial: bool = False
    swap: LogPosition | None = None
    healed: str = ""
    earlier: tuple[EarlierRange, ...] = ()

    @property
    def ranges(self) -> list[LogRange]:
        """All ranges, in the order of the log. Each but the last reaches the end of its file."""
        return [*(earlier.range for earlier in self.earlier), self.range]

    @property
    def start(self) -> LogPosition:
        """Where the first range begins."""
        first = self.earlier[0].range if self.earlier else self.range
        return LogPosition(first.file, first.start)

    @property
    def length(self) -> int:
        """The number of bytes of the log."""
        return sum(earlier.range.length for earlier in self.earlier) + self.range.length

    @property
    def end_offset(self) -> int:
        """The number of the chain's bytes up to the end of this piece."""
        return self.offset + self.length

    def offset_of(self, position: LogPosition) -> int | None:
        """Return the chain's offset of a position in a log file, or None if this piece does not have it."""
        offset = self.offset
        for log_range in self.ranges:
            if log_range.holds(position):
                return offset + position.offset - log_range.start
            offset += log_range.length
        return None

    @property
    def tag(self) -> str:
        """The value of the snapshot's tag ``logs``."""
        optional: dict[str, object] = {"healed": self.healed} if self.healed else {}
        if self.swap:
            optional |= {"swap_file": self.swap.file, "swap_offset": self.swap.offset}
        if self.earlier:
            optional["earlier"] = _packed(self.earlier)
        return urlencode(
            {
                "chain": self.chain,
                "member": self.member,
                "file": self.range.file,
                "start": self.range.start,
                "end": self.range.end,
                "seam": self.range.seam,
                # Without "offset", earlier releases leave the piece alone, and do not take it for one range.
                "first_offset" if self.earlier else "offset": self.offset,
                "until": int(self.until.timestamp()),
                "base": self.base.run,
                "base_time": int(self.base.time.timestamp()),
                "base_file": self.base.position.file,
                "base_offset": self.base.position.offset,
                "seen": self.seen,
                "crash": self.crash,
                "sha256": self.digest,
                "tried": int(self.tried.timestamp()) if self.tried else "",
                "partial": int(self.is_partial),
                **optional,
            }
        )

    @property
    def details_tag(self) -> str:
        """The value of the snapshot's tag ``details``."""
        return urlencode(sorted(self.range.details.items()))

    @classmethod
    def of(cls, snapshot: Snapshot) -> LogPiece | None:
        """Decode the piece in a snapshot's tags. Return None if the snapshot is no valid piece."""
        if snapshot.tags.type != SnapshotType.LOGS:
            return None
        values = _decoded(snapshot.tags.logs)
        details = _decoded(snapshot.tags.details)
        try:
            base_position = LogPosition(values["base_file"], int(values["base_offset"]))
            swap = None
            if "swap_file" in values:
                swap = LogPosition(values["swap_file"], int(values["swap_offset"]))
            earlier = _unpacked(values["earlier"]) if "earlier" in values else ()
            return cls(
                chain=ChainId.parse(values["chain"]),
                member=values["member"],
                range=LogRange(
                    values["file"], int(values["start"]), int(values["end"]), values["seam"], details
                ),
                offset=int(values["first_offset" if earlier else "offset"]),
                until=_time(values["until"]),
                base=ChainBase(values["base"], _time(values["base_time"]), base_position),
                seen=values["seen"],
                crash=values["crash"],
                digest=values["sha256"],
                tried=_time(values["tried"]) if values["tried"] else None,
                is_partial=values["partial"] == "1",
                swap=swap,
                healed=values.get("healed", ""),
                earlier=earlier,
            )
        except KeyError, ValueError, TypeError, OverflowError, OSError, zlib.error:
            return None


@dataclass(frozen=True, slots=True)
class BreakRecord:
    """The record that a run has found that the server's log does not continue a chain.

    `is_continued` is whether there was evidence that the server had the saved data; None if the run could not
    look for any. With `tries_backup`, that run went on to make the backup for a new chain. `has_lost_data`
    means that the server lacked saved transactions. `spoiled` is the run of the newest backup while the log
    was off or filtered: the log lacks changes after that backup and all earlier ones, but will not show that.
    """

    chain: ChainId
    reason: str
    tries_backup: bool = False
    has_lost_data: bool = False
    spoiled: str = ""
    is_continued: bool | None = None

    @property
    def tag(self) -> str:
        """The value of the snapshot's tag ``logs``."""
        return urlencode(
            {
                "chain": self.chain,
                "reason": self.reason,
                "backup": int(self.tries_backup),
                "lost": int(self.has_lost_data),
                "spoiled": self.spoiled,
                "continued": "" if self.is_continued is None else int(self.is_continued),
            }
        )

    @classmethod
    def of(cls, snapshot: Snapshot) -> BreakRecord | None:
        """Decode the record in a snapshot's tags. Return None if the snapshot is no valid record."""
        if snapshot.tags.type != SnapshotType.LOGS_BROKEN:
            return None
        values = _decoded(snapshot.tags.logs)
        try:
            # Release 0.2.2 recorded its verdict only by making a backup.
            verdict = values.get("continued", "1" if values["backup"] == "1" else "")
            return cls(
                ChainId.parse(values["chain"]),
                values["reason"],
                tries_backup=values["backup"] == "1",
                has_lost_data=values["lost"] == "1",
                spoiled=values["spoiled"],
                is_continued=verdict == "1" if verdict else None,
            )
        except KeyError, ValueError:
            return None


def _packed(ranges: tuple[EarlierRange, ...]) -> str:
    """Encode ranges for a tag. They are compressed, because hundreds of them repeat the same details."""
    rows = [[each.file, each.start, each.end, size, each.seam, dict(each.details)] for each, size in ranges]
    return urlsafe_b64encode(zlib.compress(json.dumps(rows).encode())).decode()


def _unpacked(text: str) -> tuple[EarlierRange, ...]:
    rows = json.loads(zlib.decompress(urlsafe_b64decode(text)))
    return tuple(
        EarlierRange(LogRange(file, start, end, seam, details), size)
        for file, start, end, size, seam, details in rows
    )


def _decoded(tag: str) -> dict[str, str]:
    """Reverse `urlencode`. `parse_qsl` takes four times as long, which counts with years of pieces."""
    return dict(map(_decoded_pair, filter(None, tag.split("&"))))


@lru_cache(maxsize=1024)
def _decoded_pair(pair: str) -> tuple[str, str]:
    name, _, value = pair.replace("+", " ").partition("=")
    return (unquote(name), unquote(value)) if "%" in pair else (name, value)


def _time(seconds: str) -> datetime:
    return datetime.fromtimestamp(int(seconds), UTC)
