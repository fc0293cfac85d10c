"""Adapts a dump for servers and clients of other versions. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward import HastewardError
from hasteward_sql.mysql.facts.scanner import (
    ANY_NAME,
    NAME_STR,
    ROWS_END,
    SANDBOX,
    Chunks,
    Unit,
    UnitKind,
    clauses,
    created_table,
    edited,
    insert_target,
    scan,
    tokens,
    unquoted,
)

#: some clients reject the sandbox command, always or when they read from a pipe
_SANDBOX_ERROR = "Unknown command '\\-'"


def strip_sandbox(text: bytes) -> bytes:
    """Return the statements without MariaDB's sandbox command, which some clients reject."""
    return b"".join(unit.data for unit in scan([text]) if not SANDBOX.fullmatch(unit.data))


def rejects_sandbox(error: HastewardError) -> bool:
    """Return whether the client failed at the sandbox command: the first line, so nothing was loaded."""
    return _SANDBOX_ERROR in error.message


def strip_first_sandbox(chunks: Chunks) -> Iterator[bytes | memoryview]:
    """Yield a dump without MariaDB's sandbox command, which can only be in the first chunk."""
    parts = iter(chunks)
    yield strip_sandbox(bytes(next(parts, b"")))
    yield from parts


_AUTOCOMMIT_OFF = re.compile(rb"\A(SET [\w@=, ]*?\bautocommit=)0(?=;\n)", re.IGNORECASE)


def with_autocommit(chunks: Chunks) -> Iterator[bytes]:
    """Return the dump changed so that each INSERT is committed by itself.

    Since MariaDB 11.8, or with no-autocommit, all rows of a table are one transaction, which Galera holds in
    memory and replicates as one write-set.
    """

    def change(unit: Unit) -> bytes:
        return _AUTOCOMMIT_OFF.sub(rb"\g<1>1", unit.data) if unit.kind is UnitKind.STATEMENT else unit.data

    return edited(chunks, change)


_UNCHECKED = b"/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;\n"


def with_unique_checks(chunks: Chunks) -> Iterator[bytes]:
    """Return the dump with UNIQUE_CHECKS on, so that every duplicate is an error that names its key."""
    checked = _UNCHECKED.replace(b"=0", b"=1")
    return edited(chunks, lambda unit: checked if unit.data == _UNCHECKED else unit.data)


#: a trigger or an event, which the dump program writes in three versioned comments
_WRAPPED = re.compile(rb"\A/\*!\d+ CREATE\*/ /\*!\d+ (DEFINER=.*?)\*/ /\*!\d+ (.*?)\s*\*/ ?(;;+)$", re.DOTALL)


def unwrapped(programs: bytes) -> bytes:
    """Return dumped programs with triggers and events taken out of their versioned comments.

    The client could otherwise mistake ``*/`` in a string for the end of the comment.
    """
    return b"".join(_WRAPPED.sub(rb"CREATE \1 \2\n\3", unit.data) for unit in scan([programs]))


#: row end of a current row in a system-versioned table; MariaDB 11.5 moved it to 2106, because its timestamps
#: are unsigned 32 bits
_ROW_END = b"'2038-01-19 03:14:07.999999'"
_ROW_END_SINCE_11_5 = b"'2106-02-07 06:28:15.999999'"
_CHANGED_IN = (11, 5)


def needs_new_row_end(was: tuple[int, ...], now: tuple[int, ...]) -> bool:
    """Return whether a dump of version `was` needs its ROW END values rewritten for version `now`.

    MariaDB 11.5 has moved the ROW END that marks a current system-versioned row from 2038 to 2106. It would
    take the current rows of an older dump for history.
    """
    return was < _CHANGED_IN <= now


def with_new_row_end(chunks: Chunks) -> Iterator[bytes]:
    """Return the dump with the ROW END value that marks current system-versioned rows since MariaDB 11.5."""
    return edited(chunks, _RowEndRewriter().rewrite)


_PERIOD = re.compile(rb"PERIOD FOR SYSTEM_TIME \(%b, (%b)\)" % (ANY_NAME, ANY_NAME))
_SIGN = re.compile(rb"\\.|[(,']")


class _RowEndRewriter:
    """Replaces the ROW END value of current rows in a stream, without holding a whole row in memory."""

    def __init__(self) -> None:
        self._columns: list[str] = []
        #: the ROW END column of the last table; empty if that is not versioned
        self._end_column = ""
        #: that column's position in the rows that are being read; None if they lack it
        self._end_position: int | None = None
        self._position = 0
        self._in_string = False
        self._held_back = b""

    def rewrite(self, unit: Unit) -> bytes:
        """Return a unit of the dump with new row ends. Its last bytes may be held back for the next call."""
        if created_table(unit):
            self._read_definition(unit.data)
        elif unit.kind is UnitKind.INSERT:
            self._end_position = self._find_end_position(unit)
        data = self._held_back + unit.data
        self._held_back = b""
        if unit.kind is UnitKind.ROWS and self._end_position is not None:
            return self._rewrite_rows(data)
        return data

    def _read_definition(self, create: bytes) -> None:
        """Remember the columns of a CREATE TABLE, and its ROW END column if it is system-versioned."""
        _, definitions, options = clauses(create)
        declared = [unquoted(period[1]) for period in map(_PERIOD.match, definitions) if period]
        end_column = declared[0] if declared else "row_end"
        self._end_column = end_column if b"VERSIONING" in tokens(options) else ""
        self._columns = [unquoted(tokens(clause)[0]) for clause in definitions]

    def _find_end_position(self, insert: Unit) -> int | None:
        """Return the position of the ROW END column in the rows of an INSERT; None if they lack it."""
        if not self._end_column:
            return None
        _, listed = insert_target(insert)
        columns = listed or self._columns
        return columns.index(self._end_column) if self._end_column in columns else None

    def _rewrite_rows(self, data: bytes) -> bytes:
        """Replace the old row end in a chunk of rows, counting commas outside of strings to find the column.

        The end of the chunk is held back, because it may have only the first half of a timestamp.
        """
        rows = bytearray(data)
        end = len(data) if data.endswith(ROWS_END) else max(0, len(data) - len(_ROW_END))
        for sign in _SIGN.finditer(data):
            offset = sign.start()
            if offset >= end:
                break
            end = max(end, sign.end())
            if sign[0] == b"'":
                self._in_string = not self._in_string
                if self._position == self._end_position and data.startswith(_ROW_END, offset):
                    rows[offset : offset + len(_ROW_END)] = _ROW_END_SINCE_11_5
            elif not self._in_string:
                self._position = 0 if sign[0] == b"(" else self._position + 1
        self._held_back = bytes(rows[end:])
        return bytes(rows[:end])


_DEFAULT_ROLE = re.compile(rf" DEFAULT ROLE ({NAME_STR}@{NAME_STR}(?:,{NAME_STR}@{NAME_STR})*)")


def without_default_role(create: str) -> tuple[str, str]:
    """Split the default role off CREATE USER: MySQL accepts it only after the role was granted."""
    clause = _DEFAULT_ROLE.search(create)
    return (_DEFAULT_ROLE.sub("", create, count=1), clause[1]) if clause else (create, "")
