"""The command line of whichever version is on PYTHONPATH, with its toy cluster and a real repository.

The first argument is the number of days by which its clock is behind.
"""

from __future__ import annotations

import sys
from datetime import datetime, timedelta
from types import SimpleNamespace

from hasteward.adapters.system import SystemClock
from hasteward.app.world import World
from hasteward.cli.main import main
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import ToyEngine, ToyWorld


class PastClock(SystemClock):
    def now(self) -> datetime:
        return super().now() - timedelta(days=int(sys.argv[1]))


if __name__ == "__main__":
    engine = ToyEngine()
    toy = ToyWorld(engine=engine)
    if "--at" in sys.argv:
        engine.log = {PastClock().now() - timedelta(minutes=5): toy.rows}
    entry = SimpleNamespace(name="toy", group=ENGINE_GROUP, value="toy", load=lambda: engine)
    world = World(entry_points=lambda: [entry], kubernetes=lambda _: toy.kubernetes, clock=PastClock)
    sys.exit(main(sys.argv[2:], world))
