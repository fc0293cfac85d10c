"""The toy engine's `LogSource`. See `log_files` for the form of the log."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import BinaryIO, NamedTuple

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.log_pieces import LogPosition, LogRange
from hasteward.ports.context import EngineContext, RestoreSource
from hasteward.ports.host import Place
from hasteward.ports.logs import LogBreak
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.kept_data import read_restores
from hasteward_testing.toy.tables import DATABASE


class ToyEvent(NamedTuple):
    """A line of a log file, which begins at `position`."""

    position: LogPosition
    time: datetime
    kind: str
    text: str

    @property
    def id(self) -> str:
        """The name that ``--before`` takes."""
        return f"{self.position.file}:{self.position.offset}"


def parse_events(start: LogPosition, content: str) -> Iterator[ToyEvent]:
    """Yield the events in the part of a log file that begins at `start`."""
    offset = start.offset
    for line in content.splitlines(keepends=True):
        seconds, kind, text = line.split()
        yield ToyEvent(LogPosition(start.file, offset), datetime.fromtimestamp(int(seconds), UTC), kind, text)
        offset += len(line)


@dataclass(frozen=True, slots=True)
class ToyLogSource:
    """Implements `LogSource` and `LogEvidence`. A toy's log is so small that `files` has all of it."""

    context: EngineContext
    place: Place
    member: str
    identifiers: Mapping[str, str]
    until: datetime
    files: Mapping[str, str]
    is_filtered: bool
    boot: str = ""
    branch: BranchPosition | None = None

    @classmethod
    def at(cls, context: EngineContext, place: Place) -> ToyLogSource:
        """Read the log of the server at `place`. It has no `files` if the server keeps no log."""
        state = json.loads(tell(context, place, "toylog"))
        return cls(
            context,
            place,
            member=str(place) if state["is_member"] else "",
            identifiers={"toy-id": state["identity"]},
            until=datetime.fromtimestamp(state["now"], UTC),
            files=state["files"],
            is_filtered=state["is_filtered"],
            boot=state["boot"],
        )

    @property
    def sizes(self) -> Mapping[str, int]:
        """The size of each file, oldest first."""
        return {name: len(content) for name, content in self.files.items()}

    def events(self) -> Iterator[ToyEvent]:
        """Yield the events of all files."""
        for name, content in self.files.items():
            yield from parse_events(LogPosition(name, 0), content)

    def end(self) -> dict[str, str | int]:
        """Describe the end of the log, for the catalog of a backup."""
        file = max(self.files)
        size = self.sizes[file]
        return {"file": file, "offset": size, "seam": self._seam(file, size)}

    def position_of(self, backup: RestoreSource) -> LogPosition:
        """Return the backup's position. Raise Refused unless the log still has all that led up to it."""
        end = backup.manifest.catalog.get("log")
        if end is None or self._seam(end["file"], end["offset"]) != end["seam"]:
            raise Refused("is not continued by the log", hint="make a backup", code="recovery.no_base")
        return LogPosition(end["file"], end["offset"])

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Compare the seam. If it differs, the age of the oldest file tells what has happened."""
        if self._seam(saved.file, saved.end) == saved.seam:
            return None
        oldest = next(self.events())
        if oldest.time < until:
            return LogBreak(f"the log lacks what was saved of {saved.file}", has_data=False)
        if oldest.position.file <= saved.file:
            return LogBreak(f"{saved.file} was replaced")
        return LogBreak(f"{saved.file} was purged before its end was saved")

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Write whole events from `start` on, until they take `limit` bytes or the file ends."""
        file, offset = start
        content = self.files[file]
        end = content.find("\n", offset + limit - 1) + 1 or len(content)
        if any(event.kind == "incident" for event in parse_events(start, content[offset:end])):
            raise Refused(f"{file} lacks a change", hint="make a backup", code="recovery.log_broken")
        into.write(content[offset:end].encode())
        follows_crash = last is not None and last.file != file and " close " not in self.files[last.file]
        return LogRange(file, offset, end, self._seam(file, end), follows_crash=follows_crash)

    def databases(self) -> Collection[str]:
        """Return the only database."""
        return [DATABASE]

    def restores(self) -> Collection[str]:
        """Return the restores in the server's record that were not undone."""
        return read_restores(self.context, self.place).in_effect

    def require_current(self) -> None:
        """Do nothing: a toy server follows no other."""

    def _seam(self, file: str, end: int) -> str:
        """Return the digest of a file up to `end`. Its name says nothing, because a reset repeats it."""
        return hashlib.sha256(self.files.get(file, "")[:end].encode()).hexdigest()[:16]
