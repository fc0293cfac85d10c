"""The parts of restic's JSON output that we use. Unknown fields and lines of plain text are ignored."""

from __future__ import annotations

import contextlib
import json
import re
import sys
from collections.abc import Iterator
from datetime import UTC
from typing import ClassVar, Literal

from pydantic import AwareDatetime, BaseModel, TypeAdapter

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags


class InitializedMessage(BaseModel):
    """The output of ``restic init --json``."""

    message_type: Literal["initialized"]
    id: str


class SummaryMessage(BaseModel):
    """The last line of ``restic backup --json``. Without `snapshot_id`, nothing was saved."""

    message_type: Literal["summary"]
    snapshot_id: str = ""
    total_bytes_processed: int
    data_added: int = 0
    data_added_packed: int | None = None


class StatusMessage(BaseModel):
    """The progress of ``restic backup --json``."""

    message_type: Literal["status"]
    bytes_done: int = 0


class ExitErrorMessage(BaseModel):
    """The last line on stderr if restic fails."""

    message_type: Literal["exit_error"]
    code: int
    message: str


class LockDocument(BaseModel):
    """The output of ``restic cat lock``."""

    time: AwareDatetime
    hostname: str
    pid: int


class _ErrorDetail(BaseModel):
    message: str


class ErrorMessage(BaseModel):
    """An earlier error on stderr. It often explains more than the last one."""

    message_type: Literal["error"]
    error: _ErrorDetail
    item: str = ""

    @property
    def text(self) -> str:
        """The message in one line, with the file that it is about."""
        message = " ".join(self.error.message.split())
        return message if self.item in self.error.message else f"{self.item}: {message}"


class ConfigDocument(BaseModel):
    """The output of ``restic cat config``."""

    id: str


class StatsDocument(BaseModel):
    """The output of ``restic stats --json``. Restic 0.19.0 prints a line of progress before it."""

    total_size: int


class _SnapshotSummary(BaseModel):
    total_bytes_processed: int | None = None
    data_added_packed: int | None = None
    backup_start: AwareDatetime | None = None
    backup_end: AwareDatetime | None = None


class SnapshotDocument(BaseModel):
    """One element of ``restic snapshots --json``. Restic before 0.17 recorded no summary."""

    id: str
    time: AwareDatetime
    tree: str = ""
    paths: list[str]
    tags: list[str] | None = None
    summary: _SnapshotSummary | None = None
    #: the id that a copy has in its source
    original: str = ""

    #: tag prefixes of our snapshots: "engine=" for backups, the rest for logs and records
    OUR_TAGS: ClassVar[tuple[str, ...]] = (
        "engine=",
        "type=check",
        "type=retired",
        "type=accepted",
        "type=pin",
        "type=removal",
        "type=logs",
    )

    @property
    def ours(self) -> bool:
        """Whether the snapshot has our tags. All others in the repository are ignored."""
        return bool(self.paths) and any(tag.startswith(self.OUR_TAGS) for tag in self.tags or ())

    def to_snapshot(self) -> Snapshot:
        """Return the domain's Snapshot. The ``/`` that restic puts before the file name is removed."""
        summary = self.summary or _SnapshotSummary()
        tags = SnapshotTags.parse(self.tags or ())
        return Snapshot(
            id=self.id,
            time=self.time.astimezone(UTC),
            path=tags.path or sys.intern(self.paths[0].removeprefix("/")),
            tags=tags,
            tree=self.tree,
            size=summary.total_bytes_processed,
            made=summary.backup_start.astimezone(UTC) if summary.backup_start else None,
            ended=summary.backup_end.astimezone(UTC) if summary.backup_end else None,
            copied=bool(self.original),
            stored=summary.data_added_packed,
        )


#: bytes of a listing that are parsed at a time
_BATCH_BYTES = 64 * 1024
#: the comma between two snapshots; within a string, the quotes would be escaped
_BETWEEN_SNAPSHOTS = re.compile(rb',(?=\s*\{\s*"time":)')
_SNAPSHOTS: TypeAdapter[list[SnapshotDocument] | None] = TypeAdapter(list[SnapshotDocument] | None)


def parse_snapshots(answer: bytes) -> Iterator[SnapshotDocument]:
    """Parse the output of ``restic snapshots --json``. Raises ValueError if it is not a list.

    It is cut into short lists, because all documents at once need ten times the memory of the result.
    """
    opening, start = b"", 0
    while comma := _BETWEEN_SNAPSHOTS.search(answer, start + _BATCH_BYTES):
        yield from _parse_list(opening + answer[start : comma.start()] + b"]")
        opening, start = b"[", comma.end()
    yield from _parse_list(opening + answer[start:])


def _parse_list(text: bytes) -> list[SnapshotDocument]:
    return _SNAPSHOTS.validate_json(text.decode("utf-8", "replace")) or []


def find_message[M: BaseModel](kind: type[M], text: str) -> M | None:
    """Return the last JSON message of this kind in restic's output, or None if there is none."""
    messages = find_messages(kind, text)
    return messages[-1] if messages else None


def find_messages[M: BaseModel](kind: type[M], text: str) -> list[M]:
    """Return all JSON messages of this kind in restic's output. Other lines are ignored."""
    messages = []
    for line in text.splitlines():
        if line.startswith("{"):
            with contextlib.suppress(ValueError):  # it is no JSON, or another message
                messages.append(kind.model_validate(json.loads(line)))
    return messages
