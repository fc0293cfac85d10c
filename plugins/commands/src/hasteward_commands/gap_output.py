"""Gaps in results, and in the summary of a Kubernetes Job."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from datetime import datetime
from typing import Any

from hasteward.app.output.document import Result, dumps
from hasteward.domain.snapshots.gaps import MORE_GAPS, BackupGap, truncate_text
from hasteward.domain.snapshots.lost_data import LostData, MovedTable
from hasteward.domain.units import counted

#: how much of a termination message (4 KiB) the gaps may take, not counting the gap that summarizes the rest
_MAX_GAPS_BYTES = 2000
_MAX_TEXT_LENGTH = 300
_MAX_SUBJECT_LENGTH = 64
#: how much of that the named losses of one gap may take
_MAX_LOSSES_BYTES = 1000


@dataclass(frozen=True, slots=True)
class LossData(LostData, Result):
    """Data that has gone, or has less than half of its size left.

    `kind` is backup, database, table, collection, path or file. `container` is the database or backed-up
    path, and `name` the table, collection or top-level file or folder in it. `before` and `after` are bytes;
    `after` is null if it has gone. `snapshot` is the backup from which to restore it, empty if there is none.
    `inCycle` says that the table is in a cycle of foreign keys.
    """


def losses_data(losses: Iterable[LostData]) -> tuple[LossData, ...]:
    """Convert losses to their form in a JSON result."""
    return tuple(LossData(**_fields_of(loss)) for loss in losses)


@dataclass(frozen=True, slots=True)
class MovedTableData(MovedTable, Result):
    """A table or collection of `database` whose rows are now in `newName`, perhaps with other columns."""


def moved_tables_data(tables: Iterable[MovedTable]) -> tuple[MovedTableData, ...]:
    """Convert moved tables to their form in a JSON result."""
    return tuple(MovedTableData(**_fields_of(table)) for table in tables)


def _fields_of(value: BackupGap | LostData | MovedTable) -> dict[str, Any]:
    return {field.name: getattr(value, field.name) for field in fields(value)}


@dataclass(frozen=True, slots=True)
class GapData(BackupGap, Result):
    """What a backup lacks or holds inconsistently, or that its size has collapsed. It keeps its `id` from the
    backup of the time `since` for as long as it lasts, and is open until it is `accepted`.

    `lost` means that an earlier backup had the data. `lastWithout` is the id of the last backup without the
    gap, empty if there is none. If directories were added since, `lastWithoutPaths` are those that it has.
    `hint` says how to close it. `losses` name what is missing, and `moreLosses` counts what they do not name.
    `torn` names the data that changed while it was read, and so is not of one moment; ``*`` is all of it.
    """

    losses: tuple[LossData, ...] = ()


def gaps_data(gaps: Iterable[BackupGap]) -> tuple[GapData, ...]:
    """Convert gaps to their form in a JSON result."""
    return tuple(GapData(**{**_fields_of(gap), "losses": losses_data(gap.losses)}) for gap in gaps)


def gap_facts(gaps: Sequence[BackupGap]) -> list[dict[str, Any]]:
    """Return the open gaps as JSON objects, short enough for the termination message of a Job.

    The gaps that do not fit are summarized as one gap, whose id joins their ids with ``+``.
    """
    open_gaps = [_shorten_gap(gap) for gap in gaps if not gap.accepted]
    fitting = max(
        count for count in range(len(open_gaps) + 1) if len(dumps(open_gaps[:count])) <= _MAX_GAPS_BYTES
    )
    reported = open_gaps[:fitting]
    if rest := open_gaps[fitting:]:
        reported.append(_summarize_gaps(rest))
    return list(json.loads(dumps(reported)))


def _shorten_gap(gap: BackupGap) -> BackupGap:
    """Shorten a gap for a termination message. A long hint is dropped, not truncated."""
    losses = [replace(loss, snapshot=loss.snapshot[:8]) for loss in gap.losses]
    while len(dumps(losses)) > _MAX_LOSSES_BYTES:
        losses.pop()
    return replace(
        gap,
        subject=truncate_text(gap.subject, _MAX_SUBJECT_LENGTH),
        text=truncate_text(gap.text, _MAX_TEXT_LENGTH),
        hint=gap.hint if len(gap.hint) <= _MAX_TEXT_LENGTH else "",
        last_without=gap.last_without[:8],
        last_without_paths=(),
        torn=(),
        losses=tuple(losses),
        more_losses=gap.more_losses + len(gap.losses) - len(losses),
    )


def _summarize_gaps(gaps: Sequence[BackupGap]) -> BackupGap:
    """Return one stand-in for the gaps that do not fit into a Job's termination message."""
    return BackupGap(
        id="+".join(gap.id for gap in gaps),
        code=MORE_GAPS,
        subject="",
        text=f"the backup has {counted(len(gaps), 'more gap')}",
        since=gaps[0].since,
        lost=any(gap.lost for gap in gaps),
    )


def _parse_loss(row: Mapping[str, Any]) -> LostData:
    after = None if row["after"] is None else int(row["after"])
    kind, container, name, snapshot = (str(row[key]) for key in ("kind", "container", "name", "snapshot"))
    return LostData(kind, container, name, int(row["before"]), after, snapshot, bool(row.get("inCycle")))


def gaps_of(facts: Mapping[str, Any]) -> tuple[BackupGap, ...]:
    """Parse the gaps that `gap_facts` wrote into the summary of a backup. Malformed rows are skipped."""
    rows = facts.get("gaps")
    if not isinstance(rows, list):
        return ()
    gaps = []
    for row in rows:
        with suppress(KeyError, TypeError, ValueError):
            gap = BackupGap(
                id=str(row["id"]),
                code=str(row["code"]),
                subject=str(row["subject"]),
                text=str(row["text"]),
                since=datetime.fromisoformat(row["since"]),
                hint=str(row.get("hint", "")),
                lost=bool(row.get("lost")),
                last_without=str(row.get("lastWithout", "")),
                losses=tuple(map(_parse_loss, row.get("losses", ()))),
                more_losses=int(row.get("moreLosses", 0)),
            )
            time = row.get("lastWithoutTime")
            gaps.append(replace(gap, last_without_time=datetime.fromisoformat(time) if time else None))
    return tuple(gaps)
