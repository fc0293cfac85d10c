"""A dump that loses its connection in a table: after a restart or a network fault, or by crashing the server.

One loss does not tell which, so it is retried. The table is blamed when a second backup is lost at it too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from hasteward.domain.errors import RunFailed

#: the error code of a backup that has lost its connection in a table, and is retried
CONNECTION_LOST = "dump.connection_lost"
#: the error code of a backup that has met the same table twice, and is therefore not retried
SERVER_GONE = "dump.server_gone"
#: of the tables at which backups were lost since the last success, so many are remembered
_REMEMBERED = 5


class ConnectionLost(RunFailed):
    """The connection to the server ended while the dump read a `table`, such as ``table shop.orders``.

    `reason` is the dump program's message. `remedy` is the advice for a server that crashes on this table,
    and is shown only if the next backup is lost there too. Unless `is_certain`, the program may have gone on
    to a later table.
    """

    def __init__(self, table: str, *, reason: str, remedy: str, is_certain: bool = True) -> None:
        self._what = table if is_certain else f"{table} or one just after it"
        self._reason = reason
        self._remedy = remedy
        #: identifies the table in a state file, an annotation or an argument, whatever its name holds
        self.table_id = hashlib.sha256(ascii(table).encode()).hexdigest()[:8]
        super().__init__(
            f"the connection was lost while {self._what} was read, and nothing was saved: {reason}",
            hint="run the backup again when the server answers",
            code=CONNECTION_LOST,
        )

    def blamed(self) -> RunFailed:
        """Return the error for the second loss at this table."""
        return RunFailed(
            f"the server went away again while {self._what} was read, and probably crashes on it; nothing was"
            f" saved: {self._reason}",
            hint=self._remedy,
            code=SERVER_GONE,
        )


def with_loss(table_ids: Sequence[str], table_id: str) -> tuple[str, ...]:
    """Return the ids of the tables to remember after a loss at the table `table_id`."""
    others = [earlier for earlier in table_ids if earlier != table_id]
    return (*others, table_id)[-_REMEMBERED:]
