"""Measures the operator's resource use with one backup and four triages per database and hour."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from hasteward_lab.crowd.crowd import Crowd

_CLUSTERS_PER_POLICY = 10
SPEC = {"backupSchedule": "H * * * *", "triageSchedule": "H/15 * * * *", "pruneSchedule": ""}


@dataclass(frozen=True, slots=True)
class Cost:
    """The measurements.

    `ready` is the startup time in seconds; `calls` and `processor` (CPU seconds) are per hour. `late` holds
    each backup's start delay in seconds, in ascending order.
    """

    clusters: int
    ready: float
    mib: float
    processor: float
    calls: Mapping[str, float]
    late: tuple[float, ...]

    def later_than(self, share: float) -> float:
        """Return the backups' start delay at the quantile `share` (0 to 1)."""
        return self.late[int(share * (len(self.late) - 1))]


def cost(clusters: int, seconds: float) -> Cost:
    """Start an operator and measure it for `seconds`."""
    policies = max(1, clusters // _CLUSTERS_PER_POLICY)
    with Crowd(clusters, policies, SPEC, since=datetime.now(UTC)) as crowd:
        ready = crowd.serve()
        while "watch jobs" not in crowd.told().calls:
            time.sleep(0.5)
        cpu_before = crowd.processor_seconds()
        begun = time.monotonic()
        started_at = datetime.now(UTC)
        time.sleep(seconds)
        # Scrape every 30 seconds, as Prometheus would.
        for _ in range(int(seconds // 30)):
            crowd.scrape()
        statistics = crowd.told()
        hours = (time.monotonic() - begun) / 3600
        # Ignore backups that were due before the measurement began.
        late = sorted(job.late for job in statistics.jobs if job.kind == "backup" and job.due >= started_at)
        return Cost(
            clusters=clusters,
            ready=ready,
            mib=crowd.peak_mib(),
            processor=(crowd.processor_seconds() - cpu_before) / hours,
            calls={name: count / hours for name, count in statistics.calls.items()},
            late=tuple(late),
        )
