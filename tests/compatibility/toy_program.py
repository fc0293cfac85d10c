"""The command line of whichever version is on PYTHONPATH, with its toy cluster and a real repository.

The first argument is the number of days by which its clock is behind.
"""

from __future__ import annotations

import ctypes
import os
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


def add_system_calls() -> None:
    """The oldest release needs two calls that conda-forge's Pythons lack."""
    libc = ctypes.CDLL(None)
    vars(os).setdefault("MFD_CLOEXEC", 1)
    vars(os).setdefault("memfd_create", lambda name, flags=1: libc.memfd_create(name.encode(), flags))
    vars(os).setdefault("pidfd_open", lambda pid: libc.pidfd_open(pid, 0))


if __name__ == "__main__":
    add_system_calls()
    engine = ToyEngine()
    toy = ToyWorld(engine=engine)
    if "--at" in sys.argv:
        engine.log = {PastClock().now() - timedelta(minutes=5): toy.rows}
    entry = SimpleNamespace(name="toy", group=ENGINE_GROUP, value="toy", load=lambda: engine)
    world = World(entry_points=lambda: [entry], kubernetes=lambda _: toy.kubernetes, clock=PastClock)
    sys.exit(main(sys.argv[2:], world))
