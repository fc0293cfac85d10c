# ruff: noqa: S608 - every name and value goes through quoting.py
"""The marker tables, which store the progress of a swap in the schemas that it works with. Pure.

Every schema that hasteward creates has the marker table ``hasteward_kept``, with the columns ``part`` and
``body``. Its rows are called marks.

The "old" schema receives the replaced tables. Its marks name the live schema, the "new" schema with the
restored tables, the stage, and the run (``run`` and ``job``; for an undo also ``undo`` and ``of``, the run
that it reverts). Both schemas store the stored programs and views of their tables as SQL, because these
cannot be renamed into another schema.

No mark says whether the tables were swapped. Instead, the swap's RENAME also renames an empty flag table in
"old". So the flag's name shows it, even if the schema had no tables.

A schema that was missing or empty has a marker table until it is complete. The marks name its ``run``, and
say whether the restore ``made`` the schema.

A restore of a missing table replaces nothing. For its undo, it leaves an "old" schema without tables, whose
marks say that it ``made`` that ``table``. Older releases did the same for a whole copy. An "old" schema
without a stage cannot be put back.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import chain, count

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import (
    MARKER_TABLE,
    NAME_CHARACTERS,
    NEW_PREFIX,
    OLD_PREFIX,
    SWAPPED,
    WAITING,
    Schema,
    is_ours,
)
from hasteward_sql.mysql.facts.quoting import literal, qualified, use

#: row of an "old" schema that holds what a failed restore had loaded; no undo brings that back
FAILED = "failed"
#: row of an "old" schema whose one table may still be parked in the live schema
MOVING = "moving"
#: row of an "old" schema that keeps only the replaced rows of one live table
ONLY_ROWS = "only_rows"
#: row of such a schema until the replacement has ended
REPLACING = "replacing"
#: row that lists live tables while they have temporary names; see `parking`
PARKED_LIVE = "parked_live"


class Stage(StrEnum):
    """The progress that a marker table records.

    `SWAPPING` is written before the swap, and `KEPT` after its last step. `WHOLE` marks a schema that was
    loaded under its own name and is complete.
    """

    SWAPPING = "swapping"
    KEPT = "kept"
    WHOLE = "whole"


class Remedy(StrEnum):
    """How to repair a schema after an interrupted swap."""

    BACK = "give the live tables their programs back"
    FORWARD = "give the restored tables their programs"
    NOTHING = "nothing to do"


def is_swap_unfinished(marks: Mapping[str, bytes]) -> bool:
    """Return whether these marker rows belong to a swap that was begun but never finished."""
    return marks.get("stage") == Stage.SWAPPING.value.encode()


def has_swap_begun(marks: Mapping[str, bytes]) -> bool:
    """Return whether the swap of these marker rows may have started.

    The stage is written last, after everything that is needed to revert the swap.
    """
    return "stage" in marks


def choose_remedy(marks: Mapping[str, bytes], old: Schema) -> Remedy:
    """Decide whether an interrupted swap must be reverted or finished. `old` receives the replaced tables.

    The swap's atomic RENAME also renames a flag table in `old`, so the flag's name shows whether it happened.
    If the flag is missing, the swap counts as done if `old` holds other tables.
    """
    if not is_swap_unfinished(marks):
        return Remedy.NOTHING
    if WAITING in old.tables:
        return Remedy.BACK
    return Remedy.FORWARD if SWAPPED in old.tables or old.content else Remedy.BACK


@dataclass(frozen=True, slots=True)
class KeptSchema:
    """What a run has changed in one live schema, and where the replaced data is kept for an undo."""

    #: The schema with the replaced data, or "" if the run has filled a missing or empty schema.
    name: str
    live: str
    run: str
    #: The run's start time.
    job: str
    #: Whether the run was an undo.
    undo: bool
    #: Whether the run died during the swap.
    half: bool
    #: The run that this undo reverted, or "" for a restore.
    of: str = ""
    #: If set, the run has only added, removed or refilled this table.
    table: str = ""
    #: Whether the schema or table did not exist before the run.
    made: bool = False
    #: All live schemas that the run has replaced.
    beside: tuple[str, ...] = ()
    #: Whether the table has stayed in place, and only its rows were replaced.
    only_rows: bool = False


def filled_schema(live: str, run: str, job: str, *, made: bool, beside: Iterable[str] = ()) -> KeptSchema:
    """Return the undo entry for the schema `live`, which was missing (`made`) or empty until `run` filled it.

    Nothing was replaced, so the entry names no kept schema. `job` is the run's start time, and `beside` are
    all schemas that the run has replaced.
    """
    return KeptSchema("", live, run, job, undo=False, half=False, made=made, beside=tuple(beside))


def is_marked_complete(marks: Mapping[str, bytes]) -> bool:
    """Return whether these marker rows say that a restore has finished filling their schema.

    A restore marks all its schemas as complete at once, and then drops their marker tables. A crash in
    between leaves a complete schema that still has its marker table.
    """
    return marks.get("stage") == Stage.WHOLE.value.encode()


def incomplete_schemas(marks: Mapping[str, Mapping[str, bytes]]) -> list[KeptSchema]:
    """Return an undo entry for each user schema that a restore has begun to fill but has not completed.

    A missing or empty schema has a marker table while a restore fills it. `marks` has these tables' rows by
    schema: ``run`` is the restore's ID, ``job`` its start time, and ``made`` whether it created the schema.
    """
    return [
        filled_schema(
            name,
            mark_text(rows, "run") or "(not known)",
            # Older releases stored no start time. They dropped an incomplete schema at their next run, so
            # this run was their last. The substitute keeps that order: letters sort after a time's digits.
            mark_text(rows, "job") or "an unknown time",
            made=rows.get("made") == b"1",
        )
        for name, rows in marks.items()
        if not is_ours(name) and not is_marked_complete(rows)
    ]


def kept_name(job: str, name: str, taken: Collection[str], *, lower_case: bool) -> str:
    """Return a free name for the schema that keeps the replaced data of `name`.

    It ends with `name`, or with the first free number if that would be too long or is `taken`. `job` is the
    run's timestamp, and `lower_case` is for a server with lower_case_table_names.
    """
    suffixes = chain([name], count(1))
    while True:
        candidate = f"{OLD_PREFIX}{job}_{next(suffixes)}"
        if lower_case:
            candidate = candidate.lower()
        if len(candidate) <= NAME_CHARACTERS and candidate not in taken:
            return candidate


def kept_and_loading(marks: Mapping[str, Mapping[str, bytes]]) -> tuple[list[KeptSchema], dict[str, str]]:
    """Sort hasteward's schemas into those that keep replaced data, and those that a restore is loading.

    `marks` has the marker rows by schema. Return an undo entry for each kept schema, and the run's ID for
    each loading schema.
    """
    kept = [
        _parse_kept(name, rows)
        for name, rows in marks.items()
        if name.startswith(OLD_PREFIX) and has_swap_begun(rows)
    ]
    # A FAILED schema holds what a failed restore had loaded, which no undo brings back. It matters only
    # while the swap that sets it aside is half done.
    kept = [entry for entry in kept if entry.half or FAILED not in marks[entry.name]]
    loading = {name: mark_text(rows, "run") for name, rows in marks.items() if name.startswith(NEW_PREFIX)}
    return kept, loading


def _parse_kept(name: str, rows: Mapping[str, bytes]) -> KeptSchema:
    """Return the undo entry for the schema `name`, which keeps replaced data, from its marker `rows`.

    The run is `half` done if it has not finished swapping schemas, moving a table, replacing a table's
    rows, or giving parked tables their names.
    """
    return KeptSchema(
        name=name,
        live=mark_text(rows, "live"),
        run=mark_text(rows, "run"),
        job=mark_text(rows, "job"),
        undo=mark_text(rows, "undo") == "1",
        half=is_swap_unfinished(rows) or not {MOVING, REPLACING, PARKED_LIVE}.isdisjoint(rows),
        of=mark_text(rows, "of"),
        table=mark_text(rows, "table"),
        made="made" in rows,
        beside=tuple(json.loads(rows.get("beside", b"[]"))),
        only_rows=ONLY_ROWS in rows,
    )


def mark_text(rows: Mapping[str, bytes], part: str) -> str:
    """Return the marker row `part` as text, or "" if it is missing."""
    return rows.get(part, b"").decode()


def interrupted_run(kept: Sequence[KeptSchema], loading: Mapping[str, str]) -> str:
    """Return the restore to revert first because it, or its undo, died halfway, or "" if there is none."""
    runs = interrupted_runs(kept, loading)
    return runs[0] if runs else ""


def interrupted_runs(kept: Sequence[KeptSchema], loading: Mapping[str, str]) -> list[str]:
    """Return the IDs of the restores that are half done or half undone, the most urgent first.

    `kept` describes the replaced schemas, and `loading` maps each schema that awaits its swap to its run.
    Runs that died during a swap come first. Then come runs that died between the swaps of two schemas: one
    schema is replaced, while another is still loading or has already been put back by an undo.
    """
    # `half` marks an unfinished swap. In the entry of an undo, `of` is the restore that it reverts.
    died_in_swap = [entry.of or entry.run for entry in kept if entry.half]
    with_kept_schema = {entry.run for entry in kept if entry.name}
    undone_or_loading = [entry.of for entry in kept] + list(loading.values())
    return died_in_swap + [run for run in undone_or_loading if run in with_kept_schema]


def is_obsolete(marks: Mapping[str, bytes], schemas: Mapping[str, Schema]) -> bool:
    """Return whether a run has created a schema or table that was dropped since, leaving nothing to undo.

    `marks` are the run's marker rows. They have ``made`` if the run has created the schema ``live``, or only
    its ``table``. A table that the server cannot open (`unread`) still exists.
    """
    live = schemas.get(mark_text(marks, "live"))
    table = mark_text(marks, "table")
    if "made" not in marks:
        return False
    if live is None:
        return True
    return bool(table) and table not in live.tables and table not in live.unread


def origin_sql(context: EngineContext, schema: str, live: str, **more: str) -> list[str]:
    """Return SQL that writes into the marker table of `schema` which run uses it, and for which `live`
    schema.

    A later undo or clean-up reads these rows. ``job`` is the run's start time, and `more` are further rows.
    """
    rows = {"run": context.run.id, "job": context.run.job, "live": live, **more}
    values = ", ".join(f"({literal(part)}, {literal(text)})" for part, text in rows.items())
    return [f"REPLACE INTO {qualified(schema, MARKER_TABLE)} VALUES {values}"]


def record_sql(context: EngineContext, schema: str, live: str, **more: str) -> list[str]:
    """Return SQL that marks `schema` as kept by this run, so that its change of `live` can be undone.

    `more` are further rows for the marker table.
    """
    return origin_sql(context, schema, live, **more, stage=Stage.KEPT.value)


def unmark_sql(schema: str) -> list[str]:
    """Return the statements that drop the marker table of `schema`."""
    return [use(schema), f"DROP TABLE IF EXISTS {qualified(schema, MARKER_TABLE)}"]


def create_marker_sql(schema: str) -> str:
    """Return the statement that creates the marker table, in which a restore stores its state."""
    columns = "part VARCHAR(32) CHARACTER SET ascii PRIMARY KEY, body LONGBLOB NOT NULL"
    return f"CREATE TABLE {qualified(schema, MARKER_TABLE)} ({columns}) ENGINE=InnoDB"


def swap_flag_table(schema: str) -> str:
    """Return the statement that creates the empty flag table, whose name shows whether a swap happened."""
    return f"CREATE TABLE {qualified(schema, WAITING)} (n INT PRIMARY KEY) ENGINE=InnoDB"


def rename_swap_flag(schema: str, *, back: bool = False) -> str:
    """Return the clause for a swap's RENAME that renames the empty flag table in `schema`.

    RENAME is atomic, so after a crash the flag's name shows whether the swap has happened. `back` is for the
    RENAME that reverts the swap.
    """
    names = (SWAPPED, WAITING) if back else (WAITING, SWAPPED)
    return " TO ".join(qualified(schema, name) for name in names)


def set_mark_sql(schema: str, part: str, body: bytes) -> str:
    """Return the statement that writes one row of the marker table of `schema`."""
    return f"REPLACE INTO {qualified(schema, MARKER_TABLE)} VALUES ({literal(part)}, {literal(body)})"
