"""The branch of a MariaDB or MySQL server, from its GTIDs. A server without GTIDs has none."""

from __future__ import annotations

import re

from hasteward import BranchPosition

#: Members have identifiers of their own, so only their GTIDs show that they share a history.
_HISTORY = "gtid"
#: domain, server id and sequence number
_MARIADB_GTID = re.compile(r"(\d+-\d+)-(\d+)")
_MYSQL_INTERVAL = re.compile(r"(?:\d+-)?(\d+)")


def mariadb_branch(
    *, current: str, logged: str, replicated: str, logs_replicated: bool
) -> BranchPosition | None:
    """Return the branch from ``gtid_current_pos``, ``gtid_binlog_state`` and ``gtid_slave_pos``.

    Without ``log_slave_updates`` (`logs_replicated`), a server remembers only the last GTID that it has
    replicated, and not who wrote the earlier ones.
    """
    position = _last_numbers(current)
    if not position:
        return None
    known = _last_numbers(f"{logged},{replicated}")
    past = {line: number for line, number in known.items() if line not in position}
    forgotten_until = 0 if logs_replicated else max(_last_numbers(replicated).values(), default=0)
    return BranchPosition(_HISTORY, position, past, forgotten_until)


def _last_numbers(gtids: str) -> dict[str, int]:
    """Return the highest sequence number of each domain and server in a list of MariaDB's GTIDs."""
    numbers: dict[str, int] = {}
    for origin, number in _MARIADB_GTID.findall(gtids):
        line = f"GTIDs of {origin}"
        numbers[line] = max(int(number), numbers.get(line, 0))
    return numbers


def mysql_branch(executed: str) -> BranchPosition | None:
    """Return the branch from ``gtid_executed``, such as ``UUID:1-5:8:TAG:1-2,UUID:1-9``."""
    position: dict[str, int] = {}
    for server_gtids in executed.split(","):
        uuid, *items = server_gtids.strip().split(":")
        origin = uuid
        for item in items:
            if interval := _MYSQL_INTERVAL.fullmatch(item):
                position[f"GTIDs of {origin}"] = int(interval[1])  # The intervals ascend.
            else:
                origin = f"{uuid}:{item}"
    return BranchPosition(_HISTORY, position) if position else None
