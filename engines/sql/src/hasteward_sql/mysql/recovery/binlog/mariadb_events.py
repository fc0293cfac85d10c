"""Gives the changes that MariaDB logs in several steps the shape of ordinary events. Pure."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence

from hasteward_sql.mysql.recovery.binlog.log_events import GTID, HEADER, QUERY, ROWS, STATEMENTS, LogEvent

#: a piece of a row event that is larger than binlog_row_event_fragment_threshold (MariaDB 12.3)
_FRAGMENT = 172
#: the number of fragments, the number of this fragment from 1, flags
_FRAGMENT_HEAD = struct.Struct("<IIB")
#: this flag says that eight bytes with the size of the whole event follow
_HAS_SIZE = 1
#: the flags of a GTID event that lengthen it, before its second byte of flags
_HAS_COMMIT_ID = 2
_HAS_XID = 64 | 128
_FLAGS_AT = 12
#: the phases of binlog_alter_two_phase, in that second byte
_START_ALTER = 2
_COMMIT_ALTER = 4
_ROLLBACK_ALTER = 8
#: The last session variable of a COMMIT ALTER: this number, the phase, and eight bytes that name its start.
_PHASE_VARIABLE = b"\x82"
_PHASE_VARIABLE_SIZE = 10


class BrokenFragmentsError(ValueError):
    """The fragments of a row event are not all there, not in order, or of an unknown format."""


def as_ordinary_events(events: Iterable[LogEvent]) -> Iterator[LogEvent]:
    """Yield the events of a MariaDB log file, with each row event in one piece and each ALTER only once.

    Under ``binlog_alter_two_phase`` an ALTER is logged when it starts, and again when it commits or is rolled
    back. Only the commit changes the table, so the other two become empty transactions.
    """
    phase = 0
    for event in _joined(events):
        if event.kind == GTID:
            phase = _alter_phase(event)
        if event.kind not in STATEMENTS or not phase:
            yield event
        elif phase == _COMMIT_ALTER:
            yield _without_phase(event)
        else:
            yield event.no_op(standalone=True)


def _alter_phase(gtid: LogEvent) -> int:
    """Return the phase of a two-phase ALTER that this GTID event opens, or 0."""
    flags = gtid.body[_FLAGS_AT]
    if flags & _HAS_XID:
        return 0
    at = _FLAGS_AT + 1 + (8 if flags & _HAS_COMMIT_ID else 0)
    more_flags = int.from_bytes(gtid.body[at : at + 1], "little")
    return more_flags & (_START_ALTER | _COMMIT_ALTER | _ROLLBACK_ALTER)


def _without_phase(alter: LogEvent) -> LogEvent:
    """Return a COMMIT ALTER as an ordinary statement, which a replay can adapt like any other."""
    variables = alter.variables
    if not variables[-_PHASE_VARIABLE_SIZE:].startswith(_PHASE_VARIABLE):
        return alter
    _, schema, text = alter.statement()
    return alter.changed(alter.query_head(variables[:-_PHASE_VARIABLE_SIZE], schema) + text, QUERY)


def _joined(events: Iterable[LogEvent]) -> Iterator[LogEvent]:
    """Yield the events, replacing each series of fragments by the row event that it carries."""
    pieces: list[bytes] = []
    for event in events:
        if event.kind != _FRAGMENT:
            if pieces:
                raise BrokenFragmentsError(event.end)
            yield event
            continue
        total, number, flags = _FRAGMENT_HEAD.unpack_from(event.body)
        if number != len(pieces) + 1:
            raise BrokenFragmentsError(event.end)
        pieces.append(event.body[_FRAGMENT_HEAD.size + (8 if flags & _HAS_SIZE else 0) :])
        if number == total:
            yield _row_event(pieces, event)
            pieces = []


def _row_event(pieces: Sequence[bytes], last: LogEvent) -> LogEvent:
    """Return the event whose header and body are in `pieces`, at the position of the `last` fragment."""
    whole = b"".join(pieces)
    _, kind, *_ = HEADER.unpack_from(whole)
    if kind not in ROWS:
        raise BrokenFragmentsError(last.end)
    return last.changed(whole[HEADER.size :], kind)
