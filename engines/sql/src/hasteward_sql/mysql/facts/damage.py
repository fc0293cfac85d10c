"""Tells the server's errors about a damaged table from all others. Pure.

Only the errors listed here count as damage. A lost connection, a lock, a missing privilege or a full disk
says nothing about the table.
"""

from __future__ import annotations

import re

#: Errors of a storage engine: an I/O error, a crashed index or data file, a wrong file format, a file that is
#: too short, a wrong checksum, a corrupt index or table, and a missing tablespace.
_ENGINE_ERRORS = {5, 126, 127, 130, 134, 144, 145, 175, 176, 180, 194}
#: Errors of the server: a damaged definition or index, a crashed table, a missing or discarded tablespace.
_SERVER_ERRORS = {1033, 1034, 1194, 1195, 1712, 1812, 1814, 1877}
#: These only say that a file or an engine has failed. The cause is a further number in their text.
_WRAPPING_ERRORS = {2, 29, 1016, 1017, 1024, 1030}
_CAUSE = re.compile(r"(?:Got error|Errcode:|errno:?) (\d+)")
_NO_SUCH_FILE = 2
CLIENT_ERROR = re.compile(r"ERROR (\d+) \(\w+\)(?: at line \d+)?: (.*)")
_PASSING_TROUBLE = re.compile(
    r"Lock wait timeout|Deadlock found|Too many open files|No space left|Out of memory|was interrupted"
)


def is_damage(number: int, text: str) -> bool:
    """Return whether the server's error says that the files of a table are damaged or missing."""
    if number in _WRAPPING_ERRORS:
        cause = _CAUSE.search(text)
        return cause is not None and int(cause[1]) in {_NO_SUCH_FILE, *_ENGINE_ERRORS}
    return number in _SERVER_ERRORS | _ENGINE_ERRORS


def damage_in(message: str) -> str:
    """Return the server's words if the client's `message` reports a damaged table, otherwise ""."""
    error = CLIENT_ERROR.search(message)
    return error[2] if error and is_damage(int(error[1]), error[2]) else ""


def is_passing(reason: str) -> bool:
    """Return whether the `reason` for which the catalog could not open a table is not the table's fault."""
    return _PASSING_TROUBLE.search(reason) is not None


def has_lost_connection(message: str) -> bool:
    """Return whether a client's error says that the connection ended in a query, as it does in a crash."""
    return "ERROR 2013" in message
