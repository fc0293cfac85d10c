"""Reads the log of a server."""

from __future__ import annotations

import re

_DISK_FULL = re.compile(
    r"No space left on device|Disk is full|Disk full|OS errno 28|error(?: number|:)? 28\b|table '.*' is full"
    r"|Disk quota exceeded|exceeds available storage space|Errcode: 28\b|errno:? 28\b",
    re.IGNORECASE,
)
_REFUSED_SIZE = re.compile(r"Requested size (\d+) .* exceeds available storage space")
_TRANSFER = re.compile(
    r"State transfer required|Requesting state transfer|Receiving IST|SST started on joiner"
)
_DAMAGE = re.compile(
    r"InnoDB: .*(?:corrupt|checksum mismatch|consists of zero bytes|bad Space ID|Missing FILE_CHECKPOINT)"
    # garbage in the first page can look like the flags of another product
    r"|InnoDB: (?:MySQL-8.0 tablespace|.*invalid flags|.*flags are invalid|Unsupported redo log format)"
    r"|InnoDB: File .*ib_logfile0 was not found|Can't open and lock privilege tables",
    re.IGNORECASE,
)
_ERROR = re.compile(r"\[(?:ERROR|FATAL)\]:? +(.+)")
_COMPLAINT = re.compile(r"\[(?:ERROR|FATAL|Warning)\]:? +(.+)")
#: errors that only follow from an earlier one
_CONSEQUENCE = re.compile(
    r"Aborting|Plugin '\w+' (?:init function|registration)|Plugin initialization aborted"
    r"|Unknown/unsupported storage engine|Failed to initialize plugins|Cleanup after exit|^\W*$"
)
#: what follows one of these is, or may be, a statement, a row or a secret
_PRIVATE = re.compile(
    r"""\b(?:Query|(?<!Slave )SQL|statement|value|record|tuple|row)\s*[:=(]|\b(?:entry|hex|asc)\s"""
    r"|\w*(?:password|auth|secret|token)\w*\s*[:=]"
    r"|://|--",
    re.IGNORECASE,
)
_QUOTE = re.compile(r"""['"`]""")
#: quoted text that is shown: a file of the server, a plugin, or the text of an error number
_HARMLESS = re.compile(
    r"""'(?:\.|/var/lib/mysql|/etc|/tmp)/[\w./#@-]*'|'(?:InnoDB|Aria|wsrep)'|(?<=\d )"[A-Za-z /-]+"|n't\b"""
)
_MAX_LENGTH = 200
_TAIL_LINES = 40


def refused_to_bootstrap(log: str) -> bool:
    """Return whether the server refused to bootstrap, because other members may have newer data."""
    return "It may not be safe to bootstrap the cluster from this node" in log


def found_no_primary_component(log: str) -> bool:
    """Return whether the server gave up waiting for a Primary component."""
    return "failed to reach primary view" in log


def reports_damage(log: str) -> bool:
    """Return whether the server has found its own files damaged or missing since it was last Synced."""
    errors = _ERROR.findall(_since_synced(log))
    return any(_DAMAGE.search(error) for error in errors)


def disk_full(log: str) -> bool:
    """Return whether the log shows that the server has run out of disk space.

    Normally only the last lines count; after a failed state transfer, all lines since the server was last
    Synced. A cache file that Galera could not allocate since then counts too.
    """
    lines = _since_synced(log).splitlines() if ended_in_transfer(log) else log.splitlines()[-_TAIL_LINES:]
    return any(_DISK_FULL.search(line) for line in lines) or refused_bytes(log) > 0


def refused_bytes(log: str) -> int:
    """Return the size of the largest cache file that Galera had no space for since it was Synced, or 0."""
    sizes = [int(size) for size in _REFUSED_SIZE.findall(_since_synced(log))]
    return max(sizes, default=0)


def ended_in_transfer(log: str) -> bool:
    """Return whether the server began to receive a state transfer and did not become Synced afterwards."""
    return _TRANSFER.search(_since_synced(log)) is not None


def _since_synced(log: str) -> str:
    """Return the part of the log after the server last became Synced, or the whole log if it never did."""
    return log.rpartition("Synchronized with group")[2]


def decisive_line(log: str) -> str:
    """Return the log message that best explains why a server has exited or hangs, or "" if there is none.

    Only messages since the server was last Synced count. The message is cut where a statement, a row or a
    secret could begin.
    """
    message = _root_cause(_since_synced(log).splitlines())
    return _redact(message.partition("... (Expect up to")[0])


def _root_cause(lines: list[str]) -> str:
    """Return the last message about a full disk, else the first error, else "".

    An error that only follows from an earlier error, such as "Aborting", is the last resort.
    """
    # The server's last attempt to write is the write that it exited with, or still waits for.
    for line in reversed(lines):
        complaint = _COMPLAINT.search(line)
        if complaint and _DISK_FULL.search(line):
            return complaint[1]
    errors = [match[1] for match in map(_ERROR.search, lines) if match]
    for error in errors:
        if not _CONSEQUENCE.search(error):
            return error
    return errors[0] if errors else ""


def _redact(line: str) -> str:
    """Return a log message that is safe to print: cut where a statement, a row or a secret could begin.

    An overlong message is cut too. " ..." marks the cut.
    """
    # Harmless quotes, such as file names, must not cause a cut. The mask keeps all offsets the same.
    masked = _HARMLESS.sub(lambda harmless: "_" * len(harmless[0]), line)
    end = min(len(line), _MAX_LENGTH)
    for pattern in (_QUOTE, _PRIVATE):
        if match := pattern.search(masked):
            end = min(end, match.start())
    shown = "".join(char for char in line[:end] if char.isprintable()).strip()
    return shown if end == len(line) else f"{shown} ..."
