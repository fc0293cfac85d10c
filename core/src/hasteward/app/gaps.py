"""Gaps in results, and in the summary of a Kubernetes Job."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import Any

from hasteward.app.document import Result, dumps
from hasteward.domain.gaps import MORE, BackupGap, clipped
from hasteward.domain.units import counted

#: of the 4 KiB of a termination message, without the gap that stands for the rest
_ROOM = 2000
_TEXT, _SUBJECT = 300, 64


@dataclass(frozen=True, slots=True)
class GapData(BackupGap, Result):
    """What a backup lacks or holds inconsistently, or that its size has collapsed. It keeps its `id` from the
    backup of the time `since` for as long as it lasts, and is open until it is `accepted`.

    `lost` means that an earlier backup had the data. `lastWithout` is the id of the last backup without the
    gap, empty if there is none. If directories were added since, `lastWithoutPaths` are those that it has.
    `hint` says how to close it.
    """


def gaps_data(gaps: Iterable[BackupGap]) -> tuple[GapData, ...]:
    """The gaps for a result."""
    return tuple(GapData(**asdict(gap)) for gap in gaps)


def gap_facts(gaps: Sequence[BackupGap]) -> list[dict[str, Any]]:
    """The open gaps, for a summary. Those that do not fit become one, whose id joins theirs with ``+``."""
    brief = [
        replace(
            gap,
            subject=clipped(gap.subject, _SUBJECT),
            text=clipped(gap.text, _TEXT),
            hint=gap.hint if len(gap.hint) <= _TEXT else "",
            last_without=gap.last_without[:8],
            last_without_paths=(),
        )
        for gap in gaps
        if not gap.accepted
    ]
    fitting = max(count for count in range(len(brief) + 1) if len(dumps(brief[:count])) <= _ROOM)
    if rest := brief[fitting:]:
        ids, text = "+".join(gap.id for gap in rest), f"the backup has {counted(len(rest), 'more gap')}"
        brief[fitting:] = [BackupGap(ids, MORE, "", text, rest[0].since, lost=any(gap.lost for gap in rest))]
    return list(json.loads(dumps(brief)))


def gaps_of(facts: Mapping[str, Any]) -> tuple[BackupGap, ...]:
    """The gaps in the facts of a backup's summary."""
    found, rows = [], facts.get("gaps")
    for row in rows if isinstance(rows, list) else ():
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
            )
            time = row.get("lastWithoutTime")
            found.append(replace(gap, last_without_time=datetime.fromisoformat(time) if time else None))
    return tuple(found)
