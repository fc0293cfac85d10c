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
from typing import Any

from hasteward_cnpg.evidence import Trouble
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
#: it streams; a rejected receiver logs this too, with the error right after it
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


class _Weight(IntEnum):
    """How well a line explains that a server is down."""

    #: the instance manager mostly repeats that the server has ended
    MANAGER = 1
    RECEIVER = 2
    #: follows a PANIC, but is all there is if the process was killed
    CRASH = 3
    SERVER = 4


def last_error(lines: Iterable[str]) -> str:
    """The line that best explains why the server is down or does not stream; "" if there is none.

    Only the message is taken, and of clients' sessions only a PANIC: details, statements and the errors of
    sessions contain rows.
    """
    weight, text = 0, ""
    for entry in _entries(lines):
        record = entry.get("record")
        message = str(record.get("message", "")) if isinstance(record, Mapping) else ""
        if _READY in message or _STREAMS in message:
            weight, text = 0, ""
        found = _record_error(record) if isinstance(record, Mapping) else _plain_error(entry)
        if found is not None and found[0] >= weight and not _ROUTINE.search(found[1]):
            weight, text = found
    return without_secrets(text)


def _record_error(record: Mapping[str, Any]) -> tuple[_Weight, str] | None:
    severity, message = record.get("error_severity"), str(record.get("message", ""))
    if severity != "PANIC" and (record.get("user_name") or record.get("connection_from")):
        return None
    if severity in _FATAL:
        receiver = record.get("backend_type") == "walreceiver"
        return _Weight.RECEIVER if receiver else _Weight.SERVER, f"{severity}: {message}"
    return (_Weight.CRASH, message) if _CRASH.search(message) else None


def _plain_error(entry: Mapping[str, Any]) -> tuple[_Weight, str] | None:
    text = str(entry.get("msg", ""))
    if found := _PLAIN_ERROR.search(text):
        return _Weight.SERVER, found[0]
    if any(words in text for words, _ in _MANAGER_MESSAGES):
        return _Weight.CRASH, text
    if entry.get("level") == "error":
        return _Weight.MANAGER, ": ".join(filter(None, (text, str(entry.get("error", "")))))
    return None


def failed_write(lines: Iterable[str], now: datetime) -> FailedWrite | None:
    """The last write that the file system has refused since the server became ready."""
    found = None
    for entry in _entries(lines):
        record = entry.get("record")
        if not isinstance(record, Mapping):
            continue
        message, age = str(record.get("message", "")), age_of(entry.get("ts"), now)
        if _READY in message:
            found = None
        elif age is not None and (error := _WRITE_ERROR.match(message)):
            found = FailedWrite(without_secrets(error[0]), age, for_space=error[1] == _NO_SPACE)
    return found


def troubles(lines: Iterable[str]) -> frozenset[Trouble]:
    """Problems in the log since the server last became ready or streamed; earlier ones are resolved."""
    found: set[Trouble] = set()
    for entry in _entries(lines):
        record = entry.get("record")
        if isinstance(record, Mapping):
            message = str(record.get("message", ""))
            if _READY in message or _STREAMS in message:
                found.clear()
            found |= _of_record(record)
        else:
            text = str(entry.get("msg", ""))
            found |= {trouble for words, trouble in _MANAGER_MESSAGES if words in text}
            if entry.get("logger") == _REWIND:
                found |= _of_rewind(text)
    return frozenset(found)


def login_troubles(error: str) -> frozenset[Trouble]:
    """Problems that the error of our own login shows. The log is no source for them: a client's session may
    fail on a database that is just being dropped.
    """
    return frozenset({Trouble.NO_LOGIN} if _LOGIN_DAMAGE.search(error) else ())


def _entries(lines: Iterable[str]) -> Iterator[Mapping[str, Any]]:
    for line in lines:
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        if isinstance(entry, Mapping):
            yield entry


def _of_record(record: Mapping[str, Any]) -> set[Trouble]:
    if record.get("error_severity") not in _FATAL:
        return set()
    text = " ".join(str(record.get(part, "")) for part in ("message", "detail"))
    return {trouble for words, trouble in _SERVER_MESSAGES if words in text}


def _of_rewind(text: str) -> set[Trouble]:
    if not any(f" {severity}:  " in text for severity in _FATAL):
        return set()
    return {trouble for words, trouble in _SERVER_MESSAGES if words in text}
