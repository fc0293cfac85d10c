"""Parses Galera's files and the status of a server."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping

from hasteward import Absent, Answer
from hasteward_galera.evidence import FileFacts, Grastate, Position, Recovered, ServerFacts, View, Volume
from hasteward_galera.facts.logs import decisive_line, disk_full
from hasteward_galera.resources import ZERO

_UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")
_RECOVERED = re.compile(r"WSREP: Recovered position: ([0-9a-f-]{36}):(-?\d+)")
#: the view type of a Primary component in gvwstate.dat
_PRIMARY_VIEW = "3"
#: a higher seqno is impossible and means damage
_MOST = 1_000_000_000_000
_DF_FIELDS = 4
#: exit statuses of a server that has skipped the recovery, could not be run, or was interrupted or killed
_NOT_ITS_FAULT = frozenset({0, 126, 127, 129, 130, 137, 143})
_NO_MEMORY = re.compile(r"Cannot allocate memory|Out of memory|std::bad_alloc", re.IGNORECASE)


def position(uuid: str, seqno: int) -> Position | None:
    """A position; None for Galera's placeholders, the zero UUID and -1. Raises ValueError for impossible
    values.
    """
    if not _UUID.fullmatch(uuid):
        raise ValueError(f"{uuid!r} is not a UUID")
    if seqno > _MOST:
        raise ValueError(f"seqno {seqno} is impossible: the file or the server is damaged")
    return None if uuid == ZERO or seqno < 0 else Position(uuid, seqno)


def parse_grastate(text: str) -> Grastate:
    """Parse ``grastate.dat``. Raises ValueError if a field is missing."""
    rows = dict(re.findall(r"^(uuid|seqno|safe_to_bootstrap):\s*(\S+)\s*$", text, re.MULTILINE))
    try:
        uuid, seqno, safe = rows["uuid"], int(rows["seqno"]), rows["safe_to_bootstrap"]
    except KeyError as error:
        raise ValueError(f"grastate.dat has no {error.args[0]}") from error
    if safe not in {"0", "1"}:
        raise ValueError(f"grastate.dat has an invalid safe_to_bootstrap: {safe}")
    return Grastate(uuid, seqno, safe == "1", position(uuid, seqno))


def parse_gvwstate(text: str, uuid: str) -> View | None:
    """The Primary component in ``gvwstate.dat``; None if the last component was not Primary.

    The file does not contain the history; `uuid` is that of the member's data.
    """
    head = re.search(r"^view_id: (\d+) ", text, re.MULTILINE)
    if head is None:
        raise ValueError("gvwstate.dat has no view_id")
    nodes = re.findall(r"^member: ([0-9a-f-]{36}) ", text, re.MULTILINE)
    if head[1] != _PRIMARY_VIEW or not nodes:
        return None
    return View(uuid, frozenset(nodes))


def parse_files(answers: Mapping[str, Answer]) -> FileFacts:
    """Parse the files of a stopped server. A damaged ``grastate.dat`` or ``gvwstate.dat`` is ignored, because
    InnoDB may have the position and the view.
    """
    grastate = None
    if _exists(answers["grastate"]):
        with contextlib.suppress(ValueError):
            grastate = parse_grastate(answers["grastate"].text)
    view = None
    if _exists(answers["gvwstate"]):
        with contextlib.suppress(ValueError):
            view = parse_gvwstate(answers["gvwstate"].text, grastate.uuid if grastate is not None else ZERO)
    return FileFacts(
        grastate,
        view,
        transfer=answers["transfer"].text.strip() == "unfinished",
        schemas=tuple(answers["schemas"].text.split("/")[:-1]),
    )


def _exists(answer: Answer) -> bool:
    """Whether the file exists and is not empty. Raises ValueError if that is unknown."""
    if answer.exit_status not in {0, 3}:
        raise ValueError(f"it could not be read: {answer.text[-200:]}")
    return answer.exit_status == 0 and bool(answer.text.strip())


def parse_recovered(answers: Mapping[str, Answer]) -> Recovered | Absent:
    """Parse the output of ``--wsrep-recover``; Absent if the files give no position, however often they are
    read. Raises ValueError if it has failed for another reason.

    The last line counts, because the log may contain older ones.
    """
    status, log = answers["recover"].exit_status, answers["recover"].text
    found = _RECOVERED.findall(log)
    if status != 0 or not found:
        skipped = "WSREP: disabled, skipping position recovery"
        why = skipped if skipped in log else decisive_line(log) or f"it exited with {status}"
        text = f"wsrep-recover printed no position: {why}"
        if status in _NOT_ITS_FAULT or disk_full(log) or _NO_MEMORY.search(log):
            raise ValueError(text)
        return Absent(text)
    if int(found[-1][1]) > _MOST:
        return Absent(f"wsrep-recover printed the impossible seqno {found[-1][1]}")
    uuid, seqno = found[-1]
    view = None
    if answers["view"].exit_status == 0:
        view = parse_view([line.split("\t") for line in answers["view"].text.splitlines()])
    return Recovered(position(uuid, int(seqno)), view)


def parse_view(rows: list[list[str]]) -> View | None:
    """The view in ``mysql.wsrep_cluster`` with its members; None if there is none."""
    heads = [row[1] for row in rows if row[0] == "view"]
    members = [(row[1], row[2]) for row in rows if row[0] == "member"]
    if len(heads) != 1 or not members:
        return None
    return View(heads[0], frozenset(node for node, _ in members), frozenset(name for _, name in members))


def parse_server(answer: Answer) -> ServerFacts:
    """Parse the status of a server. Raises ValueError with its message if it is unusable.

    Names may be upper or lower case. An unknown value is an error, never "off".
    """
    rows = [line.split("\t") for line in answer.text.splitlines()]
    status = {row[0].lower(): row[1] for row in rows if len(row) == 2}  # noqa: PLR2004  name and value
    if "hasteward_end" not in status:
        words = " ".join(answer.text.split())[-300:]
        raise ValueError(words or f"the client exited with {answer.exit_status}")
    if status.get("wsrep_on_now", "OFF") != "ON" or "wsrep_cluster_state_uuid" not in status:
        raise ValueError("the server answers, but Galera is disabled")
    primary = status["wsrep_cluster_status"] == "Primary"
    uuid, seqno = status["wsrep_cluster_state_uuid"], int(status["wsrep_last_committed"])
    size = int(status["wsrep_cluster_size"])
    view = parse_view(rows)
    node = status.get("wsrep_gcomm_uuid", "")
    if view is not None and primary and (len(view.nodes) != size or node not in view.nodes):
        view = None  # the table describes another component
    return ServerFacts(
        version=status["hasteward_version"],
        uuid=uuid,
        seqno=seqno,
        primary=primary,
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
    """Parse ``df -P -k`` and ``du -sk`` for one directory, and what else makes writes fail there."""
    if answer.exit_status != 0:
        raise ValueError(answer.text[-200:] or "df failed")
    fields = answer.text.splitlines()[-1].split()
    if len(fields) < _DF_FIELDS:
        raise ValueError(f"df printed {answer.text[-100:]!r}")
    data = int(du.text.split()[0]) * 1024 if du is not None and du.text.strip() else None
    found = faults.text.split() if faults is not None else []
    return Volume(
        size=int(fields[-5]) * 1024,
        free=int(fields[-3]) * 1024,
        data=data,
        read_only="read-only" in found,
        no_inodes="no-inodes" in found,
    )
