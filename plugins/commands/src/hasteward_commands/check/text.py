"""The text output of `check`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment, table
from hasteward.domain.units import counted
from hasteward_commands.check.damage import DamagedPart
from hasteward_commands.check.rotation import Share
from hasteward_monitoring.prometheus import gauge

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_commands.check.request import RepositoryCheckData

#: a lost disk can cause thousands of lines
_MAX_SHOWN = 20
_REASONS = {
    DamagedPart.DATA: "a part of its data is damaged or missing",
    DamagedPart.MANIFEST: "its manifest is damaged or missing; its data can be exported by id",
    DamagedPart.SNAPSHOT: "only its manifest exists: the snapshot was lost or removed",
    DamagedPart.INDEX: "the repository's index is damaged",
}


def check(data: RepositoryCheckData, paint: Paint) -> Iterable[str]:
    """Yield the report's lines: the result, the damaged and the restorable backups, and the next steps."""
    count = counted(data.backups, "backup")
    if data.whole:
        if data.backups:
            yield f"{paint.good('No damage')} in {data.location}: {count}; {_what_was_read(data)}"
        else:
            yield f"{paint.warn('No backups')} in {data.location}: nothing can be restored from it"
        if data.leftovers:
            yield (
                f"{counted(data.leftovers, 'manifest')} without a backup: a run has failed or is still"
                " saving, or its snapshot was removed; prune removes what is left"
            )
        return
    if data.damaged:
        lost = f"{len(data.damaged)} of {count} cannot be restored"
        yield f"{paint.bad('Damaged')}: {lost}; {_what_was_read(data)}"
        yield from _damaged_backups_table(data)
    else:
        unaffected = f"no backup is known to be affected ({count})"
        yield f"{paint.warn('Damaged')}, but {unaffected}; {_what_was_read(data)}"
    for logs in data.damaged_logs:
        meaning = "no recovery needs them"
        if logs.hole:
            meaning = f"no recovery gets past the piece of {moment(logs.hole)}, except from a later backup"
        yield f"Saved logs of {logs.cluster}: {counted(len(logs.pieces), 'damaged piece')}; {meaning}"
    yield ""
    yield "Backups that can be restored, as far as their data was read:"
    rows = [
        (
            cluster.namespace,
            cluster.cluster,
            cluster.engine,
            f"{cluster.whole} of {cluster.backups}",
            f"{cluster.newest[:8]} {moment(cluster.time)}" if cluster.time else paint.bad("none"),
        )
        for cluster in data.clusters
    ]
    yield from table(("NAMESPACE", "CLUSTER", "ENGINE", "BACKUPS", "NEWEST"), rows)
    yield ""
    yield from (f"found: {text}" for text in data.findings[:_MAX_SHOWN])
    yield from _truncation_note(len(data.findings))
    for text in data.next:
        yield from indented_hint(text)


def _damaged_backups_table(data: RepositoryCheckData) -> Iterable[str]:
    rows = []
    for backup in data.damaged[:_MAX_SHOWN]:
        reason = _REASONS[DamagedPart(backup.lacks)]
        rows.append(
            (backup.id[:8], moment(backup.time), backup.type, backup.namespace, backup.cluster, reason)
        )
    yield from table(("ID", "TIME", "TYPE", "NAMESPACE", "CLUSTER", "WHY"), rows)
    yield from _truncation_note(len(data.damaged))


def _what_was_read(data: RepositoryCheckData) -> str:
    """Describe how much data the check has read, such as ``part 7 of 30 of the data was read``."""
    share = Share(data.read.parts, data.read.of)
    if data.read_again and not share.whole:
        due = f"{share} of the data and " if share.parts else ""
        return f"{due}the files in which damage was found before were read"
    return f"{share} of the data was read" if share.parts else "no data was read, only the structure"


def _truncation_note(count: int) -> Iterable[str]:
    if count > _MAX_SHOWN:
        yield f"... and {count - _MAX_SHOWN} more (--output json has them all)"


def metrics(data: RepositoryCheckData) -> Iterator[str]:
    """Yield Prometheus gauges for the check's result, its time, and the number of damaged backups."""
    labels = {"repository": data.location}
    yield from gauge("repository_check_result", "1: no damage was found.", [(labels, float(data.whole))])
    yield from gauge("repository_check_timestamp", "Time of the check.", [(labels, data.time.timestamp())])
    yield from gauge(
        "repository_damaged_backups", "Backups that cannot be restored.", [(labels, len(data.damaged))]
    )
