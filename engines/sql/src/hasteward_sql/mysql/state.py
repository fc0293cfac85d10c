# ruff: noqa: S608 - every name and value goes through quoting.py
"""The progress of a swap, stored in the schemas that it works with. Pure.

Every schema of ours holds the marker table ``hasteward_kept`` with the columns ``part`` and ``body``. The
schema that receives the replaced tables ("old") records the live schema, the schema with the restored tables
("new"), the run (``run``, ``job``; for an undo also ``undo`` and ``of``, the run that it reverts) and the
stage. Both schemas store the stored programs and views of their tables, because these cannot be renamed into
another schema. Whether the tables were swapped is not recorded separately: the same RENAME also renames an
empty table of "old", so its name tells, even if the schema had no tables.

A schema that was missing or empty is loaded under its own name. Until it is complete it holds the same table,
with its ``run`` and whether the restore ``made`` the schema.

A restore under a new name replaces nothing. For its undo it leaves an "old" schema without tables, which says
that it ``made`` the live schema, or the ``table`` in it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from hasteward import EngineContext
from hasteward_sql.mysql.catalog import MARK, OLD_PREFIX, SWAPPED, WAITING, Schema
from hasteward_sql.mysql.quoting import literal, qualified


class Stage(StrEnum):
    """Written before the step that it names; `KEPT` after the last one.

    `WHOLE` marks a schema that was loaded under its own name and is complete.
    """

    SWAPPING = "swapping"
    KEPT = "kept"
    WHOLE = "whole"


class Remedy(StrEnum):
    """How to repair a schema after an interrupted swap."""

    BACK = "give the live tables their programs back"
    FORWARD = "give the restored tables their programs"
    NOTHING = "nothing to do"


def unfinished(marks: Mapping[str, bytes]) -> bool:
    """Whether a run died during a swap."""
    return marks.get("stage") == Stage.SWAPPING.value.encode()


def begun(marks: Mapping[str, bytes]) -> bool:
    """Whether a swap may have started: the stage is written last, after everything that is needed to revert
    it.
    """
    return "stage" in marks


def remedy(marks: Mapping[str, bytes], old: Schema) -> Remedy:
    """Decide by the name of the empty table, which the atomic RENAME of the swap changes.

    A schema that holds tables counts as swapped in any case.
    """
    if not unfinished(marks):
        return Remedy.NOTHING
    return Remedy.FORWARD if SWAPPED in old.tables or old.content else Remedy.BACK


@dataclass(frozen=True, slots=True)
class Kept:
    """A schema that holds what a run replaced. `half` is set if that run died during the swap.

    `of` is the run that an undo reverted; "" for a restore. With `table`, only that table was added to the
    live schema or taken out. `made` is set if the schema or table did not exist before.
    """

    name: str
    live: str
    run: str
    job: str
    undo: bool
    half: bool
    of: str = ""
    table: str = ""
    made: bool = False


def kept_and_loading(marks: Mapping[str, Mapping[str, bytes]]) -> tuple[list[Kept], dict[str, str]]:
    """From the marker rows of all schemas: the kept ones, and the run of each that is being loaded."""
    kept = [_kept(name, rows) for name, rows in marks.items() if name.startswith(OLD_PREFIX) and begun(rows)]
    return kept, {name: _text(rows, "run") for name, rows in marks.items() if not name.startswith(OLD_PREFIX)}


def _kept(name: str, rows: Mapping[str, bytes]) -> Kept:
    return Kept(
        name=name,
        live=_text(rows, "live"),
        run=_text(rows, "run"),
        job=_text(rows, "job"),
        undo=_text(rows, "undo") == "1",
        half=unfinished(rows),
        of=_text(rows, "of"),
        table=_text(rows, "table"),
        made="made" in rows,
    )


def _text(rows: Mapping[str, bytes], part: str) -> str:
    return rows.get(part, b"").decode()


def interrupted_run(kept: Sequence[Kept], loading: Mapping[str, str]) -> str:
    """The restore to revert because a run died during a swap or between two swaps; "" if there is none.

    Between two swaps, some schemas of a restore are live and others are still waiting; for an undo, some are
    reverted and others not.
    """
    for one in kept:
        if one.half:
            return one.of or one.run
    runs = {one.run for one in kept}
    between = [one.of for one in kept] + list(loading.values())
    return next((run for run in between if run in runs), "")


def obsolete(marks: Mapping[str, bytes], found: Mapping[str, Schema]) -> bool:
    """Whether these rows record a schema or a table under a new name that was dropped since."""
    live, table = found.get(_text(marks, "live")), _text(marks, "table")
    return "made" in marks and (live is None or (bool(table) and table not in {*live.tables, *live.unread}))


def record_sql(context: EngineContext, schema: str, live: str, **more: str) -> list[str]:
    """The statements that fill the marker table of `schema` for a run that has changed `live`."""
    rows = {"live": live, "run": context.run.id, "job": context.run.job, **more, "stage": Stage.KEPT.value}
    return [mark(schema, part, text.encode()) for part, text in rows.items()]


def mark_table(schema: str) -> str:
    """The statement that creates the marker table."""
    columns = "part VARCHAR(32) CHARACTER SET ascii PRIMARY KEY, body LONGBLOB NOT NULL"
    return f"CREATE TABLE {qualified(schema, MARK)} ({columns}) ENGINE=InnoDB"


def swap_flag_table(schema: str) -> str:
    """The statement that creates the empty table that the swap renames."""
    return f"CREATE TABLE {qualified(schema, WAITING)} (n INT PRIMARY KEY) ENGINE=InnoDB"


def rename_swap_flag(schema: str, *, back: bool = False) -> str:
    """The part of a RENAME that records the swap, or its reversal (`back`)."""
    names = (SWAPPED, WAITING) if back else (WAITING, SWAPPED)
    return " TO ".join(qualified(schema, name) for name in names)


def mark(schema: str, part: str, body: bytes) -> str:
    """The statement that writes one row of the marker table."""
    return f"REPLACE INTO {qualified(schema, MARK)} VALUES ({literal(part)}, {literal(body)})"
