"""The text output of `export`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, facts
from hasteward.cli.paint import Paint
from hasteward.cli.render.units import seconds
from hasteward.domain.units import size

if TYPE_CHECKING:
    from hasteward_commands.export.request import ExportData


def export(data: ExportData, paint: Paint) -> Iterable[str]:
    """Yield which snapshot was exported and where to, or the plan of a dry run."""
    if data.dry_run:
        yield from dry_run(data.plan, paint)
        return
    proof = paint.good("proven") if data.proven else paint.warn("unproven")
    destination = "standard output" if data.file == "-" else data.file
    yield f"Snapshot {data.snapshot[:8]} ({proof}) is in {destination}"
    content = ("format", "tar") if data.path.endswith(".tar") else ("path", data.path)
    yield from facts([content, ("size", size(data.size)), ("took", seconds(data.seconds))])
