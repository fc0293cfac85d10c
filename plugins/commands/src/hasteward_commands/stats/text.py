"""The text output of `stats`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from hasteward.cli.render.units import moment, signed, table
from hasteward.domain.units import counted, size
from hasteward_monitoring.prometheus import cluster_labels, gauge

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_commands.stats.request import ClusterStatsData, StatsData

_BARS = "▁▂▃▄▅▆▇█"
_PERCENT = 100
_RIGHT_ALIGNED = ("BACKUPS", "SIZE", "A MONTH", "ALL", "STORED", "SAVED")


def stats(data: StatsData, paint: Paint, *, chart: bool = False) -> Iterable[str]:
    """Yield a row for each cluster, and the repository's total. `chart` adds the sizes of 30 days as bars."""
    if not data.clusters:
        yield "No backup matches."
        return
    header = ["NAMESPACE", "CLUSTER", "ENGINE", "BACKUPS", "NEWEST", *_RIGHT_ALIGNED[1:]]
    rows = [_row(cluster) for cluster in data.clusters]
    if any(cluster.stored_logs for cluster in data.clusters):
        header.append("LOGS")
        for row, cluster in zip(rows, data.clusters, strict=True):
            row.append(size(cluster.stored_logs) if cluster.stored_logs else "-")
    if chart:
        header.append("30 DAYS")
        for row, cluster in zip(rows, data.clusters, strict=True):
            row.append(paint.dim(bars([day.size for day in cluster.sizes])))
    yield from table(header, rows, right=(*_RIGHT_ALIGNED, "LOGS"))
    yield from total(data, paint)


def total(data: StatsData, _paint: Paint) -> Iterable[str]:
    """Yield the line with the repository's number of backups, their size, and the space they take."""
    whole = f"{counted(data.backups, 'backup')} of {size(data.total)} in {size(data.stored)}"
    yield f"{data.location}: {whole}, {_percent_saved(data.total, data.stored)} saved"


def _row(cluster: ClusterStatsData) -> list[str]:
    return [
        cluster.namespace,
        cluster.cluster,
        cluster.engine,
        str(cluster.backups),
        moment(cluster.newest),
        size(cluster.size),
        "-" if cluster.growth is None else signed(cluster.growth),
        size(cluster.total),
        size(cluster.stored),
        _percent_saved(cluster.total, cluster.stored),
    ]


def _percent_saved(dumped: int, stored: int) -> str:
    """Return how much smaller the stored data is than the dumps, in percent.

    The result is 0 % if the repository's metadata outweighs the savings.
    """
    return f"{max(0, _PERCENT - stored * _PERCENT // dumped)} %" if dumped else "-"


def bars(counts: Sequence[int]) -> str:
    """Return a bar chart with one character per value, scaled to the largest value."""
    top = max(counts, default=0)
    return "".join(_BARS[count * (len(_BARS) - 1) // top] if top else _BARS[0] for count in counts)


def metrics(data: StatsData) -> Iterator[str]:
    """Yield Prometheus gauges for the number and size of backups, of the repository and of each cluster."""
    repository_labels = {"repository": data.location}
    yield from gauge("repository_snapshot_count", "Proven backups.", [(repository_labels, data.backups)])
    yield from gauge("repository_total_size_bytes", "Size of all backups.", [(repository_labels, data.total)])
    yield from gauge(
        "repository_deduplicated_size_bytes",
        "Size of all backups as stored.",
        [(repository_labels, data.stored)],
    )
    labelled = [(cluster_labels(cluster, data.location), cluster) for cluster in data.clusters]
    yield from gauge(
        "cluster_backup_count", "Proven backups.", [(labels, cluster.backups) for labels, cluster in labelled]
    )
    yield from gauge(
        "cluster_total_size_bytes",
        "Size of its backups.",
        [(labels, cluster.total) for labels, cluster in labelled],
    )
    yield from gauge(
        "cluster_deduplicated_size_bytes",
        "Size of its backups as stored.",
        [(labels, cluster.stored) for labels, cluster in labelled],
    )
