"""Parses the output of `bao`, `vault` and `df`."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from hasteward import Answer
from hasteward_vault.evidence import AutopilotPeer, Peer, Status, Volume

_UNITS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "µs": 1e-6, "us": 1e-6, "ns": 1e-9}
#: the column of ``ls -l`` that has the file's size, counted from 0
LS_SIZE_COLUMN = 4
_DELETED_FILE = re.compile(r"/([^/]+) \(deleted\)$", re.MULTILINE)
_LOCAL_PORT = re.compile(r"^ *\d+: [0-9A-F]+:([0-9A-F]{4}) ", re.MULTILINE)
_SPAN = re.compile(r"([0-9.]+)(h|ms|m|s|µs|us|ns)")


def document(answer: Answer) -> Mapping[str, Any]:
    """Return the JSON object in an answer. Raises ValueError with the server's error if there is none."""
    begin = answer.text.find("{")
    try:
        body = json.loads(answer.text[begin:]) if begin >= 0 else None
    except ValueError:
        body = None
    if not isinstance(body, dict):
        raise ValueError(error_message(answer))  # noqa: TRY004  the answer is wrong, not a caller's type
    return body


def error_message(answer: Answer) -> str:
    """Return the CLI's error message on one line.

    That is the errors that it lists, like ``* permission denied``, or else its whole output.
    """
    lines = [line.strip() for line in answer.text.splitlines()]
    errors = [line.removeprefix("* ") for line in lines if line.startswith("* ")]
    message = "; ".join(errors) or " ".join(answer.text.split())
    return message or f"exit status {answer.exit_status} without a message"


def parse_status(body: Mapping[str, Any]) -> Status:
    """Parse ``status -format=json``."""
    return Status(
        initialized=bool(body["initialized"]),
        sealed=bool(body["sealed"]),
        version=str(body["version"]),
        storage=str(body.get("storage_type") or ""),
        seal=str(body.get("type") or ""),
        shares=int(body.get("n") or 0),
        threshold=int(body.get("t") or 0),
        cluster_id=str(body.get("cluster_id") or ""),
        active=body.get("is_self") is True,
        active_since=str(body.get("active_time") or ""),
        leader_cluster_address=str(body.get("leader_cluster_address") or ""),
        committed=_index(body, "raft_committed_index"),
        applied=_index(body, "raft_applied_index"),
        leader_address=str(body.get("leader_address") or ""),
        removed=body.get("removed_from_cluster") is True,
    )


def _index(body: Mapping[str, Any], name: str) -> int | None:
    """Return the Raft index in the status field `name`; None if it is missing or 0, as on a sealed server."""
    value = body.get(name)
    return int(value) if value else None


def parse_peers(body: Mapping[str, Any]) -> tuple[Peer, ...]:
    """Parse ``sys/storage/raft/configuration``. Raises ValueError if it names no server."""
    rows = body["data"]["config"]["servers"]
    if not rows:
        raise ValueError("the Raft configuration names no server")
    return tuple(
        Peer(str(row["node_id"]), str(row["address"]), bool(row.get("voter")), bool(row.get("leader")))
        for row in rows
    )


def parse_autopilot(body: Mapping[str, Any]) -> tuple[AutopilotPeer, ...]:
    """Parse ``sys/storage/raft/autopilot/state``."""
    rows = body["data"]["servers"]
    return tuple(
        AutopilotPeer(
            id=str(row["id"]),
            healthy=bool(row["healthy"]),
            alive=row.get("node_status") == "alive",
            contact=seconds(str(row.get("last_contact") or "")),
            term=int(row.get("last_term") or 0),
            index=int(row.get("last_index") or 0),
            version=str(row.get("version") or ""),
        )
        for row in rows.values()
    )


def parse_key_term(body: Mapping[str, Any]) -> int:
    """Parse ``sys/key-status``."""
    return int(body["data"]["term"])


def host_of(address: str) -> str:
    """Return the host of a URL such as ``https://[::1]:8200/``, or "" for any other text."""
    host_and_port = address.partition("://")[2].partition("/")[0]
    if host_and_port.startswith("["):
        return host_and_port[1:].partition("]")[0]
    return host_and_port.partition(":")[0]


def seconds(text: str) -> float | None:
    """Return the seconds of a Go duration such as ``1m3.5s``, or None for any other text."""
    spans = _SPAN.findall(text)
    if not spans or "".join(number + unit for number, unit in spans) != text:
        return None
    return sum(float(number) * _UNITS[unit] for number, unit in spans)


def parse_deleted(answer: Answer) -> tuple[str, ...]:
    """Return the file names in lines like ``lrwx------ ... 7 -> /vault/data/vault.db (deleted)``."""
    return tuple(sorted(set(_DELETED_FILE.findall(answer.text))))


def parse_ports(answer: Answer) -> frozenset[int]:
    """Return the local ports in lines of /proc/net/tcp, like ``0: 00000000:2009 00000000:0000 0A ...``."""
    return frozenset(int(port, 16) for port in _LOCAL_PORT.findall(answer.text))


def parse_kept(answer: Answer) -> tuple[str, ...]:
    """Parse the ``ls -l`` of the files that restores have kept, into ``PATH (SIZE bytes)`` for each.

    A line looks like ``-rw------- 1 vault vault 4096 Jan 1 12:00 /vault/data/hasteward-kept-TIME.snap``.
    """
    rows = [line.split() for line in answer.text.splitlines()]
    files = [row for row in rows if len(row) > LS_SIZE_COLUMN and row[LS_SIZE_COLUMN].isdigit()]
    return tuple(f"{columns[-1]} ({columns[LS_SIZE_COLUMN]} bytes)" for columns in files)


def parse_volume(answer: Answer) -> Volume:
    """Parse ``df -Pk`` of one folder, which ends like ``/dev/sdb 1000 400 600 40% /vault/data``.

    The three numbers before the percentage are the total, used and free KiB.
    """
    if answer.exit_status != 0:
        raise ValueError(error_message(answer))
    words = answer.text.splitlines()[-1].split()
    percent_column = next((index for index, word in enumerate(words) if word.endswith("%")), 0)
    numbers = words[max(0, percent_column - 3) : percent_column]
    if len(numbers) != 3 or not all(word.lstrip("-").isdigit() for word in numbers):  # noqa: PLR2004  size, used, free
        raise ValueError(f"df answered {answer.text!r}")
    total_kib, _, free_kib = numbers
    return Volume(size=int(total_kib) * 1024, free=int(free_kib) * 1024)
