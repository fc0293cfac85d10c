"""The branch of a MariaDB or MySQL server, from its GTIDs. A server without GTIDs has none."""

from __future__ import annotations

import re
from collections.abc import Iterable

from hasteward import BranchPosition

#: Members have identifiers of their own, so only their GTIDs show that they share a history.
_HISTORY = "gtid"
#: domain, server id and sequence number
_MARIADB_GTID = re.compile(r"(\d+-\d+)-(\d+)")
_MYSQL_INTERVAL = re.compile(r"(?:\d+-)?(\d+)")


def mariadb_branch(
    *, current: str, logged: str, replicated: str, logs_replicated: bool, writer: str = ""
) -> BranchPosition | None:
    """Return the branch from ``gtid_current_pos``, ``gtid_binlog_state`` and ``gtid_slave_pos``.

    Without ``log_slave_updates`` (`logs_replicated`), a server remembers only the last GTID that it has
    replicated, and not who wrote the earlier ones. `writer` is the server's own ``DOMAIN-SERVER``, or "" if
    it issues no GTIDs.
    """
    position = _last_numbers(current)
    if not (position or writer):
        return None
    known = _last_numbers(f"{logged},{replicated}")
    past = {line: number for line, number in known.items() if line not in position}
    forgotten_until = 0 if logs_replicated else max(_last_numbers(replicated).values(), default=0)
    return BranchPosition(_HISTORY, position, past, forgotten_until, _own_lines(writer, known))


def _own_lines(writer: str, lines: Iterable[str]) -> tuple[str, ...] | None:
    """Return the lines with the server id of `writer`. A session can write to any domain."""
    if not writer:
        return None
    server_id = writer.partition("-")[2]
    in_any_domain = (line for line in lines if line.rpartition("-")[2] == server_id)
    return tuple(sorted({f"GTIDs of {writer}", *in_any_domain}))


def _last_numbers(gtids: str) -> dict[str, int]:
    """Return the highest sequence number of each domain and server in a list of MariaDB's GTIDs."""
    numbers: dict[str, int] = {}
    for origin, number in _MARIADB_GTID.findall(gtids):
        line = f"GTIDs of {origin}"
        numbers[line] = max(int(number), numbers.get(line, 0))
    return numbers


def mysql_branch(executed: str, writer: str = "") -> BranchPosition | None:
    """Return the branch from ``gtid_executed``, such as ``UUID:1-5:8:TAG:1-2,UUID:1-9``.

    `writer` is the server's own UUID, or "" if it issues no GTIDs.
    """
    position: dict[str, int] = {}
    for server_gtids in executed.split(","):
        uuid, *items = server_gtids.strip().split(":")
        origin = uuid
        for item in items:
            if interval := _MYSQL_INTERVAL.fullmatch(item):
                position[f"GTIDs of {origin}"] = int(interval[1])  # The intervals ascend.
            else:
                origin = f"{uuid}:{item}"
    if not writer:
        return BranchPosition(_HISTORY, position) if position else None
    own = f"GTIDs of {writer}"
    with_tags = (line for line in position if line.startswith(f"{own}:"))
    return BranchPosition(_HISTORY, position, writes=(own, *with_tags))


def was_issued_before(saved: BranchPosition, opening: str) -> bool:
    """Return whether a log file that opens with these GTIDs comes after all that a server had `saved`."""
    is_mariadb = ":" not in opening
    earlier = BranchPosition(_HISTORY, _last_numbers(opening)) if is_mariadb else mysql_branch(opening)
    own = {line: number for line, number in saved.position.items() if line in (saved.writes or ())}
    return bool(own) and earlier is not None and earlier.has_reached(BranchPosition(_HISTORY, own))
