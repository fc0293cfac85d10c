# ruff: noqa: S608 - every name and value goes through quoting.py
"""The progress of a swap, stored in the schemas that it works with. Pure.

Every schema of ours holds the marker table ``hasteward_kept`` with the columns ``part`` and ``body``. The
schema that receives the replaced tables ("old") records the live schema, the schema with the restored tables
("new"), the run (``run``, ``job``; for an undo also ``undo`` and ``of``, the run that it reverts) and the
stage. Both schemas store the stored programs and views of their tables, because these cannot be renamed into
another schema. Whether the tables were swapped is not recorded separately: the same RENAME also renames an
empty table of "old", so its name tells, even if the schema had no tables.

A schema that was missing or empty holds the same table until it is complete, with its ``run`` and whether the
restore ``made`` the schema.

A restore of a missing table replaces nothing. For its undo it leaves an "old" schema without tables, which
says that it ``made`` that ``table``; older releases did the same for a whole copy. An "old" schema without
a stage cannot be put back.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import chain, count

from hasteward import EngineContext
from hasteward_sql.mysql.catalog import (
    MARK,
    NAME_CHARACTERS,
    NEW_PREFIX,
    OLD_PREFIX,
    SWAPPED,
    WAITING,
    Schema,
    is_ours,
)
from hasteward_sql.mysql.quoting import literal, qualified, use

#: row of an "old" schema that holds what a failed restore had loaded; no undo brings that back
FAILED = "failed"
#: row of an "old" schema whose one table may be in the live schema; see `parked`
MOVING = "moving"
#: rows of an "old" schema that keeps the rows of one live table, the second until its `replacement` has ended
ONLY_ROWS, REPLACING = "only_rows", "replacing"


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

    Without that table, a schema that holds others counts as swapped.
    """
    if not unfinished(marks):
        return Remedy.NOTHING
    if WAITING in old.tables:
        return Remedy.BACK
    return Remedy.FORWARD if SWAPPED in old.tables or old.content else Remedy.BACK


@dataclass(frozen=True, slots=True)
class Kept:
    """A schema that holds what a run replaced. `half` is set if that run died during the swap.

    `of` is the run that an undo reverted; "" for a restore. With `table`, only that table was added to the
    live schema or taken out. `made` is set if the schema or table did not exist before.
    `name` is empty if the run has filled a missing or empty schema. `beside` are all schemas that it
    replaced. With `only_rows`, the table has stayed, and its rows were replaced.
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
    beside: tuple[str, ...] = ()
    only_rows: bool = False


def filled(live: str, run: str, job: str, *, made: bool, beside: Iterable[str] = ()) -> Kept:
    """For a schema that was missing (`made`) or empty before `run`."""
    return Kept("", live, run, job, undo=False, half=False, made=made, beside=tuple(beside))


def whole(marks: Mapping[str, bytes]) -> bool:
    """Whether a schema of a user is complete, although it still has these marks."""
    return marks.get("stage") == Stage.WHOLE.value.encode()


def incomplete(marks: Mapping[str, Mapping[str, bytes]]) -> list[Kept]:
    """The schemas of users that a restore has not completed.

    Earlier versions stored no time. The words for that sort last, which is right: any later run of such a
    version would have dropped the schema.
    """
    return [
        filled(
            name,
            text_of(rows, "run") or "(not known)",
            text_of(rows, "job") or "an unknown time",
            made=rows.get("made") == b"1",
        )
        for name, rows in marks.items()
        if not is_ours(name) and not whole(rows)
    ]


def kept_name(job: str, name: str, taken: Collection[str], *, lower_case: bool) -> str:
    """The name of a replaced schema; with a number instead of its own if that is too long or `taken`."""
    names = (f"{OLD_PREFIX}{job}_{end}" for end in chain([name], count(1)))
    local = (kept.lower() if lower_case else kept for kept in names)
    return next(kept for kept in local if len(kept) <= NAME_CHARACTERS and kept not in taken)


def kept_and_loading(marks: Mapping[str, Mapping[str, bytes]]) -> tuple[list[Kept], dict[str, str]]:
    """From the marker rows of all schemas: the kept ones, and the run of each that waits beside them."""
    kept = [_kept(name, rows) for name, rows in marks.items() if name.startswith(OLD_PREFIX) and begun(rows)]
    kept = [entry for entry in kept if entry.half or FAILED not in marks[entry.name]]
    return kept, {name: text_of(rows, "run") for name, rows in marks.items() if name.startswith(NEW_PREFIX)}


def _kept(name: str, rows: Mapping[str, bytes]) -> Kept:
    return Kept(
        name=name,
        live=text_of(rows, "live"),
        run=text_of(rows, "run"),
        job=text_of(rows, "job"),
        undo=text_of(rows, "undo") == "1",
        half=unfinished(rows) or MOVING in rows or REPLACING in rows,
        of=text_of(rows, "of"),
        table=text_of(rows, "table"),
        made="made" in rows,
        beside=tuple(json.loads(rows.get("beside", b"[]"))),
        only_rows=ONLY_ROWS in rows,
    )


def text_of(rows: Mapping[str, bytes], part: str) -> str:
    """One row; "" if it is missing."""
    return rows.get(part, b"").decode()


def interrupted_run(kept: Sequence[Kept], loading: Mapping[str, str]) -> str:
    """The restore to revert because a run died during a swap or between two swaps; "" if there is none.

    Between two swaps, some schemas of a restore are live and others are still waiting; for an undo, some are
    reverted and others not.
    """
    return next(iter(interrupted_runs(kept, loading)), "")


def interrupted_runs(kept: Sequence[Kept], loading: Mapping[str, str]) -> list[str]:
    """Return every `interrupted_run`, the most urgent first."""
    half_done = [entry.of or entry.run for entry in kept if entry.half]
    runs = {entry.run for entry in kept if entry.name}
    between = [entry.of for entry in kept] + list(loading.values())
    return half_done + [run for run in between if run in runs]


def obsolete(marks: Mapping[str, bytes], found: Mapping[str, Schema]) -> bool:
    """Whether these rows record a schema or a table under a new name that was dropped since."""
    live, table = found.get(text_of(marks, "live")), text_of(marks, "table")
    return "made" in marks and (live is None or (bool(table) and table not in {*live.tables, *live.unread}))


def origin_sql(context: EngineContext, schema: str, live: str, **more: str) -> list[str]:
    """The statements that tell the marker table of `schema` that this run uses it for `live`."""
    rows = {"run": context.run.id, "job": context.run.job, "live": live, **more}
    values = ", ".join(f"({literal(part)}, {literal(text)})" for part, text in rows.items())
    return [f"REPLACE INTO {qualified(schema, MARK)} VALUES {values}"]


def record_sql(context: EngineContext, schema: str, live: str, **more: str) -> list[str]:
    """The same for a run that has changed `live`."""
    return origin_sql(context, schema, live, **more, stage=Stage.KEPT.value)


def unmark_sql(schema: str) -> list[str]:
    """The statements that drop the marker table."""
    return [use(schema), f"DROP TABLE IF EXISTS {qualified(schema, MARK)}"]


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
