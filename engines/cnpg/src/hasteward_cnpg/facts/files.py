"""Parses the output of the scripts in `hasteward_cnpg.collect.files`: control data, histories, end of WAL."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward_cnpg.evidence.cluster import UNREADABLE, ControlFacts, Fork, Position, Tally
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.capacity import parse_df
from hasteward_cnpg.facts.lineage import parse_history, stretches_past
from hasteward_cnpg.facts.shell import parse_sections

_SEGMENT = re.compile(r"([0-9A-F]{8})[0-9A-F]{16}")
_HISTORY = re.compile(r"([0-9A-F]{8})\.history")
_LSN = r"([0-9A-F]{1,8}/[0-9A-F]{1,8})"
#: messages of pg_waldump 14 to 18 at the end of valid WAL, with the position of the first invalid record
_INVALID_RECORD_MESSAGES = tuple(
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
_INVALID_PAGE = re.compile(
    r"(?:invalid magic number [0-9A-F]+|unexpected pageaddr [0-9A-F/]+|invalid info bits [0-9A-F]+"
    r"|out-of-sequence timeline ID \d+ \(after \d+\))"
    r" in (?:log|WAL) segment ([0-9A-F]{24}),(?: LSN [0-9A-F/]+,)? offset (\d+)"
)
#: the last complete record, as pg_waldump prints it
_RECORD = re.compile(rf"len \(rec/tot\):\s*\d+/\s*(\d+), .*?lsn: {_LSN}")
_PAGE_BYTES = 8192
#: size of the header of a WAL page, and of the first page of a segment
_PAGE_HEADER_BYTES = 24
_SEGMENT_HEADER_BYTES = 40
_RECORD_ALIGNMENT = 8
#: the script prints two numbers from a WAL header: system identifier and segment size
_HEADER_FIELDS = 2
_NO_FILE = re.compile(r'could not (?:find|open) file "?(?:[^"]*/)?([0-9A-F]{24})')
_COMMIT_TIME = re.compile(
    r"desc: COMMIT(?:_PREPARED)? (?:[^;]*?)(\d{4}-\d\d-\d\d [0-9:.]+(?: [A-Z+\-0-9:]+)?)"
)
#: pg_waldump has read the WAL, and what it needs is missing or damaged
_WAL_MISSING_OR_DAMAGED = re.compile(
    r"could not find (?:file|any WAL file|a valid record)|could not open file .*No such file"
    r"|error in WAL record at|WAL segment size"
)
#: the file system has refused a read; a file that does not exist is no such error
_READ_ERROR = re.compile(
    r"Permission denied|Operation not permitted|Input/output error|Stale file handle"
    r"|Structure needs cleaning|Bad message"
)
_ERRORS_SHOWN = 3
#: files without content of their own: the instance manager or the server writes them again
_GENERATED = re.compile(
    r"pg_hba\.conf|pg_ident\.conf|custom\.conf|override\.conf|\.check-empty-wal-archive|cnpg_initialized-.*"
    r"|postmaster\.(?:pid|opts)|current_logfiles|standby\.signal|lost\+found"
)
_CONFIGURATION = re.compile(r".*\.conf|PG_VERSION")
#: what a volume has without a person's doing
_USUAL_ON_VOLUME = re.compile(r"pgdata(?:\.hasteward-.*)?|lost\+found")


class ReadRefused(ValueError):
    """The file system has refused to read files. Each of the `errors` names a file and the cause."""

    def __init__(self, errors: tuple[str, ...]) -> None:
        super().__init__(errors[0])
        self.errors = errors


def check_reads(output: str) -> None:
    """Raise ReadRefused if a tool's `output` says that a read failed: such a file is not known to be gone."""
    errors = [line.strip() for line in output.splitlines() if _READ_ERROR.search(line)]
    if errors:
        raise ReadRefused(tuple(errors[:_ERRORS_SHOWN]))


class NoPosition(ValueError):
    """The files were read, and do not say where the member's WAL ends."""


class NoControlData(NoPosition):
    """The control file is broken, and its facts cannot be reconstructed from the WAL."""


def lacks_wal(message: str) -> bool:
    """Return whether pg_waldump stopped because WAL is missing or damaged, and not because a read failed."""
    return _WAL_MISSING_OR_DAMAGED.search(message) is not None and not _READ_ERROR.search(message)


