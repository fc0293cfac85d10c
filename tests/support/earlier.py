"""The command line at an earlier time. Not at a later one: restic records the true time beside ours, and a
snapshot from its future counts as misdated.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from hasteward.adapters.system import SystemClock
from hasteward.app.world import World
from hasteward.cli.main import main


@dataclass
class EarlierClock(SystemClock):
    """It runs like the system's, but `behind` it. No sleep takes more than a second."""

    behind: timedelta = timedelta()

    def now(self) -> datetime:
        return super().now() - self.behind

    def sleep(self, seconds: float) -> None:
        super().sleep(min(seconds, 1))

    def set(self, time: datetime) -> None:
        self.behind = datetime.now(UTC) - time

    def program(self, python: str = sys.executable) -> list[str]:
        """Stands for ``hasteward``."""
        return [python, "-P", __file__, str(self.behind.total_seconds())]


if __name__ == "__main__":
    clock = EarlierClock(timedelta(seconds=float(sys.argv[1])))
    sys.exit(main(sys.argv[2:], World(clock=lambda: clock)))
