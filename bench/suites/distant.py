"""Small PostgreSQL databases that are 30 ms away: through ssh, and over the network."""

from __future__ import annotations

from collections.abc import Iterator

from postgresql_server import started
from round_trip import round_trip
from shapes import POSTGRESQL, application
from trial import Comparison, Trial


def comparisons(trial: Trial) -> Iterator[Comparison]:
    count = trial.amount(small=2, usual=10)
    for place, how in (("ssh", "through ssh"), ("network", "by `--db-host`")):
        with started(place) as server:
            server.fill(application(trial.random(), POSTGRESQL, 0.5), count)
            yield from round_trip(trial, server, f"{count} databases {how}")
