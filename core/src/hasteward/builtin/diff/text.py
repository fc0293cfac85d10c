"""The text output of `diff`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from hasteward.cli.render.units import moment, signed, table
from hasteward.domain.units import size

if TYPE_CHECKING:
    from hasteward.builtin.diff.request import ChangeData, DiffData
    from hasteward.cli.paint import Paint

_SHOWN = 20


def diff(data: DiffData, paint: Paint) -> Iterable[str]:
    """The two backups, then the sections, tables and numbers of objects, or the files that have changed."""
    for one in (data.older, data.newer):
        yield f"{paint.bold(one.id[:8])}  {moment(one.time)}  {size(one.size)}  {one.path}"
    if data.files is not None:
        yield ""
        yield from [f"{one.change:7}  {one.path}" for one in data.files] or ["No file has changed."]
        return
    if not (data.sections or data.tables or data.objects):
        yield "The manifests show no changes."
    yield from _sizes("SECTION", data.sections)
    yield from _sizes("TABLE, ON DISK", data.tables)
    if not data.recorded:
        yield ""
        yield "Table sizes are not compared, because they are not recorded in both backups."
    if data.objects:
        yield ""
    for kind in data.objects[:_SHOWN]:
        more = (kind.after or 0) - (kind.before or 0)
        yield f"{kind.database}: {more:+d} {kind.name.replace('_', ' ')} ({kind.after or 0})"


def _sizes(what: str, found: Sequence[ChangeData]) -> Iterable[str]:
    if not found:
        return
    rows = [
        (
            f"{one.database} {one.name}".strip(),
            "-" if one.before is None else size(one.before),
            "-" if one.after is None else size(one.after),
            signed((one.after or 0) - (one.before or 0)),
        )
        for one in found[:_SHOWN]
    ]
    yield ""
    yield from table((what, "BEFORE", "AFTER", "CHANGE"), rows, right=("BEFORE", "AFTER", "CHANGE"))
    if len(found) > _SHOWN:
        yield f"... and {len(found) - _SHOWN} with smaller changes (--output json has them all)"
