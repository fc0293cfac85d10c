"""Adapts a dump for servers and clients of other versions. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward import HastewardError
from hasteward_sql.mysql.scanner import (
    ANY_NAME,
    NAME_STR,
    ROWS_END,
    SANDBOX,
    Chunks,
    Kind,
    Unit,
    clauses,
    created,
    edited,
    inserted,
    scan,
    tokens,
    unquoted,
)

#: some clients reject the sandbox command, always or when they read from a pipe
_NOT_KNOWN = "Unknown command '\\-'"


def strip_sandbox(text: bytes) -> bytes:
    """The statements without the sandbox command."""
    return b"".join(unit.data for unit in scan([text]) if not SANDBOX.fullmatch(unit.data))


def rejects_sandbox(error: HastewardError) -> bool:
    """Whether the client failed at the sandbox command. It is the first line, so nothing was loaded."""
    return _NOT_KNOWN in error.message


def strip_first_sandbox(chunks: Chunks) -> Iterator[bytes | memoryview]:
    """The same for a stream, where only the first chunk can hold it."""
    parts = iter(chunks)
    yield strip_sandbox(bytes(next(parts, b"")))
    yield from parts


_AUTOCOMMIT_OFF = re.compile(rb"\A(SET [\w@=, ]*?\bautocommit=)0(?=;\n)", re.IGNORECASE)


def with_autocommit(chunks: Chunks) -> Iterator[bytes]:
    """A dump that commits each INSERT. Since MariaDB 11.8, or with no-autocommit, all rows of a table are one
    transaction, which Galera holds in memory and replicates as one write-set.
    """

    def change(unit: Unit) -> bytes:
        return _AUTOCOMMIT_OFF.sub(rb"\g<1>1", unit.data) if unit.kind is Kind.STATEMENT else unit.data

    return edited(chunks, change)


_UNCHECKED = b"/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;\n"


def with_unique_checks(chunks: Chunks) -> Iterator[bytes]:
    """A dump in which every duplicate is an error that names its key."""
    checked = _UNCHECKED.replace(b"=0", b"=1")
    return edited(chunks, lambda unit: checked if unit.data == _UNCHECKED else unit.data)


#: a trigger or an event, which the dump program writes in three versioned comments
_WRAPPED = re.compile(rb"\A/\*!\d+ CREATE\*/ /\*!\d+ (DEFINER=.*?)\*/ /\*!\d+ (.*?)\s*\*/ ?(;;+)$", re.DOTALL)


def unwrapped(programs: bytes) -> bytes:
    """Triggers and events as plain statements: the client can take ``*/`` in a text for a comment's end."""
    return b"".join(_WRAPPED.sub(rb"CREATE \1 \2\n\3", unit.data) for unit in scan([programs]))


#: row end of a current row in a system-versioned table; MariaDB 11.5 moved it to 2106, because its timestamps
#: are unsigned 32 bits
_ROW_END = b"'2038-01-19 03:14:07.999999'"
_ROW_END_SINCE_11_5 = b"'2106-02-07 06:28:15.999999'"
_CHANGED_IN = (11, 5)


def needs_new_row_end(was: tuple[int, ...], now: tuple[int, ...]) -> bool:
    """Whether rows that are current in the version `was` would be history in `now`."""
    return was < _CHANGED_IN <= now


def with_new_row_end(chunks: Chunks) -> Iterator[bytes]:
    """A dump with the row end of current rows that the newer version uses. No other value changes."""
    return edited(chunks, _RowEnds().changed)


_PERIOD = re.compile(rb"PERIOD FOR SYSTEM_TIME \(%b, (%b)\)" % (ANY_NAME, ANY_NAME))
_SIGN = re.compile(rb"\\.|[(,']")


class _RowEnds:
    """Counts the values in the rows of versioned tables. No row is held whole."""

    def __init__(self) -> None:
        self._columns: list[str] = []
        #: the ROW END column of the last table; empty if that is not versioned
        self._end = ""
        #: its position in the rows that are being read; None if they lack it
        self._wanted: int | None = None
        self._position, self._in_text, self._held = 0, False, b""

    def changed(self, unit: Unit) -> bytes:
        """What stands in place of this unit; the last bytes of rows may come with the next."""
        if created(unit):
            _, own, options = clauses(unit.data)
            end = next((unquoted(period[1]) for period in map(_PERIOD.match, own) if period), "row_end")
            self._end = end if b"VERSIONING" in tokens(options) else ""
            self._columns = [unquoted(tokens(clause)[0]) for clause in own]
        elif unit.kind is Kind.INSERT:
            names = (inserted(unit)[1] or self._columns) if self._end else []
            self._wanted = names.index(self._end) if self._end in names else None
        data, self._held = self._held + unit.data, b""
        return self._values(data) if unit.kind is Kind.ROWS and self._wanted is not None else data

    def _values(self, data: bytes) -> bytes:
        rows = bytearray(data)
        done = len(data) if data.endswith(ROWS_END) else max(0, len(data) - len(_ROW_END))
        for sign in _SIGN.finditer(data):
            if (at := sign.start()) >= done:
                break
            done = max(done, sign.end())
            if sign[0] == b"'":
                self._in_text = not self._in_text
                if self._position == self._wanted and data.startswith(_ROW_END, at):
                    rows[at : at + len(_ROW_END)] = _ROW_END_SINCE_11_5
            elif not self._in_text:
                self._position = 0 if sign[0] == b"(" else self._position + 1
        self._held = bytes(rows[done:])
        return bytes(rows[:done])


_DEFAULT_ROLE = re.compile(rf" DEFAULT ROLE ({NAME_STR}@{NAME_STR}(?:,{NAME_STR}@{NAME_STR})*)")


def without_default_role(create: str) -> tuple[str, str]:
    """Split the default role off CREATE USER: MySQL accepts it only after the role was granted."""
    found = _DEFAULT_ROLE.search(create)
    return (_DEFAULT_ROLE.sub("", create, count=1), found[1]) if found else (create, "")
