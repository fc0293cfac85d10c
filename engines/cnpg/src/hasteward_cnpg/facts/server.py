"""Parses the JSON document of the query in `hasteward_cnpg.collect.server`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hasteward_cnpg.evidence.cluster import (
    DatabaseSize,
    Fork,
    MemberEvidence,
    Receiver,
    ServerFacts,
    Slot,
    Standby,
    Trouble,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.evidence.wal import Archiver
from hasteward_cnpg.facts.files import segment_start, segment_timeline
from hasteward_cnpg.facts.lineage import parse_history
from hasteward_cnpg.facts.names import slot_name
from hasteward_sql.postgresql import marked_loading, read_kept

#: values of sync_state for standbys that commits wait for
_CONFIRMING = frozenset({"sync", "quorum"})


def _object(value: Any, what: str) -> Mapping[str, Any]:
    """Return `value` if it is a JSON object; otherwise raise a TypeError that calls it `what`."""
    if not isinstance(value, Mapping):
        raise TypeError(f"{what} is {type(value).__name__}, not an object")
    return value


def _rows(document: Mapping[str, Any], key: str) -> list[Mapping[str, Any]]:
    """Return the list of JSON objects under `key`. Raises TypeError if the value is anything else."""
    rows = document[key]
    if not isinstance(rows, list):
        raise TypeError(f"{key} is {type(rows).__name__}, not a list")
    return [_object(row, key) for row in rows]


def _optional_lsn(value: Any) -> Lsn | None:
    return None if value is None else Lsn.parse(str(value))


def _integer(value: Any, what: str) -> int:
    """Return `value` if it is an integer and not a boolean; otherwise raise a TypeError that calls it
    `what`.
    """
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{what} is {value!r}, not a number")
    return value


def _boolean(value: Any, what: str) -> bool:
    """Return `value` if it is a boolean; otherwise raise a TypeError that calls it `what`."""
    if not isinstance(value, bool):
        raise TypeError(f"{what} is {value!r}, neither true nor false")
    return value


def _text(value: Any) -> str:
    return "" if value is None else str(value)


def parse_server(document: Any) -> ServerFacts:
    """Parse a server's JSON answer to the status query. Raises ValueError if any part of it is invalid."""
    try:
        return _parse_answer(_object(document, "the answer"))
    except KeyError as error:
        raise ValueError(f"the answer lacks {error.args[0]!r}") from error
    except TypeError as error:
        raise ValueError(str(error)) from error


def _parse_answer(body: Mapping[str, Any]) -> ServerFacts:
    """Build the facts of a server from its answer to the status query.

    A primary reports its timeline. A standby's timeline comes from its WAL receiver or, without a receiver,
    from its files. An invalid answer raises KeyError, TypeError or ValueError.
    """
    in_recovery = _boolean(body["in_recovery"], "in_recovery")
    receiver = None if body["receiver"] is None else _parse_receiver(_object(body["receiver"], "receiver"))
    checkpoint_timeline = _integer(body["checkpoint_timeline"], "checkpoint_timeline")
    if not in_recovery:
        timeline = _integer(body["timeline"], "timeline")
    elif receiver is not None and receiver.timeline:
        timeline = max(receiver.timeline, checkpoint_timeline)
    else:
        control_timeline = max(checkpoint_timeline, _integer(body["recovery_timeline"], "recovery_timeline"))
        timeline = _replayed_timeline(control_timeline, body)
    current = _optional_lsn(body["current"])
    if not in_recovery and current is None:
        raise ValueError("a primary returned no position")
    return ServerFacts(
        version=str(body["version"]),
        version_number=_integer(body["version_number"], "version_number"),
        system_id=str(body["system_id"]),
        in_recovery=in_recovery,
        timeline=timeline,
        checkpoint_timeline=checkpoint_timeline,
        current=current,
        received=_optional_lsn(body["received"]) if in_recovery else None,
        replayed=_optional_lsn(body["replayed"]) if in_recovery else None,
        last_replay=_text(body["last_replay"]),
        receiver=receiver,
        standbys=tuple(_parse_standby(row) for row in _rows(body, "standbys")),
        slots=tuple(_parse_slot(row) for row in _rows(body, "slots")),
        ancestors=_ancestors(timeline, body["histories"]),
        segment_bytes=_integer(body["segment_bytes"], "segment_bytes"),
        databases=tuple(_parse_database(row) for row in _rows(body, "databases")),
        shadowed=_boolean(body["shadowed"], "shadowed"),
        replay_paused=_boolean(body["replay_paused"], "replay_paused"),
        replay_delay=_text(body.get("replay_delay")),
        uptime=None if body.get("uptime") is None else float(body["uptime"]),
        connections=_parse_connections(body.get("connections")),
        synchronous=_parse_synchronous(body.get("synchronous"), _rows(body, "standbys")),
        archiver=_parse_archiver(body.get("archiver")),
        lost_databases=tuple(map(str, body.get("lost_databases") or ())),
    )


def _replayed_timeline(control_timeline: int, body: Mapping[str, Any]) -> int:
    """Return the timeline of a standby that has no WAL receiver.

    `control_timeline` comes from pg_control, which may learn of a new timeline minutes late. So the newest
    descendant of that timeline is returned instead, if the standby has a segment of it and has replayed past
    its start. A standby gets such a segment only by following the timeline. A history file alone proves
    nothing, because a standby that cannot follow fetches that file too.
    """
    replayed = _optional_lsn(body["replayed"])
    segment_bytes = _integer(body["segment_bytes"], "segment_bytes")
    first_segments = [str(name) for name in body.get("first_segments") or ()]
    for segment in sorted(first_segments, reverse=True):
        timeline = segment_timeline(segment)
        if timeline <= control_timeline:
            continue
        forks = _ancestors(timeline, body["histories"])
        if not forks or replayed is None:
            continue
        is_descendant = any(fork.timeline == control_timeline for fork in forks)
        if is_descendant and forks[-1].at < replayed and segment_start(segment, segment_bytes) < replayed:
            return timeline
    return control_timeline


