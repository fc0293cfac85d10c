"""The text output of `stats`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from hasteward.cli.render.prometheus import cluster_labels, gauge
from hasteward.cli.render.units import moment, signed, table
from hasteward.domain.units import counted, size

if TYPE_CHECKING:
    from hasteward.builtin.stats.request import ClusterStatsData, StatsData
    from hasteward.cli.paint import Paint

_BARS = "▁▂▃▄▅▆▇█"
_PERCENT = 100
_RIGHT = ("BACKUPS", "SIZE", "A MONTH", "ALL", "STORED", "SAVED")


def stats(data: StatsData, paint: Paint, *, chart: bool = False) -> Iterable[str]:
    """One line per cluster, and one for the repository."""
    if not data.clusters:
        yield "No backup matches."
        return
    header = ["NAMESPACE", "CLUSTER", "ENGINE", "BACKUPS", "NEWEST", *_RIGHT[1:]]
    rows = [_row(one) for one in data.clusters]
    if chart:
        header.append("30 DAYS")
        rows = [
            [*row, paint.dim(bars([each.size for each in one.sizes]))]
            for row, one in zip(rows, data.clusters, strict=True)
        ]
    yield from table(header, rows, right=_RIGHT)
    yield from total(data, paint)


def total(data: StatsData, _paint: Paint) -> Iterable[str]:
    """The line for the repository."""
    whole = f"{counted(data.backups, 'backup')} of {size(data.total)} in {size(data.stored)}"
    yield f"{data.location}: {whole}, {_saved(data.total, data.stored)} saved"


def _row(one: ClusterStatsData) -> list[str]:
    return [
        one.namespace,
        one.cluster,
        one.engine,
        str(one.backups),
        moment(one.newest),
        size(one.size),
        "-" if one.growth is None else signed(one.growth),
        size(one.total),
        size(one.stored),
        _saved(one.total, one.stored),
    ]


def _saved(dumped: int, stored: int) -> str:
    """The saved space in percent; 0 if the repository's metadata is larger than what is saved."""
    return f"{max(0, _PERCENT - stored * _PERCENT // dumped)} %" if dumped else "-"


def bars(counts: Sequence[int]) -> str:
    """A bar chart in one line. The highest bar is the largest value."""
    top = max(counts, default=0)
    return "".join(_BARS[count * (len(_BARS) - 1) // top] if top else _BARS[0] for count in counts)


def metrics(data: StatsData) -> Iterator[str]:
    """The space that the backups need."""
    where = {"repository": data.location}
    yield from gauge("repository_snapshot_count", "Proven backups.", [(where, data.backups)])
    yield from gauge("repository_total_size_bytes", "Size of all backups.", [(where, data.total)])
    yield from gauge(
        "repository_deduplicated_size_bytes", "Size of all backups as stored.", [(where, data.stored)]
    )
    named = [(cluster_labels(one, data.location), one) for one in data.clusters]
    yield from gauge("cluster_backup_count", "Proven backups.", [(name, one.backups) for name, one in named])
    yield from gauge(
        "cluster_total_size_bytes", "Size of its backups.", [(name, one.total) for name, one in named]
    )
    yield from gauge(
        "cluster_deduplicated_size_bytes",
        "Size of its backups as stored.",
        [(name, one.stored) for name, one in named],
    )
