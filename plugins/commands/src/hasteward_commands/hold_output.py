"""A hold in the results of commands."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from hasteward.app.output.document import Result
from hasteward_commands.holds import Hold, describe_hold


@dataclass(frozen=True, slots=True)
class HoldData(Result):
    """A hold that keeps a backup from being pruned. `until` is null if it lasts until it is released."""

    label: str
    until: datetime | None


def holds_data(holds: Iterable[Hold]) -> tuple[HoldData, ...]:
    """Return the holds for a result."""
    return tuple(HoldData(hold.label, hold.until.astimezone(UTC) if hold.until else None) for hold in holds)


def holds_text(holds: Iterable[HoldData]) -> str:
    """Return the labels with their ends, in one line."""
    return ", ".join(describe_hold(hold.label, hold.until) for hold in holds)
