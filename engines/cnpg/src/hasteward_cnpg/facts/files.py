"""Parses the output of the scripts in `hasteward_cnpg.collect.files`: control data, histories, end of WAL."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward_cnpg.evidence import UNREADABLE, ControlFacts, Fork, Lsn, Position, Tally
from hasteward_cnpg.facts.capacity import parse_df
from hasteward_cnpg.facts.lineage import parse_history, past
from hasteward_cnpg.facts.shell import parse_sections

_SEGMENT = re.compile(r"([0-9A-F]{8})[0-9A-F]{16}")
_HISTORY = re.compile(r"([0-9A-F]{8})\.history")
_LSN = r"([0-9A-F]{1,8}/[0-9A-F]{1,8})"
#: messages of pg_waldump 14 to 18 at the end of valid WAL, with the position of the first invalid record
_ENDS = tuple(
    re.compile(words)
    for words in (
        rf"invalid record length at {_LSN}",
        rf"record with incorrect prev-link [0-9A-F/]+ at {_LSN}",
        rf"record with invalid length at {_LSN}",
        rf"invalid record offset at {_LSN}",
        rf"invalid resource manager ID \d+ at {_LSN}",
        rf"there is no contrecord flag at {_LSN}",
        rf"invalid contrecord length \d+ (?:\(expected \d+\) )?at {_LSN}",
        rf"contrecord is requested by {_LSN}",
        rf"incorrect resource manager data checksum in record at {_LSN}",
    )
)
#: messages about an invalid page. An incomplete record may start before that page. PostgreSQL 14 and 15 say
#: "log segment" and do not print the position.
_NO_PAGE = re.compile(
    r"(?:invalid magic number [0-9A-F]+|unexpected pageaddr [0-9A-F/]+|invalid info bits [0-9A-F]+"
    r"|out-of-sequence timeline ID \d+ \(after \d+\))"
    r" in (?:log|WAL) segment ([0-9A-F]{24}),(?: LSN [0-9A-F/]+,)? offset (\d+)"
)
#: the last complete record, as pg_waldump prints it
_RECORD = re.compile(rf"len \(rec/tot\):\s*\d+/\s*(\d+), .*?lsn: {_LSN}")
_PAGE = 8192
#: size of the header of a WAL page, and of the first page of a segment
_HEADER, _FIRST_HEADER = 24, 40
_NO_FILE = re.compile(r'could not (?:find|open) file "?(?:[^"]*/)?([0-9A-F]{24})')
_COMMIT_TIME = re.compile(
    r"desc: COMMIT(?:_PREPARED)? (?:[^;]*?)(\d{4}-\d\d-\d\d [0-9:.]+(?: [A-Z+\-0-9:]+)?)"
)
#: pg_waldump has read the WAL, and what it needs is missing or damaged
_LACKING = re.compile(
    r"could not find (?:file|any WAL file|a valid record)|could not open file .*No such file"
    r"|error in WAL record at|WAL segment size|is not there"
)


class NoPosition(ValueError):
    """The files were read, and do not say where the member's WAL ends."""


def lacks_wal(message: str) -> bool:
    """Whether pg_waldump stopped because of the WAL itself, and not because a read failed."""
    return _LACKING.search(message) is not None


class Presence(StrEnum):
    """What is in the data directory. A failed mount looks like an empty one, so it may be unknown."""

    THERE = "there"
    #: files of a server, but no control file: an unfinished clone, or the remains of pg_upgrade
    PARTIAL = "partial"
    EMPTY = "empty"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Look:
    """The output of the first script. `running` is set while a server process uses the directory."""

    presence: Presence
    running: bool
    control: str
    segments: tuple[str, ...]
    histories: Mapping[int, str]
    free: tuple[int, int] | None = None
    #: a program like pg_rewind that works on the directory now; "" if there is none
    worker: str = ""
    #: system identifier and segment size from a WAL header, if the control file is broken
    header: str = ""
    broken: bool = False
    standby: bool = False


