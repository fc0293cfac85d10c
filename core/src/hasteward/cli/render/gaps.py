"""Format the advice on how to close or accept a gap in a backup."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment
from hasteward.domain.snapshots.gaps import SHRUNK, BackupGap


def _scope_flags(gap: BackupGap) -> str:
    """Return the flags that restore only what has shrunk: the other databases and paths have newer data."""
    if not gap.subject:
        return "".join(f" --path {shlex.quote(path)}" for path in gap.last_without_paths)
    flag = "--path" if gap.subject.startswith("/") else "--database"
    return f" {flag} {shlex.quote(gap.subject)}"


def gap_advice(gap: BackupGap, flags: str) -> Iterator[str]:
    """Yield the advice below an open gap: restore, back up again or accept. `flags` name the cluster."""
    yield from indented_hint(gap.hint)
    if gap.last_without_time:
        good = gap.last_without[:8]
        yield f"  the last backup without it is {good} of {moment(gap.last_without_time)}; a prune keeps it"
    if gap.last_without and gap.code == SHRUNK:
        scope = _scope_flags(gap)
        yield f"  next: hasteward restore {flags} --snapshot {gap.last_without[:8]}{scope} --dry-run"
    closing = "when the cause is gone, the next backup with the same selection closes it"
    yield from indented_hint(f"{closing}: hasteward backup {flags}")
    yield from indented_hint(f"if this is meant to be: hasteward accept {flags} --gap {shlex.quote(gap.id)}")
