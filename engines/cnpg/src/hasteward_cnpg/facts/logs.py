"""Finds known problems in a server's log, and the line that says why it is down. Pure.

Only FATAL and PANIC lines count, by their text: messages like "invalid record length" appear at the end of
every normal recovery. PostgreSQL's lines are JSON records with the level info; the real severity is inside.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from enum import IntEnum
from typing import Any, NamedTuple

from hasteward_cnpg.evidence.cluster import Trouble
from hasteward_cnpg.evidence.volumes import FailedWrite
from hasteward_cnpg.facts.ages import age_of
from hasteward_cnpg.facts.redaction import without_secrets

#: text of a FATAL or PANIC message or its detail, in PostgreSQL 14 to 18
_SERVER_MESSAGES: tuple[tuple[str, Trouble], ...] = (
    ("could not locate a valid checkpoint record", Trouble.NO_CHECKPOINT),
    ("could not locate required checkpoint record", Trouble.NO_CHECKPOINT),
    ("is not a child of this server's history", Trouble.NOT_A_CHILD),
    ("is not in this server's history", Trouble.NOT_A_CHILD),
    ("has already been removed", Trouble.WAL_REMOVED),
    ("No space left on device", Trouble.DISK_FULL),
    ("has invalid permissions", Trouble.MODE),
    ("certificate verify failed", Trouble.CERTIFICATE),
    ("alert unknown ca", Trouble.CERTIFICATE),
    ("certificate authentication failed", Trouble.CERTIFICATE),
    ("alert certificate expired", Trouble.CERTIFICATE),
)
#: text in `msg` of the instance manager, or of a server whose log is not collected yet
_MANAGER_MESSAGES: tuple[tuple[str, Trouble], ...] = (
    ("Not enough WAL disk space", Trouble.DISK_FULL),
    ("Detected low-disk space condition", Trouble.DISK_FULL),
    ("has invalid permissions", Trouble.MODE),
)
_FATAL = frozenset({"FATAL", "PANIC"})
#: a former primary recovers under pg_rewind first, and the server's messages are then no JSON records
_REWIND = "pg_rewind"
_READY = "database system is ready to accept"
#: the standby streams; a rejected receiver logs this too, with the error right after it
_STREAMS = "started streaming WAL from primary"
#: an error in plain text, from a server whose log is not collected yet, or from a tool
_PLAIN_ERROR = re.compile(r"\b(?:FATAL|PANIC):  .*|^(?:pg_\w+|postgres): (?:error: |fatal: |could not ).*")
#: what a server says at every start and stop
_ROUTINE = re.compile(r"the database system is |terminating .*due to ")
_CRASH = re.compile(r"\(PID \d+\) was terminated by signal")
_NO_SPACE = "No space left on device"
_WRITE_ERROR = re.compile(
    r"could not (?:write|extend|create|fsync|fdatasync|flush|truncate|rename|open)\b.*: "
    rf"({_NO_SPACE}|Disk quota exceeded|Read-only file system|Input/output error)"
)
#: a login fails on the server's own files; limits, pg_hba.conf, memory and a start or stop are no damage
_LOGIN_DAMAGE = re.compile(
    r"connection to server .* failed: (?:FATAL|PANIC): +(?:"
    r'could not (?:open|read) [^"]*file "(?:global|base)/[^"]*": (?:No such file|Input/output error|read )'
    r"|relation mapping file .* contains |invalid page in block |could not open critical system index "
    r'|index "pg_\w+" (?:contains|is not a btree)|"base/\d+" is not a valid data directory'
    r"|.* The database subdirectory .* is missing)"
)
#: a login fails because the server may not read one of its own files
_LOGIN_DENIED = re.compile(r'FATAL: +(could not [a-z ]+ "[^"]*": Permission denied)')


class _Weight(IntEnum):
    """How well a line explains that a server is down."""

    #: the instance manager mostly repeats that the server has ended
    MANAGER = 1
    RECEIVER = 2
    #: follows a PANIC, but is all there is if the process was killed
    CRASH = 3
    SERVER = 4


class _LoggedError(NamedTuple):
    """A message that may explain why a server is down."""

    weight: _Weight
    text: str


def last_error(lines: Iterable[str]) -> str:
    """Return the log message that best explains why the server is down or does not stream, or "".

    Only errors since the server last became ready or began to stream count. The server's own errors outweigh
    those of its WAL receiver and instance manager; among equals, the last wins. Details, statements and the
    errors of client sessions (except a PANIC) are never used, because they contain rows.
    """
    best: _LoggedError | None = None
    for entry in _json_entries(lines):
        record = entry.get("record")
        if isinstance(record, Mapping):
            if _reports_ready_or_streaming(record):
                best = None
            error = _record_error(record)
        else:
            error = _plain_error(entry)
        if error is None or _ROUTINE.search(error.text):
            continue
        if best is None or error.weight >= best.weight:
            best = error
    return "" if best is None else without_secrets(best.text)


def _reports_ready_or_streaming(record: Mapping[str, Any]) -> bool:
    """Return whether a log record says that the server works, so that earlier problems are resolved."""
    message = str(record.get("message", ""))
    return _READY in message or _STREAMS in message


def _record_error(record: Mapping[str, Any]) -> _LoggedError | None:
    """Return the fatal error or process crash that a PostgreSQL log record reports, or None.

    Of a client session only a PANIC counts, because its other errors may contain rows. The weight ranks how
    well the error explains that the server is down.
    """
    severity = record.get("error_severity")
    message = str(record.get("message", ""))
    is_client_session = record.get("user_name") or record.get("connection_from")
    if is_client_session and severity != "PANIC":
        return None
    if severity in _FATAL:
        weight = _Weight.RECEIVER if record.get("backend_type") == "walreceiver" else _Weight.SERVER
        return _LoggedError(weight, f"{severity}: {message}")
    if _CRASH.search(message):
        return _LoggedError(_Weight.CRASH, message)
    return None


def _plain_error(entry: Mapping[str, Any]) -> _LoggedError | None:
    """Return the error in a log entry that has no PostgreSQL record, or None.

    Such entries come from the instance manager, from tools, and from a server whose log is not collected yet.
    The weight ranks how well the error explains that the server is down: a known problem of the instance
    manager ranks as high as a crash, and its other errors rank lowest.
    """
    text = str(entry.get("msg", ""))
    if match := _PLAIN_ERROR.search(text):
        return _LoggedError(_Weight.SERVER, match[0])
    if any(phrase in text for phrase, _ in _MANAGER_MESSAGES):
        return _LoggedError(_Weight.CRASH, text)
    if entry.get("level") == "error":
        parts = (text, str(entry.get("error", "")))
        return _LoggedError(_Weight.MANAGER, ": ".join(part for part in parts if part))
    return None


def failed_write(lines: Iterable[str], now: datetime) -> FailedWrite | None:
    """Return the last write that the file system refused since the server became ready, or None."""
    last_failure = None
    for entry in _json_entries(lines):
        record = entry.get("record")
        if not isinstance(record, Mapping):
            continue
        message = str(record.get("message", ""))
        age = age_of(entry.get("ts"), now)
        error = _WRITE_ERROR.match(message)
        if _READY in message:
            last_failure = None
        elif age is not None and error:
            last_failure = FailedWrite(without_secrets(error[0]), age, for_space=error[1] == _NO_SPACE)
    return last_failure


def troubles(lines: Iterable[str]) -> frozenset[Trouble]:
    """Return the known problems that were logged since the server last became ready or began to stream."""
    unresolved: set[Trouble] = set()
    for entry in _json_entries(lines):
        record = entry.get("record")
        if isinstance(record, Mapping):
            if _reports_ready_or_streaming(record):
                unresolved.clear()
            unresolved |= _troubles_in_record(record)
        else:
            text = str(entry.get("msg", ""))
            unresolved |= {trouble for phrase, trouble in _MANAGER_MESSAGES if phrase in text}
            if entry.get("logger") == _REWIND:
                unresolved |= _troubles_in_rewind_output(text)
    return frozenset(unresolved)


def login_troubles(error: str) -> frozenset[Trouble]:
    """Return `NO_LOGIN` if the `error` of hasteward's own login shows damaged server files, else nothing.

    The server's log is not used for this, because a client's session may fail in the same way on a database
    that is just being dropped.
    """
    return frozenset({Trouble.NO_LOGIN} if _LOGIN_DAMAGE.search(error) else ())


def denied_file(error: str) -> str:
    """Return the message about a file that the server may not read, from the `error` of a login; or ""."""
    match = _LOGIN_DENIED.search(error)
    return match[1] if match else ""


def _json_entries(lines: Iterable[str]) -> Iterator[Mapping[str, Any]]:
    """Yield the log lines that are JSON objects, parsed, and skip all other lines."""
    for line in lines:
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        if isinstance(entry, Mapping):
            yield entry


def _troubles_in_record(record: Mapping[str, Any]) -> set[Trouble]:
    """Return the known problems that a PostgreSQL log record names, if it is FATAL or PANIC."""
    if record.get("error_severity") not in _FATAL:
        return set()
    text = " ".join(str(record.get(part, "")) for part in ("message", "detail"))
    return {trouble for words, trouble in _SERVER_MESSAGES if words in text}


def _troubles_in_rewind_output(text: str) -> set[Trouble]:
    """Return the known problems in a FATAL or PANIC line that the server printed under pg_rewind.

    A former primary recovers under pg_rewind first, and its messages are then plain text, not JSON records.
    """
    if not any(f" {severity}:  " in text for severity in _FATAL):
        return set()
    return {trouble for words, trouble in _SERVER_MESSAGES if words in text}