def parse_look(text: str) -> Look:
    """Parse the sections of the first script."""
    sections = parse_sections(text, strip=False)
    if "end" not in sections:
        raise ValueError("the output about the data directory is incomplete")
    histories = {
        int(match[1], 16): "\n".join(lines)
        for name, lines in sections.items()
        if (match := _HISTORY.fullmatch(name.removeprefix("history ")))
    }
    presence = (sections.get("presence") or ["unknown"])[0].strip()
    return Look(
        presence=Presence(presence),
        running=(sections.get("server") or ["running"])[0].strip() != "gone",
        control="\n".join(sections.get("control", [])),
        segments=tuple(name for name in sections.get("segments", []) if _SEGMENT.fullmatch(name)),
        histories=histories,
        free=_free(sections.get("room", [])),
        worker=(sections.get("worker") or [""])[0].strip(),
        header=" ".join(sections.get("header", [])),
        broken="header" in sections,
        standby="standby" in sections,
    )


def _free(lines: list[str]) -> tuple[int, int] | None:
    """Free bytes on the volumes of data and WAL; None if df failed."""
    try:
        volumes = parse_df("\n".join(lines))
    except ValueError:
        return None
    return volumes[0].free, volumes[-1].free


def control_of(look: Look) -> ControlFacts:
    """The facts of the control file; if that is broken, those of the WAL, which is still readable.

    Raises NoPosition if neither is.
    """
    if not look.broken:
        return parse_control(look.control)
    words = look.header.split()
    if len(words) != 2 or not all(word.isdigit() and int(word) for word in words):  # noqa: PLR2004  explained by its context
        raise NoPosition("its control file is broken, and its WAL has no valid header")
    timelines = {int(name[:8], 16) for name in look.segments}
    known = [timeline for timeline in timelines if timeline == 1 or timeline in look.histories]
    if not known:
        raise NoPosition("its control file is broken, and the history file of its timeline is missing")
    segment_bytes = int(words[1])
    own = sorted(name for name in look.segments if int(name[:8], 16) == max(known))
    first = segment_start(own[0], segment_bytes)
    return ControlFacts(words[0], UNREADABLE, max(known), first, first, segment_bytes)


def parse_control(text: str) -> ControlFacts:
    """Parse the output of pg_controldata (LC_ALL=C). Raises ValueError if a required line is missing."""
    lines = dict(part.partition(":")[::2] for part in text.splitlines() if ":" in part)

    def value(label: str) -> str:
        found = lines.get(label, "").strip()
        if not found:
            raise ValueError(f"pg_controldata does not print {label!r}")
        return found

    return ControlFacts(
        system_id=value("Database system identifier"),
        state=value("Database cluster state"),
        timeline=int(value("Latest checkpoint's TimeLineID")),
        checkpoint=Lsn.parse(value("Latest checkpoint location")),
        redo=Lsn.parse(value("Latest checkpoint's REDO location")),
        segment_bytes=int(value("Bytes per WAL segment")),
    )


@dataclass(frozen=True, slots=True)
class Start:
    """Where to start reading the WAL of a stopped member, with its timeline history."""

    timeline: int
    at: Lsn
    ancestors: tuple[Fork, ...]


def start_of(control: ControlFacts, look: Look) -> Start:
    """Find the member's timeline: the latest with WAL that continues from its last checkpoint.

    A standby that was following a promotion has WAL of the new timeline, while its control file still names
    the old one. Raises NoPosition if the history file of that timeline is missing.
    """
    held = {int(name[:8], 16) for name in look.segments}
    for timeline in sorted(held, reverse=True):
        if timeline < control.timeline:
            break
        if timeline == control.timeline:
            return Start(timeline, control.redo, _history(timeline, look))
        text = look.histories.get(timeline)
        forks = parse_history(text) if text is not None else ()
        through = [fork for fork in forks if fork.timeline == control.timeline]
        if through and through[0].at >= control.redo:
            return Start(timeline, forks[-1].at, forks)
    raise NoPosition(f"there is no WAL of timeline {control.timeline}, which has its last checkpoint")


