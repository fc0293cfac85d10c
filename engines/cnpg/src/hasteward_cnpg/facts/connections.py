"""Counts client sessions by their process titles, for a server that accepts no more connections. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

from hasteward_cnpg.evidence.sessions import Connections

#: prints the titles of the server's processes
TITLES = r"cat /proc/[0-9]*/cmdline 2>/dev/null | tr -s '\0' '\n' | grep '^postgres: '"
_REFUSALS = ("too many clients already", "remaining connection slots are reserved")
#: role, database, address and state; cluster_name may come first
_CLIENT = re.compile(r"postgres: (?:\S+: )?(\S+) \S+ (?:\[local\]|\S+\(\d+\)) ?(.*)")
_WAL_SENDER = "walsender"


def out_of_connections(reason: str) -> bool:
    """Return whether the error `reason` says that the server had no free connection for a client."""
    return any(words in reason for words in _REFUSALS)


def parse_process_titles(lines: Iterable[str]) -> Connections | None:
    """Count the client sessions and find the role that holds the most; return None if there are none.

    A line looks like ``postgres: pg: app appdb 10.0.0.7(51234) idle``. Titles do not show the connection
    limits, so those are 0.
    """
    sessions: Counter[str] = Counter()
    idle_sessions: Counter[str] = Counter()
    for line in lines:
        match = _CLIENT.match(line)
        if match is None:
            continue
        role, state = match.groups()
        if role == _WAL_SENDER:
            continue
        sessions[role] += 1
        if state.strip() == "idle":
            idle_sessions[role] += 1
    if not sessions:
        return None
    top_role, count = sessions.most_common(1)[0]
    return Connections(
        limit=0, reserved=0, used=sessions.total(), holder=top_role, held=count, idle=idle_sessions[top_role]
    )
