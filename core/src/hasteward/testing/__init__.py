"""Test kit for engine authors: in-memory fakes of all ports on a virtual clock, and conformance tests. They
need no server and no root, and run in seconds.

Each fake passes the same contract tests as the adapter that it replaces. The conformance tests need pytest,
which the extra ``testing`` brings.

`ToyWorld` is a complete cluster of an imaginary database, with an engine that supports everything. Use it to
test an observer, or a program that calls `hasteward.app.front`.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

from hasteward import _homes

# The one list of public names, as in `hasteward`.
# isort: off
if TYPE_CHECKING:
    # Conformance tests
    from hasteward.testing.conformance import EngineConformance as EngineConformance
    from hasteward.testing.conformance import HEALTHY as HEALTHY
    from hasteward.testing.conformance import InfoConformance as InfoConformance
    from hasteward.testing.conformance import TriageConformance as TriageConformance
    from hasteward.testing.conformance import DumpConformance as DumpConformance
    from hasteward.testing.conformance import RestoreConformance as RestoreConformance
    from hasteward.testing.conformance import ElsewhereConformance as ElsewhereConformance
    from hasteward.testing.conformance import HealConformance as HealConformance
    from hasteward.testing.conformance import NativeConformance as NativeConformance
    from hasteward.testing.conformance import ExtractConformance as ExtractConformance
    from hasteward.testing.conformance import ComparisonConformance as ComparisonConformance
    from hasteward.testing.conformance import SequenceConformance as SequenceConformance
    from hasteward.testing.conformance import StopConformance as StopConformance
    from hasteward.testing.conformance import IdentifyConformance as IdentifyConformance
    from hasteward.testing.conformance import DrillConformance as DrillConformance
    from hasteward.testing.conformance import DiscoverConformance as DiscoverConformance
    from hasteward.testing.conformance import ChecksConformance as ChecksConformance
    from hasteward.testing.conformance import ViaConformance as ViaConformance

    # A cluster to test on
    from hasteward.testing.world import World as World
    from hasteward.testing.world import Picture as Picture
    from hasteward.testing.entry import load_engine as load_engine
    from hasteward.testing.entry import FakeEntryPoint as FakeEntryPoint

    # Fakes
    from hasteward.testing.kubernetes import FakeKubernetes as FakeKubernetes
    from hasteward.testing.host import FakeHost as FakeHost
    from hasteward.testing.streams import Program as Program
    from hasteward.testing.streams import Result as Result
    from hasteward.testing.repository import FakeRepository as FakeRepository
    from hasteward.testing.clock import VirtualClock as VirtualClock
    from hasteward.testing.reporter import RecordingReporter as RecordingReporter
    from hasteward.testing.reporter import Approval as Approval

    # Faults
    from hasteward.testing.faults import FailNth as FailNth
    from hasteward.testing.faults import FAILURES as FAILURES
    from hasteward.testing.faults import KillNth as KillNth
    from hasteward.testing.faults import Killed as Killed
    from hasteward.testing.streams import StreamFault as StreamFault
    from hasteward.testing.streams import Loss as Loss

    # The toy engine
    from hasteward.testing.toy import ToyWorld as ToyWorld
    from hasteward.testing.toy import ToyEngine as ToyEngine
    from hasteward.testing.toy import ToyServers as ToyServers
# isort: on

_HOME = _homes(__file__)
__all__ = [*_HOME]  # noqa: PLE0604 - strings, made from the one list above


def __getattr__(name: str) -> Any:
    """Import a module when one of its names is used, because every pytest run imports this package for its
    plugin.
    """
    if name not in _HOME:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f"hasteward.{_HOME[name]}"), name)
