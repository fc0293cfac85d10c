"""Parses the JSON document of the query in `hasteward_cnpg.collect.server`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hasteward_cnpg.evidence import (
    DatabaseSize,
    Fork,
    Lsn,
    MemberEvidence,
    Receiver,
    ServerFacts,
    Slot,
    Standby,
    Trouble,
)
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.evidence.wal import Archiver
from hasteward_cnpg.facts.files import segment_start
from hasteward_cnpg.facts.lineage import parse_history
from hasteward_cnpg.facts.names import slot_name
from hasteward_sql.postgresql.facts.marks import marked_loading, read_kept

#: values of sync_state for standbys that commits wait for
_CONFIRMING = frozenset({"sync", "quorum"})


def _object(value: Any, what: str) -> Mapping[str, Any]:
    if not isinstance(value, Mapping):
        raise TypeError(f"{what} is {type(value).__name__}, not an object")
    return value


def _rows(document: Mapping[str, Any], key: str) -> list[Mapping[str, Any]]:
    rows = document[key]
    if not isinstance(rows, list):
        raise TypeError(f"{key} is {type(rows).__name__}, not a list")
    return [_object(row, key) for row in rows]


def _lsn(value: Any) -> Lsn | None:
    return None if value is None else Lsn.parse(str(value))


def _integer(value: Any, what: str) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{what} is {value!r}, not a number")
    return value


def _boolean(value: Any, what: str) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"{what} is {value!r}, neither true nor false")
    return value


def _text(value: Any) -> str:
    return "" if value is None else str(value)


def parse_server(document: Any) -> ServerFacts:
    """Parse the document. Raises ValueError if any part of it is invalid."""
    try:
        return _parse(_object(document, "the answer"))
    except KeyError as error:
        raise ValueError(f"the answer lacks {error.args[0]!r}") from error
    except TypeError as error:
        raise ValueError(str(error)) from error


def _parse(body: Mapping[str, Any]) -> ServerFacts:
    in_recovery = _boolean(body["in_recovery"], "in_recovery")
    receiver = None if body["receiver"] is None else _receiver(_object(body["receiver"], "receiver"))
    checkpoint = _integer(body["checkpoint_timeline"], "checkpoint_timeline")
    if not in_recovery:
        timeline = _integer(body["timeline"], "timeline")
    elif receiver is not None and receiver.timeline:
        timeline = max(receiver.timeline, checkpoint)
    else:
        control = max(checkpoint, _integer(body["recovery_timeline"], "recovery_timeline"))
        timeline = _replayed_timeline(control, body)
    current = _lsn(body["current"])
    if not in_recovery and current is None:
        raise ValueError("a primary returned no position")
    return ServerFacts(
        version=str(body["version"]),
        version_number=_integer(body["version_number"], "version_number"),
        system_id=str(body["system_id"]),
        in_recovery=in_recovery,
        timeline=timeline,
        checkpoint_timeline=checkpoint,
        current=current,
        received=_lsn(body["received"]) if in_recovery else None,
        replayed=_lsn(body["replayed"]) if in_recovery else None,
        last_replay=_text(body["last_replay"]),
        receiver=receiver,
        standbys=tuple(_standby(row) for row in _rows(body, "standbys")),
        slots=tuple(_slot(row) for row in _rows(body, "slots")),
        ancestors=_ancestors(timeline, body["histories"]),
        segment_bytes=_integer(body["segment_bytes"], "segment_bytes"),
        databases=tuple(
            DatabaseSize(
                str(row["name"]),
                row["size"],
                _boolean(row["connectable"], "connectable"),
                loading=marked_loading(row.get("comment")),
                undone=_is_undone(row),
            )
            for row in _rows(body, "databases")
        ),
        shadowed=_boolean(body["shadowed"], "shadowed"),
        replay_paused=_boolean(body["replay_paused"], "replay_paused"),
        replay_delay=_text(body.get("replay_delay")),
        uptime=None if body.get("uptime") is None else float(body["uptime"]),
        connections=_connections(body.get("connections")),
        synchronous=_synchronous(body.get("synchronous"), _rows(body, "standbys")),
        archiver=_archiver(body.get("archiver")),
    )


def _replayed_timeline(control: int, body: Mapping[str, Any]) -> int:
    """The timeline of a standby without a WAL receiver.

    pg_control learns of a new timeline only when a page or a restart point is written, which may take
    minutes. But a standby gets WAL of a later timeline only by following it. A history file alone proves
    nothing: a standby that is past the fork fetches that too.
    """
    replayed, size = _lsn(body["replayed"]), _integer(body["segment_bytes"], "segment_bytes")
    for name in sorted(map(str, body.get("first_segments") or ()), reverse=True):
        timeline = int(name[:8], 16)
        forks = _ancestors(timeline, body["histories"]) if timeline > control else None
        if not forks or replayed is None or control not in {fork.timeline for fork in forks}:
            continue
        if forks[-1].at < replayed and segment_start(name, size) < replayed:
            return timeline
    return control


def _archiver(row: Any) -> Archiver | None:
    if row is None:
        return None
    facts = _object(row, "archiver")
    waiting = _integer(facts["waiting"], "files to archive")
    stalled = float(facts["stalled"]) if waiting else 0.0
    return Archiver(waiting, _boolean(facts["failing"], "failing"), stalled)


def _connections(row: Any) -> Connections | None:
    if row is None:
        return None
    facts = _object(row, "connections")
    holder = _object(facts.get("holder") or {}, "holder")
    return Connections(
        limit=_integer(facts["limit"], "max_connections"),
        reserved=_integer(facts["reserved"], "reserved connections"),
        used=_integer(facts["used"], "used connections"),
        holder=_text(holder.get("role")),
        held=int(holder.get("count") or 0),
        idle=int(holder.get("idle") or 0),
    )


def _synchronous(row: Any, standbys: list[Mapping[str, Any]]) -> Synchronous | None:
    if row is None:
        return None
    facts = _object(row, "synchronous")
    counted = [one for one in standbys if one["sync_state"] in _CONFIRMING and one["state"] == "streaming"]
    return Synchronous(
        names=_text(facts["names"]),
        commit=_text(facts["commit"]),
        confirming=len(counted),
        waiting=_integer(facts["waiting"], "waiting sessions"),
        longest=float(facts["longest"] or 0),
    )


def _ancestors(timeline: int, histories: Any) -> tuple[Fork, ...] | None:
    """The history of `timeline` from its own file only; timeline 1 has none."""
    if timeline == 1:
        return ()
    text = _object(histories, "histories").get(str(timeline))
    return None if text is None else parse_history(str(text))


def _receiver(row: Mapping[str, Any]) -> Receiver:
    timeline = row["timeline"]
    return Receiver(
        _text(row["status"]),
        None if timeline is None else _integer(timeline, "received_tli"),
        _text(row["sender"]),
    )


def _standby(row: Mapping[str, Any]) -> Standby:
    sent, replayed = _lsn(row["sent"]), _lsn(row["replayed"])
    return Standby(
        name=_text(row["name"]),
        state=_text(row["state"]),
        sync_state=_text(row["sync_state"]),
        sent=sent,
        written=_lsn(row["written"]),
        flushed=_lsn(row["flushed"]),
        replayed=replayed,
        lag_bytes=None if sent is None or replayed is None else max(0, sent - replayed),
    )


def _is_undone(row: Mapping[str, Any]) -> bool:
    kept = read_kept(str(row["name"]), row.get("kept"))
    return kept is not None and kept.swap.undo


def _slot(row: Mapping[str, Any]) -> Slot:
    return Slot(
        name=_text(row["name"]),
        kind=_text(row["kind"]),
        active=_boolean(row["active"], "active"),
        restart=_lsn(row["restart"]),
        database=_text(row["database"]),
        wal_status=_text(row["wal_status"]),
        allowance=None if row.get("allowance") is None else _integer(row["allowance"], "safe_wal_size"),
    )


def streams_damaged(member: MemberEvidence, primary: ServerFacts) -> bool:
    """Whether the member refuses logins for good, and the primary says that it streams to it.

    A member of a replica cluster may connect under the same name, but does not use the member's slot.
    """
    unused = any(slot.name.endswith(slot_name(member.name, "")) and not slot.active for slot in primary.slots)
    states = [row.state for row in primary.standbys if row.name == member.name]
    return Trouble.NO_LOGIN in member.troubles and states == ["streaming"] and not unused


def commits_need(primary: ServerFacts, member: str) -> bool:
    """Whether commits that are confirmed now would wait if the member stopped."""
    able = [row.name for row in primary.standbys if row.state == "streaming" and row.sync_state != "async"]
    now = primary.synchronous
    if now is None or now.lacking or member not in able:
        return False
    return replace(now, confirming=len(able) - 1).lacking > 0


def not_following(server: ServerFacts, primary: ServerFacts) -> str:
    """Why a running standby does not stream from the primary's timeline; "" if it does."""
    receiver = server.receiver
    if receiver is None:
        return "it has no WAL receiver"
    if receiver.status != "streaming":
        return f"its WAL receiver is {receiver.status or 'in an unknown state'}"
    if receiver.timeline is None:
        return "its WAL receiver has no timeline"
    if receiver.timeline != primary.timeline:
        return f"it receives timeline {receiver.timeline}, the primary writes timeline {primary.timeline}"
    return ""
