"""How many backups to keep, and durations as restic writes them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.pins import DEFAULT_DAYS

#: a duration as in restic: ``1y5m7d2h``
SPAN = r"(\d+[ymdh])*"
#: for how many days saved logs are kept, unless the retention says otherwise
LOG_DAYS = 7


@dataclass(frozen=True, slots=True)
class Policy:
    """A retention policy: the `last` backups, and one for each of the last days, weeks, months and years.

    `within` keeps every backup that is at most that much older than the newest. At least `min_backups` proven
    backups are kept in any case. The last backup before a loss of data is kept for `after_loss` days. Saved
    `logs` are kept for that many days before the newest.
    """

    last: int = 7
    daily: int = 30
    weekly: int = 12
    monthly: int = 24
    yearly: int = 0
    within: str = ""
    min_backups: int = 1
    after_loss: int = DEFAULT_DAYS
    logs: int = LOG_DAYS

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
        """The policy in words, such as ``the last 7, 30 daily, all within 2d``."""
        counts = {"daily": self.daily, "weekly": self.weekly, "monthly": self.monthly, "yearly": self.yearly}
        rules = [f"the last {max(self.last, self.min_backups)}"]
        rules += [f"{count} {period}" for period, count in counts.items() if count]
        if self.within:
            rules.append(f"all within {self.within}")
        return ", ".join(rules)


@dataclass(frozen=True, slots=True)
class ConfiguredRetention:
    """A policy that is configured for `clusters` (empty: for all). `source` says where: ``job NAME``."""

    source: str
    policy: Policy
    clusters: tuple[ClusterRef, ...] = ()


def widen_policy(policy: Policy, other: Policy, rules: Iterable[str], now: datetime) -> Policy:
    """Return `policy`, with each field named in `rules` taken from `other` if that keeps more backups.

    This keeps a prune by hand from removing what a configured retention (`other`) would keep.
    """
    wider = {}
    for rule in rules:
        values = getattr(policy, rule), getattr(other, rule)
        if rule == "within":
            # The longer duration is the one that reaches back to the earlier time.
            wider[rule] = min(values, key=lambda span: subtract_duration(now, span))
        else:
            wider[rule] = max(values)
    return replace(policy, **wider)


def subtract_duration(moment: datetime, span: str) -> datetime:
    """Subtract a duration in restic's format (``1y5m7d2h``) from `moment`.

    As in restic, a day that the resulting month does not have overflows into the next month.
    """
    try:
        length = {unit: int(number) for number, unit in re.findall(r"(\d+)([ymdh])", span)}
        months_back = 12 * length.get("y", 0) + length.get("m", 0)
        year, month_index = divmod(moment.year * 12 + moment.month - 1 - months_back, 12)
        first_of_month = moment.replace(year=year, month=month_index + 1, day=1)
        return first_of_month + timedelta(days=moment.day - 1 - length.get("d", 0), hours=-length.get("h", 0))
    except ValueError, OverflowError:  # before the year 1
        return datetime.min.replace(tzinfo=UTC)
