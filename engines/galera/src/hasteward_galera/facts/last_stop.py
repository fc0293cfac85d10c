"""Reads where a member stopped, from what its restarted server shows while it waits for a Primary component.

A starting server resets the seqno in ``grastate.dat`` to -1, but logs the old content first::

    WSREP: Found saved state: 4a5aafaf-04ea-11f2-ac27-720e34af6e7c:353, safe_to_bootstrap: 1

That log is gone after two restarts. But after a clean shutdown, Galera's cache ends at the same position::

    WSREP: Recovering GCache ring buffer: found gapless sequence 4-353

A server does not open InnoDB until it has joined, so the table with the last component is unchanged too.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from hasteward import Answer
from hasteward_galera.evidence import LastStop, Position, View
from hasteward_galera.facts.galera import parse_grastate, position

#: $1 data directory; $2 limit in KiB for the files from which a position is recovered; $3 directory of the
#: option files. The few rows of each table are all on the root page of its index, the fourth page.
WAITING_FILES: Final = r"""
echo "@@ grastate 0"; cat "$1/grastate.dat" 2>/dev/null; echo
echo "@@ members 0"
dd if="$1/mysql/wsrep_cluster_members.ibd" bs=16384 skip=3 count=1 2>/dev/null | base64
echo "@@ view 0"
dd if="$1/mysql/wsrep_cluster.ibd" bs=16384 skip=3 count=1 2>/dev/null | base64
k=$(cd "$1" && du -ck ibdata* ib_logfile* undo[0-9]* mysql 2>/dev/null | tail -n 1 | cut -f 1)
echo "@@ obstacles 0"
[ "${k:-0}" -le "$2" ] || echo "too large"
grep -Rqsi '^[^#]*innodb.encrypt' "$3" /proc/1/cmdline && echo "encrypted"
exit 0
"""

_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_START = "WSREP: Found saved state: "
_SAVED_STATE = re.compile(rf"({_UUID}):(-1|\d{{1,12}}), safe_to_bootstrap: ([01])")
_CACHE_END = re.compile(r"WSREP: Recovering GCache ring buffer: found gapless sequence \d+-(\d{1,12})\b")
#: there is no gvwstate.dat, which only a crash leaves behind
_NO_CRASH = "WSREP: restore pc from disk failed"
_JOINED = "WSREP: New COMPONENT: primary = yes"

# The records of an InnoDB page are a linked list from "infimum" to "supremum". Each has a header of five
# bytes, which begins with flags and ends with the distance to the next record.
_INFIMUM_OFFSET = 99
_SUPREMUM_OFFSET = 112
_HEADER_BYTES = 5
_DELETED_FLAG = 0x20
#: node_uuid, InnoDB's transaction id and roll pointer, cluster_uuid, node_name
_MEMBER_ROW = re.compile(rf"({_UUID}).{{13}}({_UUID})([ -~]{{32}})".encode(), re.DOTALL)
#: cluster_uuid, transaction id and roll pointer, view_id, view_seqno (InnoDB inverts its sign bit)
_VIEW_ROW = re.compile(rf"({_UUID}).{{13}}.{{8}}\x80(.{{7}})".encode(), re.DOTALL)


def parse_last_stop(log: str) -> LastStop | None:
    """Return where a server last stopped, from the log of one or more consecutive starts since then.

    Return None if the log contains no start.
    """
    stop = None
    for start in log.split(_START)[1:]:
        stop = _parse_start(start, stop)
    return stop


def _parse_start(log: str, before: LastStop | None) -> LastStop | None:
    """Return where the server had stopped according to the log of one start, or None if it is unreadable.

    `log` begins with the saved state, ``UUID:353, safe_to_bootstrap: 1``. If that has no position (seqno -1),
    the position comes from the previous start (`before`) or, after a clean shutdown, from Galera's cache.
    """
    saved = _SAVED_STATE.match(log)
    if saved is None:
        return None
    uuid, seqno, safe_to_bootstrap = saved.groups()
    stopped_at = position(uuid, int(seqno))
    if stopped_at is None:
        if before is not None and before.uuid == uuid and not before.joined:
            # The previous server only waited, so the data is still where that server found it.
            stopped_at = before.position
        elif _NO_CRASH in log:
            stopped_at = _end_of_cache(log, uuid)
    return LastStop(uuid, stopped_at, safe=safe_to_bootstrap == "1", joined=_JOINED in log)


def _end_of_cache(log: str, uuid: str) -> Position | None:
    """Return the last position in Galera's write-set cache, as a starting server logs it.

    After a clean shutdown, that is where the server stopped. Return None if the log does not show it, or if
    the cache belongs to another history than `uuid`.
    """
    end = _CACHE_END.search(log)
    if end is None or f"UUID: {uuid}, offset" not in log:
        return None
    return position(uuid, int(end[1]))


def with_waiting_files(stop: LastStop, answers: Mapping[str, Answer]) -> LastStop:
    """Return `stop` with the current safe_to_bootstrap flag and, if it is reliable, the last stored view.

    `answers` is the output of `WAITING_FILES`, from a server that waits for a Primary component. Raises
    ValueError if ``grastate.dat`` could not be read.
    """
    # The operator reads the file, in which a person may have set the flag since the server started.
    grastate = parse_grastate(answers["grastate"].text)
    view = parse_members_page(base64.b64decode(answers["members"].text))
    if "obstacles" in answers:
        stop = replace(stop, recoverable=not answers["obstacles"].text.strip())
    # Only a clean shutdown is sure to have written the page.
    if stop.position is None or view is None or view.uuid != stop.uuid:
        return replace(stop, safe=grastate.safe)
    view_since = None
    if "view" in answers:
        view_since = parse_view_seqno(base64.b64decode(answers["view"].text), stop.uuid)
    return replace(stop, safe=grastate.safe, view=view, view_since=view_since)


def parse_view_seqno(page: bytes, uuid: str) -> int | None:
    """Return the seqno at which the last component formed, from an InnoDB page of ``mysql.wsrep_cluster``.

    Return None if the page has an unknown format or no row for the cluster `uuid`.
    """
    try:
        seqnos = {row[1].decode(): int.from_bytes(row[2]) for row in _rows(page, _VIEW_ROW)}
    except ValueError:
        return None
    return seqnos.get(uuid)


def parse_members_page(page: bytes) -> View | None:
    """Return the view (the cluster's membership) in an InnoDB page of ``mysql.wsrep_cluster_members``.

    Return None if the page has an unknown format, as with encryption or another page size, or if its rows do
    not name exactly one cluster UUID.
    """
    try:
        rows = [
            (row[1].decode(), row[2].decode(), row[3].decode().rstrip()) for row in _rows(page, _MEMBER_ROW)
        ]
    except ValueError:
        return None
    cluster_uuids = {cluster_uuid for _, cluster_uuid, _ in rows}
    if len(cluster_uuids) != 1:
        return None
    nodes = frozenset(node for node, _, _ in rows)
    names = frozenset(name for _, _, name in rows)
    return View(cluster_uuids.pop(), nodes, names)


def _rows(page: bytes, columns: re.Pattern[bytes]) -> Iterator[re.Match[bytes]]:
    """Yield a match of `columns` for each record of an InnoDB index page that is not marked as deleted.

    The records are a linked list from "infimum" to "supremum". Raises ValueError if the page is no index
    page, a record does not match, or the list has a cycle.
    """
    if not page.startswith(b"infimum", _INFIMUM_OFFSET):
        raise ValueError("not the page of an index")
    visited = set[int]()
    offset = _next_record(page, _INFIMUM_OFFSET)
    while offset != _SUPREMUM_OFFSET:
        row = columns.match(page, offset)
        if row is None or offset in visited:
            raise ValueError("not a list of such rows")
        visited.add(offset)
        flags = page[offset - _HEADER_BYTES]
        if not flags & _DELETED_FLAG:
            yield row
        offset = _next_record(page, offset)


def _next_record(page: bytes, offset: int) -> int:
    """Return the offset of the next InnoDB record; the two bytes before a record hold the distance to it."""
    return offset + int.from_bytes(page[offset - 2 : offset], signed=True)
