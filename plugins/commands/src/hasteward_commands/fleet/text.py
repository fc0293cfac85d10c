"""The text and the metrics of ``get status --fleet``."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.cli.render.units import moment, table
from hasteward.domain.units import counted, short_age, size
from hasteward_commands.fleet.results import ALARMING, FleetClusterData, FleetData, RepositoryState
from hasteward_commands.fleet.rules import BackupState
from hasteward_monitoring.prometheus import gauge
from hasteward_monitoring.scheduling.attention import GAP

if TYPE_CHECKING:
    from hasteward.app.output.results import ClusterData
    from hasteward.cli.paint import Paint

_HEADER = ("NAMESPACE", "CLUSTER", "REPOSITORY", "STATUS", "PROVEN", "VERIFIED", "SIZE", "TREND", "CHECKED")
_WIDE = ("ENGINE", "HOST", "SCHEDULE", "DUE")
_AT_RISK = "at-risk"
_BAD_STATES = frozenset({*ALARMING, GAP, _AT_RISK})
LOGS_HELP = "The saved logs have every commit before this time."


def fleet(
    data: FleetData,
    now: datetime,
    paint: Paint,
    *,
    wide: bool,
    gaps: Collection[tuple[ClusterData | None, str]] = (),
    logs: Mapping[tuple[ClusterData | None, str], str] | None = None,
) -> Iterator[str]:
    """Yield a line for each cluster and for each repository that needs attention, and then the totals.

    Retired clusters are only counted, unless `wide`. `gaps` are the clusters with an open gap, each with its
    repository, and `logs` are the summaries of problems with saved logs by the same pairs.
    """
    data = _mark_gaps(_mark_logs(data, logs or {}), gaps)
    yield from _cluster_table(data, now, paint, wide=wide)
    yield from _repository_problems(data, paint)
    yield _totals_line(data)
    if kept := sum(row.kept_after_loss for row in data.clusters):
        yield f"{paint.dim('pinned after losses')}: {counted(kept, 'backup')}"
    late = [row for row in data.clusters if row.state == BackupState.LATE]
    if late:
        cluster = late[0].cluster
        flags = ("-e", cluster.engine, "-n", cluster.namespace, "-c", cluster.name)
        yield "  hint: look at the runs on its host; only if its backups have ended on purpose, retire it"
        yield _next_line(late[0].repository, "retire", "--late", *flags)


def _mark_logs(data: FleetData, logs: Mapping[tuple[ClusterData | None, str], str]) -> FleetData:
    """Show clusters whose saved logs need attention as ``at-risk``, unless their backups are worse off."""
    rows = []
    for row in data.clusters:
        summary = logs.get((row.cluster, row.repository))
        if summary and row.state not in ALARMING:
            rows.append(replace(row, state=_AT_RISK, reason=summary))
        else:
            rows.append(row)
    return replace(data, clusters=tuple(rows))


def _mark_gaps(data: FleetData, gaps: Collection[tuple[ClusterData | None, str]]) -> FleetData:
    """Show clusters with an open gap as ``gap``, unless their state is worse, and sort problems first.

    A gap is data that a backup lacks though nobody excluded it. `gaps` are pairs of cluster and repository.
    """
    rows = []
    for row in data.clusters:
        if (row.cluster, row.repository) in gaps and row.state not in ALARMING:
            rows.append(replace(row, state=GAP))
        else:
            rows.append(row)
    rows.sort(key=lambda row: row.state not in _BAD_STATES)
    return replace(data, clusters=tuple(rows))


def _cluster_table(data: FleetData, now: datetime, paint: Paint, *, wide: bool) -> Iterator[str]:
    """Yield the table of clusters. `wide` adds columns and retired clusters, and shows times, not ages."""
    last_checks = {repository.name: repository.checked for repository in data.repositories}

    def format_time(time: datetime | None) -> str:
        if time is None:
            return "-"
        return moment(time) if wide else short_age((now - time).total_seconds())

    shows_logs = any(row.logs_until for row in data.clusters)
    rows = []
    for row in data.clusters:
        if row.state == BackupState.RETIRED and not wide:
            continue
        cells = [
            row.cluster.namespace,
            row.cluster.name,
            row.repository or "-",
            _paint_state(row.state, paint),
            format_time(row.last_proven),
            format_time(row.last_verified),
            "-" if row.size is None else size(row.size),
            "-" if row.trend is None else f"{round(row.trend * 100):+}%",
            format_time(last_checks.get(row.repository)),
            row.version or "-",
        ]
        if shows_logs:
            cells.append(format_time(row.logs_until))
        if wide:
            cells += [row.cluster.engine, row.host or "-", row.schedule or "-", format_time(row.due)]
        rows.append((*cells, row.reason))
    if rows:
        wide_header = _WIDE if wide else ()
        logs_header = ("LOGS",) if shows_logs else ()
        header = (*_HEADER, "VERSION", *logs_header, *wide_header, "REASON")
        yield from table(header, rows, right=("SIZE", "TREND"))


def _paint_state(state: str, paint: Paint) -> str:
    if state in _BAD_STATES:
        return paint.bad(state)
    if state == BackupState.ON_TIME:
        return paint.good(state)
    if state == BackupState.RETIRED:
        return paint.dim(state)
    return paint.warn(state)


def _repository_problems(data: FleetData, paint: Paint) -> Iterator[str]:
    """Yield a line for each repository that is not ready, and suggest a check if it is damaged."""
    for repository in data.repositories:
        if repository.state != RepositoryState.READY:
            mark = paint.warn if repository.state == RepositoryState.UNREAD else paint.bad
            reason = " ".join(repository.reason.split())
            yield f"{mark(repository.state)} repository {repository.name}: {reason}"
        if repository.state == RepositoryState.DAMAGED:
            yield _next_line(repository.name, "check")


def _next_line(repository: str, *words: str) -> str:
    """Return a ``next:`` line that runs hasteward with `words` on the repository.

    A location with a masked password cannot be pasted, so it is left out. Such a location comes from the
    setting `backups_path`, where the command finds it too.
    """
    repository_flags = () if ":***@" in repository else ("--backups-path", repository)
    return f"  next: {shlex.join(('hasteward', *words, *repository_flags))}"


def _totals_line(data: FleetData) -> str:
    """Return the line with the totals. A cluster in several repositories counts once, by its worst state."""
    read_count = sum(repository.state != RepositoryState.UNREAD for repository in data.repositories)
    worst: dict[ClusterData, str] = {}
    for row in data.clusters:
        # the rows are sorted worst first
        worst.setdefault(row.cluster, row.state)
    states = ", ".join(f"{number} {state}" for state, number in Counter(worst.values()).items())
    totals = f"{counted(len(worst), 'cluster')}, {read_count} of {len(data.repositories)} repositories read"
    return f"{totals}: {states}" if states else totals


def metrics(data: FleetData) -> Iterator[str]:
    """Yield the fleet's figures in the text format of Prometheus. An unknown value has no sample."""
    clusters = [(_metric_labels(row), row) for row in data.clusters]
    repositories = [({"repository": row.name}, row) for row in data.repositories]
    yield from gauge(
        "fleet_cluster_state",
        "1, with the state of the cluster's backups: damaged, missing, late, unknown, on-time or retired.",
        [(labels | {"state": row.state}, 1) for labels, row in clusters],
    )
    yield from gauge(
        "fleet_cluster_info",
        "1, with what the last proven backup records.",
        [(labels | {"host": row.host, "version": row.version}, 1) for labels, row in clusters],
    )
    yield from gauge(
        "fleet_last_proven_timestamp",
        "Time of the last proven backup.",
        [(labels, row.last_proven.timestamp()) for labels, row in clusters if row.last_proven],
    )
    yield from gauge(
        "fleet_last_verified_timestamp",
        "Time of the last verified backup.",
        [(labels, row.last_verified.timestamp()) for labels, row in clusters if row.last_verified],
    )
    if ends := [(labels, row.logs_until.timestamp()) for labels, row in clusters if row.logs_until]:
        yield from gauge("fleet_logs_saved_until_timestamp", LOGS_HELP, ends)
    yield from gauge(
        "fleet_backup_size_bytes",
        "Size of the last proven backup.",
        [(labels, row.size) for labels, row in clusters if row.size is not None],
    )
    yield from gauge(
        "fleet_repository_state",
        "1, with the state of the repository: ready, empty, damaged or unread.",
        [(labels | {"state": row.state}, 1) for labels, row in repositories],
    )
    yield from gauge(
        "fleet_last_check_timestamp",
        "Time of the last check that read data and found no damage.",
        [(labels, row.checked.timestamp()) for labels, row in repositories if row.checked],
    )


def _metric_labels(row: FleetClusterData) -> dict[str, str]:
    return {
        "engine": row.cluster.engine,
        "cluster": row.cluster.name,
        "namespace": row.cluster.namespace,
        "repository": row.repository,
    }
