"""The parts of restic's JSON output that we use. Unknown fields and lines of plain text are ignored."""

from __future__ import annotations

import codecs
import contextlib
import json
import sys
from collections.abc import Iterator
from datetime import UTC
from typing import ClassVar, Literal

from pydantic import AwareDatetime, BaseModel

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


#: bytes of a listing that are decoded at a time
_WINDOW = 64 * 1024


def parse_snapshots(answer: bytes) -> Iterator[SnapshotDocument]:
    """Parse the output of ``restic snapshots --json``. Raises ValueError if it is not a list.

    The elements are parsed one by one, because all documents at once need ten times the memory of the result.
    """
    if answer.strip() != b"null":
        yield from map(SnapshotDocument.model_validate, _elements(answer))


def _elements(answer: bytes) -> Iterator[object]:
    """Yield the objects of a JSON list one by one, to save memory. Raise ValueError if it is malformed."""
    decode = json.JSONDecoder().raw_decode
    utf8_decoder = codecs.getincrementaldecoder("utf-8")("replace")
    rest = ""
    delimiter = "["
    for start in range(0, len(answer), _WINDOW):
        rest += utf8_decoder.decode(answer[start : start + _WINDOW])
        position = 0
        while (opening := rest.find("{", position)) >= 0:
            try:
                element, end = decode(rest, opening)
            except ValueError:
                # the rest of the object is in the next window
                break
            _expect(rest[position:opening], delimiter)
            yield element
            position = end
            delimiter = ","
        rest = rest[position:]
    _expect(rest, "[]" if delimiter == "[" else "]")


def _expect(text: str, wanted: str) -> None:
    """Raise ValueError unless `text` is the `wanted` punctuation of a JSON list, ignoring whitespace."""
    if "".join(text.split()) != wanted:
        raise ValueError(f"{text[:100]!r} is not the {wanted} of a list")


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
