"""Which rows refer to which, and which of them are held back. It is kept in the storage, whatever its size.

A reference is a foreign key with a value. A parent row offers references, and a child row needs them. A row
that is held back blocks what it offers, and a blocked reference holds back every row that needs it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto

from hasteward_sql.comparison.storage import Storage
from hasteward_sql.comparison.tables import TableName

#: the number of a foreign key, and a value
Reference = tuple[int, bytes]

_CREATE = (
    "CREATE TABLE offers (row INT, link, value, PRIMARY KEY (row, link)) WITHOUT ROWID",
    "CREATE INDEX offers_by_value ON offers (link, value)",
    "CREATE TABLE needs (row INT, link, value, cascades, PRIMARY KEY (link, value, row)) WITHOUT ROWID",
    "CREATE TABLE blocked (link, value, cause, PRIMARY KEY (link, value, cause)) WITHOUT ROWID",
    "CREATE TABLE held (row INT, cause, PRIMARY KEY (row, cause)) WITHOUT ROWID",
    "CREATE TABLE wanted (row INTEGER PRIMARY KEY)",
)
# CROSS JOIN fixes the order of the tables, so that each step is a look-up by key.
_SPREAD_WANTED = """
WITH RECURSIVE reached (row) AS (
  SELECT row FROM wanted
  UNION
  SELECT needs.row FROM reached CROSS JOIN offers USING (row) CROSS JOIN needs USING (link, value)
  WHERE cascades)
INSERT OR IGNORE INTO wanted SELECT row FROM reached
"""
_SPREAD_HELD = """
WITH RECURSIVE reached (row, cause) AS (
  SELECT row, cause FROM held
  UNION
  SELECT row, cause FROM blocked CROSS JOIN needs USING (link, value)
  UNION
  SELECT needs.row, cause FROM reached CROSS JOIN offers USING (row) CROSS JOIN needs USING (link, value))
INSERT OR IGNORE INTO held SELECT row, cause FROM reached
"""
_BLOCK_OFFERS = (
    "INSERT OR IGNORE INTO blocked SELECT link, value, cause FROM held CROSS JOIN offers USING (row)"
)


class Reason(Enum):
    """What is wrong with a row, or with one of its ancestors."""

    #: it has other values now, and nothing shows that it is the same row
    DIFFERS = auto()
    #: its key is in doubt: its table shows signs that keys were given out again
    REUSED = auto()
    #: its table was not compared row by row
    UNKNOWN = auto()
    #: it is missing, and another row has one of its unique values
    TAKEN = auto()
    #: it no longer has the value to which its children refer
    RENAMED = auto()
    #: it is missing, and its table takes no rows
    OBSTACLE = auto()
    #: it is missing, and ``--table`` does not cover it
    NOT_ASKED = auto()


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a row is held back. `table` has the row to which `reason` applies."""

    reason: Reason
    table: TableName

    @property
    def is_doubt(self) -> bool:
        """Whether ``--trust-key`` removes the cause."""
        return self.reason in {Reason.DIFFERS, Reason.REUSED, Reason.UNKNOWN}

    @property
    def is_conflict(self) -> bool:
        """Whether the row could be mistaken for another row, or attached to one."""
        return self.reason not in {Reason.OBSTACLE, Reason.NOT_ASKED}


class RowGraph:
    """The foreign key references between rows, and which rows are held back. Rows are given by `Row.id`."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self._sql = storage.sql
        self._causes: list[Cause] = []
        for statement in _CREATE:
            self._sql.execute(statement)

    def add_offers(self, offers: Iterable[tuple[int, Reference]]) -> None:
        """Record parent rows, each with the value by which children can refer to it."""
        records = ((row, link, value) for row, (link, value) in offers)
        self._storage.write("INSERT INTO offers VALUES (?, ?, ?)", records)

    def add_needs(self, needs: Iterable[tuple[int, Reference]], *, cascades: bool) -> None:
        """Record child rows, each with the foreign key value by which it refers to its parent.

        `cascades` means that they cannot have outlived their parent, so they are wanted back along with it.
        """
        records = ((row, link, value, cascades) for row, (link, value) in needs)
        self._storage.write("INSERT INTO needs VALUES (?, ?, ?, ?)", records)

    def want(self, rows: Iterable[int]) -> None:
        """Mark rows as wanted, with the descendants that were deleted with them."""
        self._storage.write("INSERT INTO wanted VALUES (?)", ((row,) for row in rows))
        self._sql.execute(_SPREAD_WANTED)

    def is_wanted(self, row: int) -> bool:
        """Return whether the row is in a ``--table`` table, or was deleted along with a row that is."""
        return self._sql.execute("SELECT 1 FROM wanted WHERE row = ?", (row,)).fetchone() is not None

    def hold(self, rows: Iterable[int], cause: Cause) -> None:
        """Record that these rows must not be put back, and why."""
        number = self._register(cause)
        self._storage.write("INSERT OR IGNORE INTO held VALUES (?, ?)", ((row, number) for row in rows))

    def block(self, references: Iterable[Reference], cause: Cause) -> None:
        """Record that no child may be attached to these parent values, and why."""
        number = self._register(cause)
        records = ((link, value, number) for link, value in references)
        self._storage.write("INSERT OR IGNORE INTO blocked VALUES (?, ?, ?)", records)

    def spread(self) -> None:
        """Hold back all descendants of held rows and blocked parent values, for the same causes.

        A child cannot be put back without its parent. Call this once, before the causes are read.
        """
        self._sql.execute(_SPREAD_HELD)
        self._sql.execute(_BLOCK_OFFERS)

    def why_held(self, row: int) -> set[Cause]:
        """Return why the row must not be put back; empty if it may be."""
        numbers = self._sql.execute("SELECT cause FROM held WHERE row = ?", (row,))
        return {self._causes[number] for (number,) in numbers}

    def why_blocked(self, reference: Reference) -> set[Cause]:
        """Return why no child row may point to this parent value; empty if that is safe."""
        numbers = self._sql.execute("SELECT cause FROM blocked WHERE link = ? AND value = ?", reference)
        return {self._causes[number] for (number,) in numbers}

    def is_parent_missing(self, reference: Reference) -> bool:
        """Return whether the parent row with this foreign key value was deleted since the snapshot."""
        query = (
            "SELECT 1 FROM offers CROSS JOIN differences ON id = row"
            " WHERE link = ? AND value = ? AND newer IS NULL LIMIT 1"
        )
        return self._sql.execute(query, reference).fetchone() is not None

    def _register(self, cause: Cause) -> int:
        """Store a cause, and return the number that stands for it in SQLite."""
        self._causes.append(cause)
        return len(self._causes) - 1
