"""Format the advice on how to close or accept a gap in a backup."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment
from hasteward.domain.snapshots.gaps import FORKED, SHRUNK, BackupGap


def _scope_flags(gap: BackupGap) -> str:
    """Return the flags that limit a suggested restore to the database or path that has shrunk.

    The others have newer data, which must stay. If the backup has shrunk as a whole (no `subject`), flags are
    needed only if the last good backup has fewer paths than are selected now.
    """
    if not gap.subject:
        return "".join(f" --path {shlex.quote(path)}" for path in gap.last_without_paths)
    flag = "--path" if gap.subject.startswith("/") else "--database"
    return f" {flag} {shlex.quote(gap.subject)}"


def gap_advice(gap: BackupGap, flags: str) -> Iterator[str]:
    """Yield the lines that say what to do about data that a backup lacks: restore, back up again or accept.

    `flags` name the cluster in the suggested commands.
    """
    yield from indented_hint(gap.hint)
    if gap.code == FORKED:
        return  # No backup closes this gap, and its hint has the commands for both branches.
    if gap.last_without_time:
        good = gap.last_without[:8]
        yield f"  the last backup without it is {good} of {moment(gap.last_without_time)}; a prune keeps it"
    if gap.last_without and gap.code == SHRUNK:
        scope = _scope_flags(gap)
        yield f"  next: hasteward restore {flags} --snapshot {gap.last_without[:8]}{scope} --dry-run"
    closing = "when the cause is gone, the next backup with the same selection closes it"
    yield from indented_hint(f"{closing}: hasteward backup {flags}")
    yield from indented_hint(f"if this is meant to be: hasteward accept {flags} --gap {shlex.quote(gap.id)}")
