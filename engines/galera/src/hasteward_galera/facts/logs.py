"""Reads the log of a server."""

from __future__ import annotations

import re

_DISK_FULL = re.compile(
    r"No space left on device|Disk is full|Disk full|OS errno 28|error(?: number|:)? 28\b|table '.*' is full"
    r"|Disk quota exceeded|exceeds available storage space|Errcode: 28\b|errno:? 28\b",
    re.IGNORECASE,
)
_REQUEST = re.compile(r"Requested size (\d+) .* exceeds available storage space")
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
_LONGEST = 200


def refused_to_bootstrap(log: str) -> bool:
    """Whether a server refused to bootstrap, because others may have newer data."""
    return "It may not be safe to bootstrap the cluster from this node" in log


def found_nobody(log: str) -> bool:
    """Whether a server gave up waiting for a Primary component."""
    return "failed to reach primary view" in log


def reports_damage(log: str) -> bool:
    """Whether a server has found its own files damaged or missing since it was last Synced."""
    errors = _ERROR.findall(_since_synced(log))
    return any(_DAMAGE.search(error) for error in errors)


def disk_full(log: str) -> bool:
    """Whether a log ends with the error of a full disk, or has it anywhere in a transfer that has failed."""
    lines = _since_synced(log).splitlines() if ended_in_transfer(log) else log.splitlines()[-40:]
    return any(_DISK_FULL.search(line) for line in lines) or refused_bytes(log) > 0


def refused_bytes(log: str) -> int:
    """The size of a file of Galera's cache for which there was no room; 0 if there is none."""
    return max(map(int, _REQUEST.findall(_since_synced(log))), default=0)


def ended_in_transfer(log: str) -> bool:
    """Whether a server began to receive a state transfer, and was not Synced afterwards."""
    return _TRANSFER.search(_since_synced(log)) is not None


def _since_synced(log: str) -> str:
    return log.rpartition("Synchronized with group")[2]


def decisive_line(log: str) -> str:
    """Why a server has ended or hangs: a full disk, else its first error since it was Synced; "" if none.

    The line is cut where a statement, a row or a secret could begin.
    """
    lines = _since_synced(log).splitlines()
    errors = [found[1] for line in lines if (found := _ERROR.search(line))]
    full = [found[1] for line in lines if (found := _COMPLAINT.search(line)) and _DISK_FULL.search(line)]
    causes = [one for one in errors if not _CONSEQUENCE.search(one)]
    # its last attempt to write is the one that it ended with, or waits for
    return _public(next(iter((*full[-1:], *causes, *errors)), "").partition("... (Expect up to")[0])


def _public(line: str) -> str:
    masked = _HARMLESS.sub(lambda found: "_" * len(found[0]), line)
    ends = [found.start() for found in (_QUOTE.search(masked), _PRIVATE.search(masked)) if found]
    end = min(*ends, len(line), _LONGEST)
    shown = "".join(one for one in line[:end] if one.isprintable()).strip()
    return shown if end == len(line) else f"{shown} ..."