class Presence(StrEnum):
    """What is in the data directory. A failed mount looks like an empty one, so it may be unknown."""

    THERE = "there"
    #: files that may be data, but no control file: a half-deleted directory, or an unfinished clone
    PARTIAL = "partial"
    #: no data, but settings that a person may have made
    CONFIGURATION = "configuration"
    #: nothing, or only files that are generated
    EMPTY = "empty"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class DirectoryInspection:
    """What the script `LOOK` saw in a data directory. `running` is set while a server process uses it."""

    presence: Presence
    running: bool
    #: the output of pg_controldata
    control: str
    segments: tuple[str, ...]
    #: the text of each history file, by timeline
    histories: Mapping[int, str]
    #: free bytes on the data volume and on the WAL volume
    free: tuple[int, int] | None = None
    #: a program like pg_rewind that works on the directory now; "" if there is none
    worker: str = ""
    #: system identifier and segment size from a WAL header, if the control file is broken
    header: str = ""
    #: the control file is missing or damaged
    broken: bool = False
    #: standby.signal exists
    standby: bool = False
    #: the files and directories that a server needs and that are gone, apart from the control file and WAL
    missing: tuple[str, ...] = ()
    #: unusual names on the volume, outside the data directory; only listed if that has no control file
    beside: tuple[str, ...] = ()
    #: the messages of reads that failed
    errors: str = ""


def parse_inspection(text: str) -> DirectoryInspection:
    """Parse the ``@@`` sections that the script `LOOK` prints about a data directory.

    A server counts as running unless the output says that it is gone. Raises ValueError if the output is
    incomplete.
    """
    sections = parse_sections(text, strip=False)
    if "end" not in sections:
        raise ValueError("the output about the data directory is incomplete")

    def first_line(section: str, default: str) -> str:
        lines = sections.get(section)
        return lines[0].strip() if lines else default

    def listing(section: str) -> list[str]:
        return [line.removeprefix("./") for line in sections.get(section, [])]

    presence = first_line("presence", default="unknown")
    if presence == "listed":
        presence = _presence_in(listing("inside"), wal_volume=listing("wal"))
    histories = {}
    for name, lines in sections.items():
        if match := _HISTORY.fullmatch(name.removeprefix("history ")):
            timeline = int(match[1], 16)
            histories[timeline] = "\n".join(lines)
    return DirectoryInspection(
        presence=Presence(presence),
        running=first_line("server", default="running") != "gone",
        control="\n".join(sections.get("control", [])),
        segments=tuple(name for name in sections.get("segments", []) if _SEGMENT.fullmatch(name)),
        histories=histories,
        free=_parse_free_bytes(sections.get("room", [])),
        worker=first_line("worker", default=""),
        header=" ".join(sections.get("header", [])),
        broken="header" in sections,
        standby="standby" in sections,
        missing=tuple(first_line("missing", default="").split()),
        beside=tuple(name for name in listing("beside") if not _USUAL_ON_VOLUME.fullmatch(name)),
        errors="\n".join(sections.get("errors", [])),
    )


def _presence_in(names: list[str], *, wal_volume: list[str]) -> Presence:
    """Classify a data directory without a control file, by the `names` in it and those on its WAL volume.

    Any name that is not known may be data. WAL on a volume of its own outlives the data directory, and may
    have commits that no other member has.
    """
    if any(_SEGMENT.match(name) for name in wal_volume):
        return Presence.PARTIAL
    own = [name for name in names if not _GENERATED.fullmatch(name)]
    if not own:
        return Presence.EMPTY
    if all(_CONFIGURATION.fullmatch(name) for name in own):
        return Presence.CONFIGURATION
    return Presence.PARTIAL


def _parse_free_bytes(lines: list[str]) -> tuple[int, int] | None:
    """Return the free bytes on the data volume and on the WAL volume, or None if df failed."""
    try:
        volumes = parse_df("\n".join(lines))
    except ValueError:
        return None
    return volumes[0].free, volumes[-1].free


