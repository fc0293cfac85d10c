"""Comparing rows: what core asks of an engine, and what the engine returns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward.ports.context import DumpSink, RestoreSource


@dataclass(frozen=True, slots=True)
class CompareOptions:
    """What the hook `compare_rows` is asked for.

    The snapshot is compared with the backup `against`, or with the live data if that is None. `tables` narrow
    the comparison to these tables and their children. `is_branch` is set for the data of a diverged member,
    where the same key may stand for different rows.

    `script` receives the statements that put the missing rows back. They also put back the `changed` columns,
    each given as ``TABLE.COLUMN``. For the tables in `trusted_keys`, the user has confirmed that rows with
    the same key are the same row.
    """

    database: str
    against: RestoreSource | None = None
    tables: tuple[str, ...] = ()
    is_branch: bool = False
    script: DumpSink | None = None
    changed: tuple[str, ...] = ()
    trusted_keys: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RowCounts:
    """How the rows of a table differ.

    `missing` rows are only in the snapshot, and `new` rows only on the other side. `changed` rows have the
    same key and other values; `columns` counts them by the column that differs. In a table without a key,
    `changed` is None: an updated row counts as missing and as new.

    The script makes `inserts` and `updates`, which are also counted if none is written. It leaves out the
    `conflicts`: rows whose key or unique value may belong to another row now, and their children.

    `reused` counts the `changed` rows whose key is in doubt: they may be new rows under the keys of lost
    rows, as after TRUNCATE. No command that overwrites them, or attaches rows to them, is suggested.
    """

    missing: int = 0
    changed: int | None = 0
    new: int = 0
    columns: Mapping[str, int] = field(default_factory=dict)
    inserts: int = 0
    updates: int = 0
    conflicts: int = 0
    reused: int = 0


@dataclass(frozen=True, slots=True)
class TableNote:
    """What the user must know about a table. `code` is stable; `text` does not repeat the table's name."""

    code: str
    text: str


@dataclass(frozen=True, slots=True)
class ComparedTable:
    """The result of comparing one table. `name` is spelled as ``--table`` takes it.

    If the table could not be compared, `counts` is None and `notes` give the cause.
    """

    name: str
    counts: RowCounts | None
    notes: tuple[TableNote, ...] = ()


@dataclass(frozen=True, slots=True)
class RowComparison:
    """The result of `compare_rows`.

    `client` is the command that applies the script from its standard input. `doubted_keys` are the tables
    that would release conflicts if they were in `CompareOptions.trusted_keys`. `is_partial` means that
    another run could compare more, for example with more temporary space; the run then exits with status 5.
    `suspect_keys` are the tables with changed rows that look like other rows. No flag is suggested for them.
    """

    tables: tuple[ComparedTable, ...]
    client: tuple[str, ...] = ()
    doubted_keys: tuple[str, ...] = ()
    is_partial: bool = False
    suspect_keys: tuple[str, ...] = ()
