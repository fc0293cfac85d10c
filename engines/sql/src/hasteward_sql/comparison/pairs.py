"""What the two definitions of a table have in common, and whether rows can be put back into it. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property

from hasteward import TableNote
from hasteward_sql.comparison.tables import NULL, SEPARATOR, Column, ForeignKey, Table

#: PostgreSQL's times are dumped without zeros. They do not match, because their types end in "time zone".
_FIXED_DIGITS = re.compile(
    r"(?P<kind>decimal|numeric|datetime|timestamp|time)(?:\((?:\d+,)?(?P<digits>\d+)\))?(?: unsigned)?"
)

_BY_HAND = "get a copy with `restore --table --as`, and merge by hand"


@dataclass(frozen=True)
class TablePair:
    """A table's definition in the snapshot (`older`) and on the side that it is compared with (`newer`).

    `keeps_values` tells whether a change of a column's type leaves its dumped values the same.
    """

    older: Table
    newer: Table
    keeps_values: Callable[[Column, Column], bool]

    @cached_property
    def lost(self) -> tuple[str, ...]:
        """The columns that were dropped or renamed."""
        return tuple(name for name in self.older.column_names if name not in self.newer.column_names)

    @cached_property
    def added(self) -> tuple[str, ...]:
        """The columns that only the newer side has."""
        return tuple(name for name in self.newer.column_names if name not in self.older.column_names)

    @cached_property
    def zeros(self) -> dict[str, bytes]:
        """The zeros to append to older values, for each column that has gained fractional digits.

        The newer dump spells ``1.5`` as ``1.50`` there, which must not count as a change.
        """
        zeros = {}
        for old in self.older.columns:
            if old.name not in self.lost and (suffix := added_zeros(old, self.newer.column(old.name))):
                zeros[old.name] = suffix
        return zeros

    @cached_property
    def retyped(self) -> tuple[str, ...]:
        """The columns whose new type would make every row differ."""
        names = []
        for old in self.older.columns:
            if old.name in self.lost or old.name in self.zeros:
                continue
            new = self.newer.column(old.name)
            if old.type != new.type and not self.keeps_values(old, new):
                names.append(old.name)
        return tuple(names)

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The columns that are compared, in the order of the values in a row."""
        return tuple(name for name in self.older.column_names if name not in self.lost + self.retyped)

    @cached_property
    def positions(self) -> dict[str, int]:
        """The position of each compared column in a row."""
        return {name: position for position, name in enumerate(self.names)}

    @cached_property
    def key(self) -> tuple[str, ...]:
        """The columns that identify a row on both sides; empty if there are none."""
        older_keys = [set(key) for key in self.older.keys]
        for key in self.newer.keys:
            if set(key) in older_keys and self.compares(key):
                return key
        return ()

    @cached_property
    def foreign_keys(self) -> tuple[ForeignKey, ...]:
        """The foreign keys of either side: a relation still holds if its constraint was dropped."""
        keys = dict.fromkeys(self.older.foreign_keys + self.newer.foreign_keys)
        return tuple(key for key in keys if self.compares(key.columns))

    @property
    def has_only_keys(self) -> bool:
        """Whether every column is in the key or in a foreign key."""
        key_columns = set(self.key)
        for foreign_key in self.foreign_keys:
            key_columns.update(foreign_key.columns)
        return key_columns == set(self.names)

    @cached_property
    def obstacle(self) -> TableNote | None:
        """Why nothing can be put back into the table."""
        if self.lost:
            return TableNote(
                "rows.lost_column",
                f"column {', '.join(self.lost)} was dropped or renamed, so no rows are put back; {_BY_HAND}",
            )
        if self.retyped:
            changes = ", ".join(map(self._type_change, self.retyped))
            return TableNote(
                "rows.changed_type",
                f"column {changes} has changed its type, so it is not compared and no rows are put back;"
                f" {_BY_HAND}",
            )
        if self.newer.unwritable:
            return self.newer.unwritable
        if not self.key:
            return TableNote(
                "rows.no_key",
                "no primary key or unique NOT NULL key identifies its rows, so an updated row counts as"
                f" missing and new, and no rows are put back; {_BY_HAND}",
            )
        return None

    @cached_property
    def insert_obstacle(self) -> TableNote | None:
        """Why no row can be inserted into the table."""
        required = [name for name in self.added if self.newer.column(name).is_required]
        if self.obstacle or not required:
            return self.obstacle
        return TableNote(
            "rows.required_column",
            f"the added column {', '.join(required)} is NOT NULL without a default, so no rows are inserted;"
            " give it a default, and compare again",
        )

    def compares(self, columns: Sequence[str]) -> bool:
        """Return whether all these columns are compared."""
        return all(name in self.positions for name in columns)

    def pick(self, row: Sequence[bytes], columns: Sequence[str]) -> list[bytes]:
        """Return the values of some columns of a row."""
        return [row[self.positions[name]] for name in columns]

    def differing(self, older: Sequence[bytes], newer: Sequence[bytes]) -> list[str]:
        """Return the columns in which two rows differ."""
        return [name for name, old, new in zip(self.names, older, newer, strict=True) if old != new]

    def folded(self, columns: Sequence[str], values: Sequence[bytes]) -> bytes:
        """Join the `values` into one, spelled so that values which the server takes as equal are identical.

        For example, ``bob`` and ``Bob`` are the same value to a case-insensitive index on `columns`.
        """
        spellings = []
        for name, value in zip(columns, values, strict=True):
            fold = self.newer.column(name).fold
            spellings.append(fold(value) if fold and value != NULL else value)
        return SEPARATOR.join(spellings)

    def _type_change(self, name: str) -> str:
        return f"{name} ({self.older.column(name).type}, now {self.newer.column(name).type})"


def added_zeros(old: Column, new: Column) -> bytes:
    """Return what a dump of the new type appends to a value of the old type; empty for any other change.

    A column may have got more digits after the point, as from ``datetime`` to ``datetime(6)``. Its values are
    the same, but a dump now pads them with zeros.
    """
    old_type = _FIXED_DIGITS.fullmatch(old.type)
    new_type = _FIXED_DIGITS.fullmatch(new.type)
    if old_type is None or new_type is None or old_type["kind"] != new_type["kind"]:
        return b""
    if old.type == "numeric":
        return b""  # each value had its own number of digits
    old_digits = int(old_type["digits"] or 0)
    new_digits = int(new_type["digits"] or 0)
    if new_digits <= old_digits:
        return b""
    point = b"" if old_digits else b"."
    return point + b"0" * (new_digits - old_digits)
