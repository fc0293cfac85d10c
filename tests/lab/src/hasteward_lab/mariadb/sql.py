"""The lab's SQL client for members: as root over TCP, like the operator and its agent."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pymysql
from pymysql.connections import Connection

from hasteward_lab.mariadb.names import PORT

PRIMARY = "Primary"
SYNCED = "Synced"
DONOR = "Donor/Desynced"
_STATUS = (
    "SELECT LOWER(variable_name), variable_value FROM information_schema.global_status "
    "WHERE variable_name LIKE 'wsrep\\_%'"
)


class SqlError(OSError):
    """The server is unreachable, or rejected the login or the statement."""


@dataclass(frozen=True)
class Wsrep:
    """A member's wsrep status."""

    values: dict[str, str]

    @property
    def primary(self) -> bool:
        """Whether the member is in the Primary Component."""
        return self.values.get("wsrep_cluster_status") == PRIMARY

    @property
    def synced(self) -> bool:
        """Whether the member is Synced."""
        return self.values.get("wsrep_local_state_comment") == SYNCED

    @property
    def donor(self) -> bool:
        """Whether the member is Donor/Desynced."""
        return self.values.get("wsrep_local_state_comment") == DONOR

    @property
    def size(self) -> int:
        """The number of members in this member's component."""
        return int(self.values.get("wsrep_cluster_size") or 0)


def query(address: str, password: str, statement: str, *, patience: float = 1.0) -> list[tuple[str, ...]]:
    """Run one statement and return its rows; SqlError on failure. Blocks."""
    with _connected(address, password, patience) as connection:
        return _rows(connection, statement)


@contextlib.contextmanager
def _connected(address: str, password: str, timeout: float) -> Iterator[Connection[Any]]:
    """Yield a connection as root. Driver errors, including those in the `with` block, become SqlError."""
    try:
        connection: Connection[Any] = Connection(
            host=address,
            port=PORT,
            user="root",
            password=password,
            connect_timeout=max(timeout, 1),
            read_timeout=timeout,
            write_timeout=timeout,
            autocommit=None,
            ssl_disabled=True,
        )
        try:
            yield connection
        finally:
            connection.close()
    except (pymysql.MySQLError, OSError, ValueError) as error:
        raise SqlError(str(error)) from None


def _rows(connection: Connection[Any], statement: str) -> list[tuple[str, ...]]:
    """Run a statement and return its rows as text, with "" for NULL."""
    with connection.cursor() as cursor:
        cursor.execute(statement)
        rows = []
        for row in cursor.fetchall():
            rows.append(tuple("" if cell is None else str(cell) for cell in row))
        return rows


def wsrep(address: str, password: str, *, patience: float = 1.0) -> Wsrep:
    """Return a member's wsrep status; raise SqlError if the query fails. This call blocks."""
    return Wsrep({row[0]: row[1] for row in query(address, password, _STATUS, patience=patience)})


def quiesced(address: str, password: str, work: Callable[[Wsrep], None]) -> None:
    """Call `work` with the member's wsrep status while holding a global read lock. Blocks."""
    with _connected(address, password, 10.0) as connection:
        _rows(connection, "FLUSH TABLES WITH READ LOCK")
        work(Wsrep({row[0]: row[1] for row in _rows(connection, _STATUS)}))