def _history(timeline: int, look: Look) -> tuple[Fork, ...]:
    if timeline == 1:
        return ()
    text = look.histories.get(timeline)
    if text is None:
        raise NoPosition(f"the history file of its timeline {timeline} is missing")
    return parse_history(text)


def parse_end(start: Start, message: str, segment_bytes: int) -> Position:
    """Where valid WAL ends, by the message at which pg_waldump stopped. Raises ValueError if unknown."""
    end = _end_of(message, segment_bytes)
    if end is not None:
        return Position(start.timeline, max(start.at, end), start.ancestors)
    match = _NO_FILE.search(message)
    if match is not None:
        end = segment_start(match[1], segment_bytes)
        if end > start.at:
            return Position(start.timeline, end, start.ancestors)
    kind = NoPosition if lacks_wal(message) else ValueError
    raise kind(f"the end of its WAL was not found: {' '.join(message.split()) or 'no message'}")


def _end_of(message: str, segment_bytes: int) -> Lsn | None:
    for pattern in _ENDS:
        match = pattern.search(message)
        if match is not None:
            return Lsn.parse(match[1])
    page = _NO_PAGE.search(message)
    if page is None:
        return None
    last = _RECORD.search(message)
    if last is not None:
        return record_end(Lsn.parse(last[2]), int(last[1]), segment_bytes)
    return Lsn(segment_start(page[1], segment_bytes).position + int(page[2]))


def record_end(at: Lsn, length: int, segment_bytes: int) -> Lsn:
    """Where a record of `length` bytes ends that starts at `at`; on each new page it continues after the
    header.
    """
    position, left = at.position, length
    while left > (room := _PAGE - position % _PAGE):
        position, left = position + room, left - room
        position += _HEADER if position % segment_bytes else _FIRST_HEADER
    return Lsn(-(-(position + left) // 8) * 8)


def segment_number(name: str, segment_bytes: int) -> int:
    """The number of a WAL segment, which does not depend on its timeline."""
    return int(name[8:16], 16) * (0x100000000 // segment_bytes) + int(name[16:24], 16)


def segment_start(name: str, segment_bytes: int) -> Lsn:
    """The position at which a WAL segment starts."""
    return Lsn(segment_number(name, segment_bytes) * segment_bytes)


def segment_name(timeline: int, at: Lsn, segment_bytes: int) -> str:
    """The WAL segment that contains a position."""
    number = at.position // segment_bytes
    per_id = 0x100000000 // segment_bytes
    return f"{timeline:08X}{number // per_id:08X}{number % per_id:08X}"


def segments_with(position: Position, at: Lsn, segment_bytes: int) -> tuple[str, ...]:
    """The segments that contain the byte at `at`, the newest first; empty if the history does not reach it.

    A promotion copies the current segment to the new timeline and renames the old one. So WAL before a switch
    is in the new timeline's segment, or in one that ends in ``.partial``.
    """
    stretches = past(position, at)
    if not stretches:
        return ()
    segment = at.position // segment_bytes
    found = [
        segment_name(stretch.timeline, at, segment_bytes)
        for stretch in stretches
        if stretch.start.position // segment_bytes == segment or stretch is stretches[0]
    ]
    return (*reversed(found), f"{found[0]}.partial")


def parse_tally(texts: Iterable[str]) -> Tally:
    """The number of commits and the time of the last one, from two lines per stretch."""
    commits, last = 0, ""
    for text in texts:
        number, _, record = text.strip().partition("\n")
        commits += int(number)
        match = _COMMIT_TIME.search(record)
        if match is not None:
            last = match[1]
    return Tally(commits, last)
