"""Client sessions and synchronous replication: a running server may still reject clients or hang commits."""

from __future__ import annotations

import re
from dataclasses import dataclass

_STANDBY_COUNT = re.compile(r"\s*(?:(?:FIRST|ANY)\s+)?(\d+)\s*\(", re.IGNORECASE)
#: with these, a commit does not wait for standbys
_LOCAL_COMMIT = frozenset({"off", "local"})


@dataclass(frozen=True, slots=True)
class Connections:
    """The client sessions of a server.

    `limit` is max_connections, or 0 if the server accepted no connection to query it. `reserved` connections
    are for superusers and privileged roles. `holder` is the role with the most sessions: it has `held`
    sessions, of which `idle` are idle.
    """

    limit: int
    reserved: int
    used: int
    holder: str = ""
    held: int = 0
    idle: int = 0

    @property
    def exhausted(self) -> bool:
        """Whether ordinary clients are rejected."""
        return self.used >= self.limit - self.reserved


@dataclass(frozen=True, slots=True)
class Synchronous:
    """Synchronous replication. `names` is synchronous_standby_names, `commit` synchronous_commit;
    `confirming` is the number of synchronous standbys that are connected, `waiting` that of sessions whose
    commit waits, `longest` the longest wait in seconds.
    """

    names: str
    commit: str
    confirming: int
    waiting: int
    longest: float

    @property
    def needed(self) -> int:
        """The number of standbys that must confirm a commit: 2 for ``ANY 2 (a, b, c)``, 1 for ``a, b``."""
        if not self.names.strip():
            return 0
        counted = _STANDBY_COUNT.match(self.names)
        return int(counted[1]) if counted else 1

    @property
    def lacking(self) -> int:
        """The number of missing standbys, without which commits hang."""
        return 0 if self.commit in _LOCAL_COMMIT else max(0, self.needed - self.confirming)
