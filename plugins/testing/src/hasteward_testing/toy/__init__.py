"""An engine for an imaginary database that supports everything, for tests that need some engine."""

from __future__ import annotations

from hasteward_testing.toy.engine import ToyEngine
from hasteward_testing.toy.servers import ToyServers
from hasteward_testing.toy.world import ToyWorld

__all__ = ["ToyEngine", "ToyServers", "ToyWorld"]
