"""The conformance tests for engines.

Subclass `EngineConformance` in a test file::

    class TestMyEngine(EngineConformance):
        engine = plugin
        states = ("member-down",)

        def world(self, state: str = HEALTHY) -> World: ...

Tests of capabilities that the engine does not support are skipped, with the engine's reason. Needs the extra
``hasteward[testing]``.
"""

from __future__ import annotations

from hasteward_testing.conformance.base import HEALTHY, Conformance
from hasteward_testing.conformance.comparison import ComparisonConformance
from hasteward_testing.conformance.discover import ChecksConformance, DiscoverConformance
from hasteward_testing.conformance.drill import DrillConformance
from hasteward_testing.conformance.dump import DumpConformance
from hasteward_testing.conformance.extract import ExtractConformance
from hasteward_testing.conformance.features import ElsewhereConformance
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.conformance.identify import IdentifyConformance
from hasteward_testing.conformance.info import InfoConformance
from hasteward_testing.conformance.logs import LogsConformance
from hasteward_testing.conformance.native import NativeConformance
from hasteward_testing.conformance.restore import RestoreConformance
from hasteward_testing.conformance.sequence import SequenceConformance
from hasteward_testing.conformance.stop import StopConformance
from hasteward_testing.conformance.triage import TriageConformance
from hasteward_testing.conformance.via import ViaConformance

__all__ = [
    "HEALTHY",
    "ChecksConformance",
    "ComparisonConformance",
    "Conformance",
    "DiscoverConformance",
    "DrillConformance",
    "DumpConformance",
    "ElsewhereConformance",
    "EngineConformance",
    "ExtractConformance",
    "HealConformance",
    "IdentifyConformance",
    "InfoConformance",
    "LogsConformance",
    "NativeConformance",
    "RestoreConformance",
    "SequenceConformance",
    "StopConformance",
    "TriageConformance",
    "ViaConformance",
]


class EngineConformance(
    InfoConformance,
    TriageConformance,
    DumpConformance,
    RestoreConformance,
    ElsewhereConformance,
    HealConformance,
    NativeConformance,
    ExtractConformance,
):
    """All tests that every engine must pass. Each hook also has a class of its own."""
