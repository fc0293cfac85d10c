"""The text output of `diff`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from hasteward.cli.render.units import moment, signed, table
from hasteward.domain.units import size

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_commands.diff.request import ChangeData, DiffData

_MAX_ROWS = 20


def diff(data: DiffData, paint: Paint) -> Iterable[str]:
    """Yield the two backups, then the changed files, or the changed sections, tables and object counts."""
    for backup in (data.older, data.newer):
        yield f"{paint.bold(backup.id[:8])}  {moment(backup.time)}  {size(backup.size)}  {backup.path}"
    if data.files is not None:
        yield ""
        for file in data.files:
            yield f"{file.change:7}  {file.path}"
        if not data.files:
            yield "No file has changed."
        return
    # A database that is in only one backup also differs in the kinds of which it has no object.
    kinds = [kind for kind in data.objects if kind.before or kind.after]
    if not (data.sections or data.tables or kinds):
        yield "The manifests show no changes."
    yield from _size_table("SECTION", data.sections)
    yield from _size_table("TABLE, ON DISK", data.tables)
    if not data.recorded:
        yield ""
        yield "Table sizes are not compared, because they are not recorded in both backups."
    if kinds:
        yield ""
    for kind in kinds[:_MAX_ROWS]:
        difference = (kind.after or 0) - (kind.before or 0)
        yield f"{kind.database}: {difference:+d} {kind.name.replace('_', ' ')} ({kind.after or 0})"


def _size_table(heading: str, changes: Sequence[ChangeData]) -> Iterable[str]:
    """Yield a table of the largest size changes, and the number of changes left out."""
    if not changes:
        return
    rows = [
        (
            f"{change.database} {change.name}".strip(),
            "-" if change.before is None else size(change.before),
            "-" if change.after is None else size(change.after),
            signed((change.after or 0) - (change.before or 0)),
        )
        for change in changes[:_MAX_ROWS]
    ]
    yield ""
    yield from table((heading, "BEFORE", "AFTER", "CHANGE"), rows, right=("BEFORE", "AFTER", "CHANGE"))
    if len(changes) > _MAX_ROWS:
        yield f"... and {len(changes) - _MAX_ROWS} with smaller changes (--output json has them all)"
