"""How many backups to keep, and durations as restic writes them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.pins import DEFAULT_DAYS

#: a duration as in restic: ``1y5m7d2h``
SPAN = r"(\d+[ymdh])*"


@dataclass(frozen=True, slots=True)
class Policy:
    """How many backups to keep: the last ones, and one for each of the last days, weeks, months and years.
    `within` keeps all that are at most that much older than the newest. At least `min_backups` proven ones
    are kept in any case. The last backup before a loss is kept for `after_loss` days.
    """

    last: int = 7
    daily: int = 30
    weekly: int = 12
    monthly: int = 24
    yearly: int = 0
    within: str = ""
    min_backups: int = 1
    after_loss: int = DEFAULT_DAYS

    def __post_init__(self) -> None:
        if not re.fullmatch(SPAN, self.within):
            raise InvalidInput(
                f"{self.within!r} is not a duration",
                hint="use years, months, days and hours, as in 1y5m7d2h",
                code="retention.within",
            )
        counts = (self.last, self.daily, self.weekly, self.monthly, self.yearly)
        if max(counts) <= 0 and not re.search("[1-9]", self.within):
            raise InvalidInput(
                "the retention policy keeps nothing: every value is 0",
                hint="set at least one --keep option",
                code="retention.empty",
            )

    @property
    def text(self) -> str:
        """``the last 7, 30 daily, all within 2d``."""
        last, periods = max(self.last, self.min_backups), ("daily", "weekly", "monthly", "yearly")
        counts = [f"{count} {period}" for period in periods if (count := getattr(self, period))]
        return ", ".join(
            filter(None, (f"the last {last}", *counts, self.within and f"all within {self.within}"))
        )


@dataclass(frozen=True, slots=True)
class ConfiguredRetention:
    """What somebody wants kept of `clusters`, or of all if none is named. `source` says who: ``job NAME``."""

    source: str
    policy: Policy
    clusters: tuple[ClusterRef, ...] = ()


def widened(policy: Policy, other: Policy, rules: Iterable[str], now: datetime) -> Policy:
    """`policy`, with those of `rules` (names of its fields) from `other` that keep more there."""
    wider = {}
    for rule in rules:
        values = getattr(policy, rule), getattr(other, rule)
        wider[rule] = min(values, key=lambda span: before(now, span)) if rule == "within" else max(values)
    return replace(policy, **wider)


def before(moment: datetime, span: str) -> datetime:
    """The time `span` before `moment`. A day that the month does not have becomes one of the next month, as
    in restic.
    """
    try:
        length = {unit: int(number) for number, unit in re.findall(r"(\d+)([ymdh])", span)}
        months = moment.year * 12 + moment.month - 1 - 12 * length.get("y", 0) - length.get("m", 0)
        days = timedelta(days=moment.day - 1 - length.get("d", 0), hours=-length.get("h", 0))
        return moment.replace(year=months // 12, month=months % 12 + 1, day=1) + days
    except (ValueError, OverflowError):  # before the year 1
        return datetime.min.replace(tzinfo=UTC)
