"""The text output of `capture`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, flags
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.domain.units import counted, size

if TYPE_CHECKING:
    from hasteward_commands.capture.request import CaptureData, CapturedData


def capture(data: CaptureData, paint: Paint) -> Iterable[str]:
    """Yield each member's snapshot, the members that are not captured, and what to do next."""
    if data.dry_run:
        yield from dry_run(data.plan, paint)
        return
    yield _headline(data, paint)
    for member in data.captured:
        content = "its files" if member.files else "a dump"
        yield f"  {member.member}: {content}, {size(member.size)}, as snapshot {member.snapshot[:8]}"
        yield Hint("    Get it back: ", _export_command(data, member))
    yield from (f"  {name} has no data" for name in data.empty)
    for missed in data.uncaptured:
        if not missed.needs_stop:
            yield f"{paint.bad('Not captured')}: {missed.member}: {missed.error.message}"
            yield from indented_hint(missed.error.hint)
    if running := [missed for missed in data.uncaptured if missed.needs_stop]:
        names = ", ".join(missed.member for missed in running)
        yield f"{paint.warn('Not captured without a stop')}: {names}"
        yield "  A server uses the files, but answers no query. If it keeps restarting, try again in a pause."
        yield "  A repair stops it, and saves whatever only that member has before it overwrites anything."
        yield from indented_hint(running[0].error.hint)


def _headline(data: CaptureData, paint: Paint) -> str:
    name = f"{data.cluster.namespace}/{data.cluster.name}"
    if not data.captured:
        return f"{paint.bad('Captured no member')} of {name}"
    total = counted(len(data.captured) + len(data.uncaptured) + len(data.empty), "member")
    colour = paint.warn if data.uncaptured else paint.good
    return f"{colour(f'Captured {len(data.captured)} of {total}')} of {name}, with the tag job={data.job}"


def _export_command(data: CaptureData, member: CapturedData) -> str:
    file_name = member.path.rpartition("/")[2]
    source = Flags(flags(data.cluster), instance=member.ordinal, snapshot=member.snapshot[:8])
    return Suggestion("export", source, raw=member.files, file=file_name)
