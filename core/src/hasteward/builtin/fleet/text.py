"""The text and the metrics of ``get status --fleet``."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.builtin.fleet.results import ALARMING, FleetClusterData, FleetData, RepositoryState
from hasteward.builtin.fleet.rules import BackupState
from hasteward.cli.render.prometheus import gauge
from hasteward.cli.render.units import age, moment, table
from hasteward.domain.units import counted, size
from hasteward.scheduling.verdict import GAP

if TYPE_CHECKING:
    from hasteward.app.results import ClusterData
    from hasteward.cli.paint import Paint

_HEADER = ("NAMESPACE", "CLUSTER", "REPOSITORY", "STATUS", "PROVEN", "VERIFIED", "SIZE", "TREND", "CHECKED")
_WIDE = ("ENGINE", "HOST", "SCHEDULE", "DUE")


def fleet(
    data: FleetData,
    now: datetime,
    paint: Paint,
    *,
    wide: bool,
    gaps: Collection[tuple[ClusterData | None, str]] = (),
) -> Iterator[str]:
    """One line per cluster, one per repository that needs attention, and a sum. Retired clusters are only
    counted, unless `wide`. `gaps` are the clusters with an open gap, each with its repository.
    """
    shown = (
        replace(row, state=GAP)
        if (row.cluster, row.repository) in gaps and row.state not in ALARMING
        else row
        for row in data.clusters
    )
    data = replace(data, clusters=tuple(sorted(shown, key=lambda row: row.state not in {*ALARMING, GAP})))
    checked = {one.name: one.checked for one in data.repositories}
    marks: dict[str, Callable[[str], str]] = {BackupState.ON_TIME: paint.good, BackupState.RETIRED: paint.dim}
    marks |= dict.fromkeys((*ALARMING, GAP), paint.bad)

    def past(time: datetime | None) -> str:
        return "-" if time is None else moment(time) if wide else age((now - time).total_seconds())

    rows = [
        (
            one.cluster.namespace,
            one.cluster.name,
            one.repository or "-",
            marks.get(one.state, paint.warn)(one.state),
            past(one.last_proven),
            past(one.last_verified),
            "-" if one.size is None else size(one.size),
            "-" if one.trend is None else f"{round(one.trend * 100):+}%",
            past(checked.get(one.repository)),
            one.version or "-",
            *((one.cluster.engine, one.host or "-", one.schedule or "-", past(one.due)) if wide else ()),
            one.reason,
        )
        for one in data.clusters
        if wide or one.state != BackupState.RETIRED
    ]
    if rows:
        yield from table((*_HEADER, "VERSION", *(_WIDE if wide else ()), "REASON"), rows, ("SIZE", "TREND"))
    yield from _repositories(data, paint)
    yield _sum(data)
    if late := next((one for one in data.clusters if one.state == BackupState.LATE), None):
        cluster = late.cluster
        words = ("-e", cluster.engine, "-n", cluster.namespace, "-c", cluster.name)
        yield "  hint: look at the runs on its host; only if its backups have ended on purpose, retire it"
        yield _next(late.repository, "retire", "--late", *words)


def _repositories(data: FleetData, paint: Paint) -> Iterator[str]:
    for one in data.repositories:
        if one.state != RepositoryState.READY:
            mark = paint.warn if one.state == RepositoryState.UNREAD else paint.bad
            yield f"{mark(one.state)} repository {one.name}: {' '.join(one.reason.split())}"
        if one.state == RepositoryState.DAMAGED:
            yield _next(one.name, "check")


def _next(repository: str, *words: str) -> str:
    """A location whose password is hidden cannot be pasted. Without a table, it is that of the settings."""
    place = () if ":***@" in repository else ("--backups-path", repository)
    return f"  next: {shlex.join(('hasteward', *words, *place))}"


def _sum(data: FleetData) -> str:
    read = sum(one.state != RepositoryState.UNREAD for one in data.repositories)
    worst: dict[ClusterData, str] = {}
    for one in data.clusters:
        worst.setdefault(one.cluster, one.state)
    states = ", ".join(f"{number} {state}" for state, number in Counter(worst.values()).items())
    clusters = counted(len(worst), "cluster")
    return f"{clusters}, {read} of {len(data.repositories)} repositories read" + (states and f": {states}")


def metrics(data: FleetData) -> Iterator[str]:
    """What is not known has no sample."""
    clusters = [(_labels(one), one) for one in data.clusters]
    repositories = [({"repository": one.name}, one) for one in data.repositories]
    yield from gauge(
        "fleet_cluster_state",
        "1, with the state of the cluster's backups: damaged, missing, late, unknown, on-time or retired.",
        [(labels | {"state": one.state}, 1) for labels, one in clusters],
    )
    yield from gauge(
        "fleet_cluster_info",
        "1, with what the last proven backup records.",
        [(labels | {"host": one.host, "version": one.version}, 1) for labels, one in clusters],
    )
    yield from gauge(
        "fleet_last_proven_timestamp",
        "Time of the last proven backup.",
        [(labels, one.last_proven.timestamp()) for labels, one in clusters if one.last_proven],
    )
    yield from gauge(
        "fleet_last_verified_timestamp",
        "Time of the last verified backup.",
        [(labels, one.last_verified.timestamp()) for labels, one in clusters if one.last_verified],
    )
    yield from gauge(
        "fleet_backup_size_bytes",
        "Size of the last proven backup.",
        [(labels, one.size) for labels, one in clusters if one.size is not None],
    )
    yield from gauge(
        "fleet_repository_state",
        "1, with the state of the repository: ready, empty, damaged or unread.",
        [(labels | {"state": one.state}, 1) for labels, one in repositories],
    )
    yield from gauge(
        "fleet_last_check_timestamp",
        "Time of the last check that read data and found no damage.",
        [(labels, one.checked.timestamp()) for labels, one in repositories if one.checked],
    )


def _labels(one: FleetClusterData) -> dict[str, str]:
    cluster = one.cluster
    named = {"engine": cluster.engine, "cluster": cluster.name, "namespace": cluster.namespace}
    return named | {"repository": one.repository}
