"""Parses Galera's files and the status of a server."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from uuid import UUID

from hasteward import Absent, Answer
from hasteward_galera.evidence import FileFacts, Grastate, Position, Recovered, ServerFacts, View, Volume
from hasteward_galera.facts.logs import decisive_line, disk_full
from hasteward_galera.resources import ZERO

_UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")
_RECOVERED = re.compile(r"WSREP: Recovered position: ([0-9a-f-]{36}):(-?\d+)")
#: MariaDB's GTID: domain, server id and sequence number
_GTID = re.compile(r"(\d+)-\d+-(\d+)")
#: A UUID of version 1 counts tenths of a microsecond from this day.
_UUID_EPOCH = datetime(1582, 10, 15, tzinfo=UTC)
#: the view type of a Primary component in gvwstate.dat
_PRIMARY_VIEW = "3"
#: a higher seqno is impossible and means damage
_MAX_SEQNO = 1_000_000_000_000
_DF_FIELDS = 5
#: the exit status with which the script reports a missing file
_FILE_MISSING = 3
#: exit statuses of a server that has skipped the recovery, could not be run, or was interrupted or killed
_INCONCLUSIVE_STATUSES = frozenset({0, 126, 127, 129, 130, 137, 143})
_NO_MEMORY = re.compile(r"Cannot allocate memory|Out of memory|std::bad_alloc", re.IGNORECASE)


def position(uuid: str, seqno: int) -> Position | None:
    """Return a validated position, or None for Galera's placeholders: the zero UUID and seqno -1.

    Raises ValueError for impossible values.
    """
    if not _UUID.fullmatch(uuid):
        raise ValueError(f"{uuid!r} is not a UUID")
    if seqno > _MAX_SEQNO:
        raise ValueError(f"seqno {seqno} is impossible: the file or the server is damaged")
    return None if uuid == ZERO or seqno < 0 else Position(uuid, seqno)


def began_before(uuid: str, time: datetime) -> bool:
    """Return whether a cluster is known to have got its UUID by `time`. Galera makes it from the clock."""
    parsed = UUID(uuid)
    return parsed.version == 1 and _UUID_EPOCH + timedelta(seconds=parsed.time // 10**7) <= time


def has_gtid(gtids: str, wanted: str) -> bool:
    """Return whether a list such as ``[0-1-124,1-1-2]`` has reached the GTID `wanted` in its domain."""
    wanted_domain, _, wanted_number = wanted.split("-")
    numbers = (int(number) for domain, number in _GTID.findall(gtids) if domain == wanted_domain)
    return max(numbers, default=0) >= int(wanted_number)


def parse_grastate(text: str) -> Grastate:
    """Parse ``grastate.dat``, with lines such as ``seqno:   353``.

    Raises ValueError if a field is missing or invalid.
    """
    fields = dict(re.findall(r"^(uuid|seqno|safe_to_bootstrap):\s*(\S+)\s*$", text, re.MULTILINE))
    try:
        uuid = fields["uuid"]
        seqno = int(fields["seqno"])
        safe = fields["safe_to_bootstrap"]
    except KeyError as error:
        raise ValueError(f"grastate.dat has no {error.args[0]}") from error
    if safe not in {"0", "1"}:
        raise ValueError(f"grastate.dat has an invalid safe_to_bootstrap: {safe}")
    return Grastate(uuid, seqno, safe == "1", position(uuid, seqno))


def parse_gvwstate(text: str, uuid: str) -> View | None:
    """Return the Primary component in ``gvwstate.dat``, or None if the last component was not Primary.

    The file has a line ``view_id: TYPE ...``, and a line ``member: NODE_UUID ...`` for each node. It does not
    contain the cluster's state UUID, so the caller passes the `uuid` of the member's data.
    """
    view_type = re.search(r"^view_id: (\d+) ", text, re.MULTILINE)
    if view_type is None:
        raise ValueError("gvwstate.dat has no view_id")
    nodes = re.findall(r"^member: ([0-9a-f-]{36}) ", text, re.MULTILINE)
    if view_type[1] != _PRIMARY_VIEW or not nodes:
        return None
    return View(uuid, frozenset(nodes))


def parse_files(answers: Mapping[str, Answer]) -> FileFacts:
    """Parse the state files and schema names of a stopped server.

    A damaged ``grastate.dat`` or ``gvwstate.dat`` is ignored, because InnoDB may still have the position and
    the view.
    """
    grastate = None
    if _has_content(answers["grastate"]):
        with contextlib.suppress(ValueError):
            grastate = parse_grastate(answers["grastate"].text)
    view = None
    if _has_content(answers["gvwstate"]):
        uuid = grastate.uuid if grastate is not None else ZERO
        with contextlib.suppress(ValueError):
            view = parse_gvwstate(answers["gvwstate"].text, uuid)
    return FileFacts(
        grastate,
        view,
        transfer=answers["transfer"].text.strip() == "unfinished",
        schemas=tuple(answers["schemas"].text.split("/")[:-1]),  # a slash follows each name
    )


def _has_content(answer: Answer) -> bool:
    """Return whether the file in `answer` exists and is not empty. Raises ValueError if it was unreadable."""
    if answer.exit_status not in {0, _FILE_MISSING}:
        raise ValueError(f"it could not be read: {answer.text[-200:]}")
    return answer.exit_status == 0 and bool(answer.text.strip())


def parse_recovered(answers: Mapping[str, Answer]) -> Recovered | Absent:
    """Parse the position and the last view that ``--wsrep-recover`` found in a stopped server's files.

    The last line ``WSREP: Recovered position: UUID:SEQNO`` counts, because the log may contain older lines.
    Return Absent if the files themselves give no position, so that a retry would not help. Raise ValueError
    if the recovery failed for another reason, such as a full disk or lack of memory.
    """
    status = answers["recover"].exit_status
    log = answers["recover"].text
    positions = _RECOVERED.findall(log)
    if status != 0 or not positions:
        skipped = "WSREP: disabled, skipping position recovery"
        logged_cause = skipped if skipped in log else decisive_line(log)
        why = logged_cause or f"it exited with {status}"
        text = f"wsrep-recover printed no position: {why}"
        if status in _INCONCLUSIVE_STATUSES or disk_full(log) or _NO_MEMORY.search(log):
            raise ValueError(text)
        return Absent(text)
    uuid, seqno = positions[-1]
    if int(seqno) > _MAX_SEQNO:
        return Absent(f"wsrep-recover printed the impossible seqno {seqno}")
    view = None
    if answers["view"].exit_status == 0:
        view = parse_view([line.split("\t") for line in answers["view"].text.splitlines()])
    missing_tables = frozenset(answers["missing"].text.split()) if "missing" in answers else frozenset[str]()
    return Recovered(position(uuid, int(seqno)), view, missing_tables)


def parse_view(rows: list[list[str]]) -> View | None:
    """Return the view (the cluster's membership) stored in ``mysql.wsrep_cluster``, or None if there is none.

    A view is one row ``view CLUSTER_UUID`` and a row ``member NODE_UUID NODE_NAME`` for each member. Other
    rows are ignored.
    """
    cluster_uuids = [row[1] for row in rows if row[0] == "view"]
    members = [(row[1], row[2]) for row in rows if row[0] == "member"]
    if len(cluster_uuids) != 1 or not members:
        return None
    nodes = frozenset(node for node, _ in members)
    names = frozenset(name for _, name in members)
    return View(cluster_uuids[0], nodes, names)


def parse_server(answer: Answer) -> ServerFacts:
    """Parse a server's Galera status, which has a name and a value on each line, separated by a tab.

    Names may be upper or lower case. A missing required value is an error, never "off". Raises ValueError if
    the answer is incomplete (with the client's message) or Galera is disabled.
    """
    rows = [line.split("\t") for line in answer.text.splitlines()]
    status = {row[0].lower(): row[1] for row in rows if len(row) == 2}  # noqa: PLR2004  name and value
    if "hasteward_end" not in status:
        client_message = " ".join(answer.text.split())[-300:]
        raise ValueError(client_message or f"the client exited with {answer.exit_status}")
    if status.get("wsrep_on_now", "OFF") != "ON" or "wsrep_cluster_state_uuid" not in status:
        raise ValueError("the server answers, but Galera is disabled")
    is_primary = status["wsrep_cluster_status"] == "Primary"
    uuid = status["wsrep_cluster_state_uuid"]
    seqno = int(status["wsrep_last_committed"])
    size = int(status["wsrep_cluster_size"])
    view = parse_view(rows)
    node = status.get("wsrep_gcomm_uuid", "")
    if view is not None and is_primary and (len(view.nodes) != size or node not in view.nodes):
        view = None  # the table describes another component
    return ServerFacts(
        version=status["hasteward_version"],
        uuid=uuid,
        seqno=seqno,
        primary=is_primary,
        state=status["wsrep_local_state_comment"],
        ready=status["wsrep_ready"] == "ON",
        connected=status["wsrep_connected"] == "ON",
        size=size,
        node=node,
        position=position(uuid, seqno) if _UUID.fullmatch(uuid) else None,
        view=view,
        desynced=status.get("hasteward_desync", "0") == "1",
        queue=int(status.get("wsrep_local_recv_queue", "0")),
        paused=float(status.get("wsrep_flow_control_paused", "0")),
        empty=status.get("hasteward_schemas") == "0",
        throttling=status.get("wsrep_flow_control_requested", "").lower() == "true",
        has_events=status.get("hasteward_events", "0") != "0",
    )


def parse_volume(answer: Answer, du: Answer | None = None, faults: Answer | None = None) -> Volume:
    """Parse the size, usage and write faults of the volume that holds a data directory.

    `answer` is from ``df -P -k``; its last line is ``DEVICE SIZE USED AVAILABLE PERCENT MOUNT``. `du` is from
    ``du -sk``. `faults` may contain "read-only", "no-inodes" and "emptied". Raises ValueError if df failed.
    """
    if answer.exit_status != 0:
        raise ValueError(answer.text[-200:] or "df failed")
    fields = answer.text.splitlines()[-1].split()
    if len(fields) < _DF_FIELDS:
        raise ValueError(f"df printed {answer.text[-100:]!r}")
    data_bytes = int(du.text.split()[0]) * 1024 if du is not None and du.text.strip() else None
    fault_names = faults.text.split() if faults is not None else []
    return Volume(
        size=int(fields[-5]) * 1024,
        free=int(fields[-3]) * 1024,
        data=data_bytes,
        read_only="read-only" in fault_names,
        no_inodes="no-inodes" in fault_names,
        emptied="emptied" in fault_names,
    )