def control_of(look: DirectoryInspection) -> ControlFacts:
    """Return the facts of the control file, or reconstruct them from the WAL if that file is broken.

    The reconstruction takes the highest timeline whose history is known, and treats the start of its oldest
    segment as the checkpoint. Raises NoControlData if the WAL does not allow that either.
    """
    if not look.broken:
        return parse_control(look.control)
    header = look.header.split()
    if len(header) != _HEADER_FIELDS or not all(field.isdigit() and int(field) for field in header):
        raise NoControlData("its control file is broken, and its WAL has no valid header")
    timelines = {segment_timeline(name) for name in look.segments}
    with_history = [timeline for timeline in timelines if timeline == 1 or timeline in look.histories]
    if not with_history:
        raise NoControlData("its control file is broken, and the history file of its timeline is missing")
    segment_bytes = int(header[1])
    timeline = max(with_history)
    oldest_segment = min(name for name in look.segments if segment_timeline(name) == timeline)
    wal_start = segment_start(oldest_segment, segment_bytes)
    return ControlFacts(
        system_id=header[0],
        state=UNREADABLE,
        timeline=timeline,
        checkpoint=wal_start,
        redo=wal_start,
        segment_bytes=segment_bytes,
    )


def parse_control(text: str) -> ControlFacts:
    """Parse the output of pg_controldata (LC_ALL=C), with lines such as ``Database cluster state: shut
    down``.

    Raises ValueError if a required line is missing.
    """
    by_label = dict(line.split(":", 1) for line in text.splitlines() if ":" in line)

    def value(label: str) -> str:
        printed = by_label.get(label, "").strip()
        if not printed:
            raise ValueError(f"pg_controldata does not print {label!r}")
        return printed

    return ControlFacts(
        system_id=value("Database system identifier"),
        state=value("Database cluster state"),
        timeline=int(value("Latest checkpoint's TimeLineID")),
        checkpoint=Lsn.parse(value("Latest checkpoint location")),
        redo=Lsn.parse(value("Latest checkpoint's REDO location")),
        segment_bytes=int(value("Bytes per WAL segment")),
    )


@dataclass(frozen=True, slots=True)
class WalStart:
    """Where to start reading the WAL of a stopped member, with its timeline history."""

    timeline: int
    at: Lsn
    ancestors: tuple[Fork, ...]


def start_of(control: ControlFacts, look: DirectoryInspection) -> WalStart:
    """Return the timeline and position from which to read a stopped member's WAL to find its end.

    The timeline is the latest that has WAL and continues from the last checkpoint. The control file alone is
    not enough: a standby that was following a promotion has WAL of the new timeline, while its control file
    still names the old timeline. Raises NoPosition if the WAL or the history file is missing.
    """
    timelines_with_wal = {segment_timeline(name) for name in look.segments}
    for timeline in sorted(timelines_with_wal, reverse=True):
        if timeline < control.timeline:
            break
        if timeline == control.timeline:
            return WalStart(timeline, control.redo, _require_history(timeline, look))
        # A later timeline counts only if it forked from the control file's timeline at or after the last
        # checkpoint's redo position. Its WAL is then read from where that timeline begins.
        text = look.histories.get(timeline)
        forks = parse_history(text) if text is not None else ()
        forks_from_control = [fork for fork in forks if fork.timeline == control.timeline]
        if forks_from_control and forks_from_control[0].at >= control.redo:
            return WalStart(timeline, forks[-1].at, forks)
    raise NoPosition(f"there is no WAL of timeline {control.timeline}, which has its last checkpoint")


def _require_history(timeline: int, look: DirectoryInspection) -> tuple[Fork, ...]:
    """Return the forks that lead to `timeline`. Raises NoPosition if its history file is missing."""
    if timeline == 1:
        return ()
    text = look.histories.get(timeline)
    if text is None:
        raise NoPosition(f"the history file of its timeline {timeline} is missing")
    return parse_history(text)


def parse_end(start: WalStart, message: str, segment_bytes: int) -> Position:
    """Return the position at which valid WAL ends, from the `message` with which pg_waldump stopped.

    The message names an invalid record or page (``invalid record length at 0/3000148``), or a missing segment
    after `start`. Otherwise this raises NoPosition if WAL is missing or damaged, ReadRefused if a segment
    cannot be read, and a plain ValueError for any other failure.
    """
    check_reads(message)
    end = _end_of_valid_wal(message, segment_bytes)
    if end is not None:
        return Position(start.timeline, max(start.at, end), start.ancestors)
    missing_file = _NO_FILE.search(message)
    if missing_file is not None:
        end = segment_start(missing_file[1], segment_bytes)
        if end > start.at:
            return Position(start.timeline, end, start.ancestors)
    error_class = NoPosition if lacks_wal(message) else ValueError
    raise error_class(f"the end of its WAL was not found: {' '.join(message.split()) or 'no message'}")


