"""What can be recovered of a cluster, as ``get status --cluster`` shows it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.cli.render.units import moment, table
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.recovery.request import Holdings
from hasteward.domain.units import counted
from hasteward_pitr.domain.coverage import PeriodKind, ServerWindow, find_coverage

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_monitoring.listings import RepositoryContents


@dataclass(frozen=True, slots=True)
class RecoverableBackupData(Result):
    """A backup that is proven, and not known to be damaged. `origin` names its branch or server, if the
    cluster has several. `warning` is what a restore of it warns of. It has `failed` if a restore test, or the
    database's own check of the dump, has found a fault.
    """

    id: str
    time: datetime
    repository: str
    verified: bool
    origin: str
    warning: str = ""
    failed: bool = False


@dataclass(frozen=True, slots=True)
class RecoverablePeriodData(Result):
    """A period. If its `kind` is saved or server, ``--at`` takes any time from `since` to `until`: by the
    saved logs in `repository`, or by the server's own logs or archive, which `text` names. If `snapshot` is
    not empty, ``--snapshot`` has to name it. If `repository` is not empty, restore from that one.

    Of a hole or a break, only the backups can be restored, and `text` is the cause. Of an unknown period,
    more may be recoverable, and `text` says what could not be examined.
    """

    kind: str
    since: datetime
    until: datetime
    text: str
    repository: str
    snapshot: str
    origin: str


@dataclass(frozen=True, slots=True)
class RecoverableData(Result):
    """What can be recovered of a cluster, oldest first. `earliest` is null if nothing is known to be.
    `unread` says why there may be more backups and saved logs.
    """

    cluster: ClusterData
    earliest: datetime | None
    backups: tuple[RecoverableBackupData, ...]
    periods: tuple[RecoverablePeriodData, ...]
    unread: tuple[str, ...]


def recoverable_of(
    cluster: ClusterRef,
    repositories: Iterable[RepositoryContents],
    server: Reading[ServerWindow],
    now: datetime,
) -> RecoverableData:
    """Return what can be recovered, from repositories that are listed already. Nothing more is read."""
    readings = {contents.name: _holdings(contents, str(cluster), now) for contents in repositories}
    readings = readings or {"": Unread("no repository can be read here")}
    coverage = find_coverage(readings, server, now)
    backups = tuple(
        RecoverableBackupData(
            mark.entry.snapshot.id,
            mark.entry.snapshot.time,
            mark.repository,
            mark.entry.verified,
            mark.origin,
            mark.warning,
            mark.has_failed,
        )
        for mark in coverage.backups
    )
    periods = tuple(
        RecoverablePeriodData(
            each.kind.value, each.since, each.until, each.text, each.repository, each.snapshot, each.origin
        )
        for each in coverage.periods
    )
    unread = tuple(reading.reason for reading in readings.values() if isinstance(reading, Unread))
    return RecoverableData(ClusterData.of(cluster), coverage.earliest, backups, periods, unread)


def _holdings(contents: RepositoryContents, cluster: str, now: datetime) -> Reading[Holdings]:
    if contents.unread:
        return Unread(f"repository {contents.name} cannot be read")
    return Known(contents.holdings(cluster, now), contents.name)


def recoverable_lines(clusters: Sequence[RecoverableData], paint: Paint) -> Iterable[str]:
    """Yield a paragraph for each cluster of which something can be recovered, with a row for each period."""
    for data in clusters:
        if data.earliest is None and not data.backups:
            continue
        name = f"{data.cluster.namespace}/{data.cluster.name}"
        sound = sum(not backup.failed for backup in data.backups)
        backups = f"{counted(sound, 'backup')}, " if sound else ""
        reach = f"{backups}back to {moment(data.earliest)}" if data.earliest else "nothing for certain"
        yield ""
        yield f"What can be recovered of {name}: {reach}"
        yield from (f"  {paint.warn(backup.warning)}" for backup in data.backups if backup.warning)
        rows = [(moment(each.since), moment(each.until), _describe(each, paint)) for each in data.periods]
        if rows:
            yield from (f"  {line}" for line in table(("FROM", "TO", "RECOVERABLE"), rows))
        said = {period.text for period in data.periods}
        yield from (f"  there may be more: {reason}" for reason in data.unread if reason not in said)


def _describe(period: RecoverablePeriodData, paint: Paint) -> str:
    text = " ".join(period.text.split())
    match period.kind:
        case PeriodKind.SAVED:
            origin = f" of {period.origin}" if period.origin else ""
            flag = f", with --snapshot {period.snapshot[:8]}" if period.snapshot else ""
            return f"{paint.good('any moment')}, by the saved logs{origin} in {period.repository}{flag}"
        case PeriodKind.SERVER:
            base = f" and the backup in {period.repository}" if period.repository else ""
            return f"{paint.good('any moment')}, by {text}{base}"
        case PeriodKind.BREAK:
            return f"{paint.bad('break')}, only backups: {text}"
        case PeriodKind.UNKNOWN:
            return f"{paint.warn('unknown')}: {text}"
        case _:
            return f"only backups: {text}"