def _parse_archiver(row: Any) -> Archiver | None:
    """Parse the state of WAL archiving, if reported. The archiver counts as stalled only while files wait."""
    if row is None:
        return None
    facts = _object(row, "archiver")
    waiting = _integer(facts["waiting"], "files to archive")
    stalled = float(facts["stalled"]) if waiting else 0.0
    return Archiver(waiting, _boolean(facts["failing"], "failing"), stalled)


def _parse_connections(row: Any) -> Connections | None:
    """Parse the connection limits and usage, if reported. The holder is the role with the most sessions."""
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


def _parse_synchronous(row: Any, standbys: list[Mapping[str, Any]]) -> Synchronous | None:
    """Parse the state of synchronous replication, if reported, and count the standbys that confirm
    commits.
    """
    if row is None:
        return None
    facts = _object(row, "synchronous")
    confirming = [
        standby
        for standby in standbys
        if standby["sync_state"] in _CONFIRMING and standby["state"] == "streaming"
    ]
    return Synchronous(
        names=_text(facts["names"]),
        commit=_text(facts["commit"]),
        confirming=len(confirming),
        waiting=_integer(facts["waiting"], "waiting sessions"),
        longest=float(facts["longest"] or 0),
    )


def _ancestors(timeline: int, histories: Any) -> tuple[Fork, ...] | None:
    """Return the forks that lead to `timeline`, or None if its history file is missing.

    Only the timeline's own file is used, as each file repeats the older lines. Timeline 1 has no ancestors.
    """
    if timeline == 1:
        return ()
    text = _object(histories, "histories").get(str(timeline))
    return None if text is None else parse_history(str(text))


def _parse_receiver(row: Mapping[str, Any]) -> Receiver:
    """Parse a standby's row of ``pg_stat_wal_receiver``."""
    timeline = row["timeline"]
    return Receiver(
        _text(row["status"]),
        None if timeline is None else _integer(timeline, "received_tli"),
        _text(row["sender"]),
    )


def _parse_standby(row: Mapping[str, Any]) -> Standby:
    """Parse a row of ``pg_stat_replication``. The lag is the WAL that was sent but not yet replayed."""
    sent = _optional_lsn(row["sent"])
    replayed = _optional_lsn(row["replayed"])
    return Standby(
        name=_text(row["name"]),
        state=_text(row["state"]),
        sync_state=_text(row["sync_state"]),
        sent=sent,
        written=_optional_lsn(row["written"]),
        flushed=_optional_lsn(row["flushed"]),
        replayed=replayed,
        lag_bytes=None if sent is None or replayed is None else max(0, sent - replayed),
    )


def _parse_database(row: Mapping[str, Any]) -> DatabaseSize:
    """Parse a database's name and size, and the marks that a restore has left on it."""
    return DatabaseSize(
        str(row["name"]),
        row["size"],
        _boolean(row["connectable"], "connectable"),
        loading=marked_loading(row.get("comment")),
        undone=_is_undone(row),
    )


def _is_undone(row: Mapping[str, Any]) -> bool:
    """Return whether a database is marked as having been set aside by the undo of a restore."""
    kept = read_kept(str(row["name"]), row.get("kept"))
    return kept is not None and kept.swap.undo


def _parse_slot(row: Mapping[str, Any]) -> Slot:
    """Parse a row of ``pg_replication_slots``."""
    return Slot(
        name=_text(row["name"]),
        kind=_text(row["kind"]),
        active=_boolean(row["active"], "active"),
        restart=_optional_lsn(row["restart"]),
        database=_text(row["database"]),
        wal_status=_text(row["wal_status"]),
        allowance=None if row.get("allowance") is None else _integer(row["allowance"], "safe_wal_size"),
    )


def is_damaged_but_streaming(member: MemberEvidence, primary: ServerFacts) -> bool:
    """Return whether damaged files make the member refuse logins, although the primary streams WAL to it.

    The member cannot be queried, so only the primary's list of standbys shows that it streams. That entry
    could be a member of a replica cluster with the same name, which would not use this member's slot. So the
    entry does not count if the slot is inactive.
    """
    slot_suffix = slot_name(member.name, prefix="")
    has_inactive_slot = any(slot.name.endswith(slot_suffix) and not slot.active for slot in primary.slots)
    states = [standby.state for standby in primary.standbys if standby.name == member.name]
    return Trouble.NO_LOGIN in member.troubles and states == ["streaming"] and not has_inactive_slot


def is_needed_for_commits(primary: ServerFacts, member: str) -> bool:
    """Return whether stopping `member` would block commits, for lack of synchronous standbys.

    The result is False if commits are blocked already.
    """
    able_to_confirm = [
        standby.name
        for standby in primary.standbys
        if standby.state == "streaming" and standby.sync_state != "async"
    ]
    synchronous = primary.synchronous
    if synchronous is None or synchronous.lacking or member not in able_to_confirm:
        return False
    without_member = replace(synchronous, confirming=len(able_to_confirm) - 1)
    return without_member.lacking > 0


def why_not_following(server: ServerFacts, primary: ServerFacts) -> str:
    """Return why a running standby does not stream the primary's timeline, or "" if it does."""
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