def _end_of_valid_wal(message: str, segment_bytes: int) -> Lsn | None:
    """Return the end of valid WAL if pg_waldump's `message` names an invalid record or page, else None.

    An incomplete record may start before an invalid page, so the end of the last complete record is preferred
    to the start of that page.
    """
    for pattern in _INVALID_RECORD_MESSAGES:
        match = pattern.search(message)
        if match is not None:
            return Lsn.parse(match[1])
    invalid_page = _INVALID_PAGE.search(message)
    if invalid_page is None:
        return None
    last_record = _RECORD.search(message)
    if last_record is not None:
        length, start = last_record.groups()
        return record_end(Lsn.parse(start), int(length), segment_bytes)
    segment, offset = invalid_page.groups()
    return Lsn(segment_start(segment, segment_bytes).position + int(offset))


def record_end(at: Lsn, length: int, segment_bytes: int) -> Lsn:
    """Return the position after the WAL record that starts at `at` and has `length` bytes.

    On each new page, the record continues after the page header. Its end is padded to a multiple of 8 bytes.
    """
    position = at.position
    remaining = length
    left_on_page = _PAGE_BYTES - position % _PAGE_BYTES
    while remaining > left_on_page:
        position += left_on_page
        remaining -= left_on_page
        starts_segment = position % segment_bytes == 0
        position += _SEGMENT_HEADER_BYTES if starts_segment else _PAGE_HEADER_BYTES
        left_on_page = _PAGE_BYTES - position % _PAGE_BYTES
    end = position + remaining
    padding = -end % _RECORD_ALIGNMENT
    return Lsn(end + padding)


def segment_timeline(name: str) -> int:
    """Return the timeline of a WAL segment, which is the first eight hexadecimal digits of its name."""
    return int(name[:8], 16)


def segment_number(name: str, segment_bytes: int) -> int:
    """Return the sequence number of a WAL segment, which does not depend on its timeline.

    A name has three parts of eight hexadecimal digits: the timeline, the ID of a 4 GiB range of WAL, and the
    segment within that range.
    """
    segments_per_id = 0x100000000 // segment_bytes
    return int(name[8:16], 16) * segments_per_id + int(name[16:24], 16)


def segment_start(name: str, segment_bytes: int) -> Lsn:
    """Return the position at which the WAL segment `name` starts."""
    return Lsn(segment_number(name, segment_bytes) * segment_bytes)


def segment_name(timeline: int, at: Lsn, segment_bytes: int) -> str:
    """Return the name of the WAL segment that contains position `at` on `timeline`."""
    number = at.position // segment_bytes
    segments_per_id = 0x100000000 // segment_bytes
    return f"{timeline:08X}{number // segments_per_id:08X}{number % segments_per_id:08X}"


def segments_with(position: Position, at: Lsn, segment_bytes: int) -> tuple[str, ...]:
    """Return the names of the WAL files that may contain the byte at `at`, the newest timeline first.

    A promotion copies the current segment to the new timeline and renames the original. So WAL from just
    before a switch is in the new timeline's segment, or in a file that ends in ``.partial``. The result is
    empty if the history that leads to `position` does not reach `at`.
    """
    stretches = stretches_past(position, at)
    if not stretches:
        return ()
    segment = at.position // segment_bytes
    names = [
        segment_name(stretch.timeline, at, segment_bytes)
        for stretch in stretches
        if stretch.start.position // segment_bytes == segment or stretch is stretches[0]
    ]
    renamed = names[:-1] or names  # a promotion renames the last segment of each timeline that it ends
    return (*reversed(names), *(f"{name}.partial" for name in reversed(renamed)))


def parse_tally(texts: Iterable[str]) -> Tally:
    """Return the total number of commits, and the time of the last commit, in consecutive stretches of WAL.

    Each text covers one stretch in two lines: the number of commits, and the last commit record as pg_waldump
    prints it.
    """
    commits = 0
    last_time = ""
    for text in texts:
        number, _, record = text.strip().partition("\n")
        commits += int(number)
        match = _COMMIT_TIME.search(record)
        if match is not None:
            last_time = match[1]
    return Tally(commits, last_time)
