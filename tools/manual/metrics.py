"""The page of the operator's metrics."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby

from hasteward_monitoring.scheduling.metric_families import ATTENTION, FAMILIES, PREFIX, Family, MetricType
from hasteward_monitoring.scheduling.metrics import STATUSES

#: section titles by the first word of a metric's name
ABOUT = {
    "needs": "What needs attention",
    "promise": "Overdue tasks",
    "backup": "Backups",
    "verify": "Restore tests",
    "native": "Restore tests",
    "triage": "Triage",
    "repair": "Repairs",
    "repository": "Repositories",
}


def metrics() -> Iterator[str]:
    """Every metric with its labels."""
    yield "# Metrics"
    yield "`hasteward serve` provides these metrics for Prometheus on `:8080/metrics`."
    yield "[Monitoring](../operate/monitoring.md) has alert rules and a dashboard for them."
    yield ""
    yield f"`status` is {' or '.join(f'`{each}`' for each in STATUSES)}."
    yield "Timestamps are in seconds since 1970. Ages are computed when the metrics are read."
    yield "Only the operator's leader exports the metrics of clusters."
    yield "When a cluster is deleted or excluded, its metrics are removed."
    yield "[Error codes](codes.md) explains the values of the labels `code` and `obstacle`."
    for title, families in groupby(
        (ATTENTION, *FAMILIES), lambda family: ABOUT.get(family.name.split("_")[0], "The operator")
    ):
        yield ""
        yield f"## {title}"
        yield ""
        yield "| metric | type | labels | meaning |"
        yield "|---|---|---|---|"
        yield from map(_row, families)


def _row(family: Family) -> str:
    kind = "counter" if family.type is MetricType.COUNTER else "gauge"
    labels = ", ".join(f"`{label}`" for label in family.labels)
    return f"| `{PREFIX}{family.name}` | {kind} | {labels} | {family.help} |"
